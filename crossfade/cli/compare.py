"""`crossfade compare`: write the report that compares all recipes of a pair."""

import argparse


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade compare`."""
    parser.add_argument("--pair", help="a domain pair in params.yaml (default: all of them)")


def main(options: argparse.Namespace) -> int:
    """Write the reports and print their tables."""
    from crossfade.core.errors import unknown_name
    from crossfade.pipeline.compare import compare_pair
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.workspace import Workspace

    params = read_params()
    if options.pair is not None and options.pair not in params.pairs:
        raise unknown_name("pair", options.pair, params.pairs)
    for pair in [options.pair] if options.pair else list(params.pairs):
        print(f"report: {compare_pair(Workspace(), params, pair)}/index.html")
    return 0
