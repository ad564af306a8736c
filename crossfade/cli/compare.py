"""`crossfade compare`: write the report that compares all recipes of a pair."""

import argparse


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade compare`."""
    parser.add_argument("--pair", help="a domain pair in params.yaml (default: all of them)")
    parser.add_argument("--speed", action="store_true", help="time all models in turn, and add that to the table")


def main(options: argparse.Namespace) -> int:
    """Write the reports and print their tables and verdicts."""
    from crossfade.core.errors import unknown_name
    from crossfade.pipeline.compare import compare_pair
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.engines.mlflow_link import print_verdict
    from crossfade.pipeline.speeds import measure_speeds
    from crossfade.pipeline.workspace import Workspace

    params = read_params()
    if options.pair is not None and options.pair not in params.pairs:
        raise unknown_name("pair", options.pair, params.pairs)
    for pair in [options.pair] if options.pair else list(params.pairs):
        speeds = measure_speeds(Workspace(), params, pair) if options.speed else None
        print(f"report: {compare_pair(Workspace(), params, pair, speeds)}/index.html")
        print_verdict(pair)
    return 0
