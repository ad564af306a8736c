"""`crossfade promote`: register a model of a pair in MLflow, and make it the champion, if it is better."""

import argparse


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade promote`."""
    parser.add_argument("pair", metavar="PAIR", help="a pair of params.yaml, after which the registered model is named")
    parser.add_argument(
        "--model",
        help="PAIR/RECIPE/seed-N or runs:/ID/model; default: PAIR/best, or the other recipe that was registered last",
    )


def main(options: argparse.Namespace) -> int:
    """Register the model, make it the champion if it is better, and print the decision and its reason."""
    from crossfade.pipeline.adaptation.promote import promote
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.versions import update_versions
    from crossfade.pipeline.workspace import Workspace

    update_versions(Workspace())  # which also notes where the data are, as a new clone has to
    print(promote(Workspace(), read_params(), options.pair, options.model))
    return 0
