"""Write a teacher's pseudo-labels of the target → artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.labels/."""

from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.label import label
from crossfade.pipeline.teach import are_learned
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run, runtime
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.label --pair NAME --teacher NAME --network NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "teacher", "network", "seed")
    params = load(options)
    place = Workspace()
    restore_outputs(options.device)  # only labels that are stored apart may have changed
    check_needs(place.pseudo_labels(options.pair, options.teacher, options.network, options.seed), options.device)
    names = options.teacher, options.network
    shown = are_learned(read_params(), *names)  # the recipes decide only what is printed, so they are no dependency
    folder = label(place, params, options.pair, *names, options.seed, runtime(options), shown)
    print(f"wrote {folder}" + ("" if shown else ", from which no recipe learns"))


if __name__ == "__main__":
    run(main)
