"""Write a teacher's pseudo-labels of the target → artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.labels/."""

from crossfade.pipeline.teach import label
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, run, runtime
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.label --pair NAME --teacher NAME --network NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "teacher", "network", "seed")
    params = load(options)
    place = Workspace()
    check_needs(place.pseudo_labels(options.pair, options.teacher, options.network, options.seed), options.device)
    folder = label(place, params, options.pair, options.teacher, options.network, options.seed, runtime(options))
    print(f"wrote {folder}")


if __name__ == "__main__":
    run(main)
