"""`crossfade train`: train one recipe on a domain pair of the project."""

import argparse

from crossfade.cli.options import add_runtime, at_least, runtime_of


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the options of `crossfade train`."""
    parser.add_argument("--pair", required=True, help="a domain pair in params.yaml")
    parser.add_argument("--recipe", required=True, help="a recipe in params.yaml")
    parser.add_argument("--seed", type=at_least(0), default=0, help="the random seed (default: 0)")
    add_runtime(parser)


def main(options: argparse.Namespace) -> int:
    """Prepare the pair and pretrain the network if that has not been done, then train the recipe."""
    from crossfade.core.files import read_json
    from crossfade.pipeline.config.schema import read_params
    from crossfade.pipeline.train import train_recipe
    from crossfade.pipeline.workspace import LEFT_OUT, Workspace

    folder = train_recipe(
        Workspace(), read_params(), options.pair, options.recipe, options.seed, runtime_of(options), options.workers
    )
    if (folder / LEFT_OUT).is_file():
        print(f"left out: {read_json(folder / LEFT_OUT)['reason']}")
        return 0
    print(f"model: {folder}")
    print(f"score it: crossfade evaluate {folder} --pair {options.pair}")
    return 0
