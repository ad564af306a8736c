"""Adapt a source model to a pair's target domain with a recipe → artifacts/models/<pair>/<recipe>/seed-<n>/."""

from crossfade.pipeline.train import adapt
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run, runtime


def main() -> None:
    """Run the stage: `python -m stages.adapt --pair NAME --recipe NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "recipe", "seed")
    params = load(options)
    folder = adapt(Workspace(), params, options.pair, options.recipe, options.seed, runtime(options))
    print(f"wrote {folder}")


if __name__ == "__main__":
    run(main)
