"""Score a model on the target's evaluation split → artifacts/metrics/…/seed-<n>.json, artifacts/evaluations/…/."""

from crossfade.pipeline.evaluate import score
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run


def main() -> None:
    """Run the stage: `python -m stages.evaluate --pair NAME --recipe NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "recipe", "seed")
    params = load(options)
    keep = restore_outputs(options.device)
    print(score(Workspace(), params, options.pair, options.recipe, options.seed, options.device, keep))


if __name__ == "__main__":
    run(main)
