"""`crossfade promote`: make the newest registered model of a pair the champion, if it is better."""

import argparse


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade promote`."""
    parser.add_argument("pair", metavar="PAIR", help="a pair of params.yaml, after which the registered model is named")


def main(options: argparse.Namespace) -> int:
    """Make the pair's newest registered model the champion if it is better, and print the decision and its reason."""
    from crossfade.adaptation.promote import promote
    from crossfade.config.schema import read_params
    from crossfade.pipeline.workspace import Workspace

    print(promote(Workspace(), read_params(), options.pair))
    return 0
