"""Register a recipe's model in MLflow as the candidate of its pair; the flows call this, and dvc.yaml does not."""

from crossfade.pipeline.logged import register
from crossfade.pipeline.workspace import Workspace
from stages import arguments, run


def main() -> None:
    """Run `python -m stages.register --pair NAME --recipe NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "recipe", "seed")
    version = register(options.pair, Workspace().model(options.pair, options.recipe, options.seed))
    print(f"{options.pair} version {version}")


if __name__ == "__main__":
    run(main)
