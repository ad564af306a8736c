"""Adapt a source model to a pair's target domain with a recipe → artifacts/models/<pair>/<recipe>/seed-<n>/."""

from crossfade.pipeline.train import adapt, is_newer_than_its_start
from crossfade.pipeline.unrecorded_results import note_training
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run, runtime
from stages.duration import announce_time
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.adapt --pair NAME --recipe NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "recipe", "seed")
    params = load(options)
    place = Workspace()
    model = place.model(options.pair, options.recipe, options.seed)
    keep = restore_outputs(options.device) and is_newer_than_its_start(place, model)
    check_needs(model, options.device)
    announce_time(options.device)
    folder = adapt(place, params, options.pair, options.recipe, options.seed, runtime(options), keep)
    if options.recipe not in params.continued:
        note_training(place, options.pair, options.recipe, options.seed)
    print(f"model: {folder}")


if __name__ == "__main__":
    run(main)
