"""Prepare a teacher's vote → artifacts/pretrained/<pair>/seed-<n>/<teacher>.<network>.candidates/."""

from crossfade.pipeline.candidates import store_candidates
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run, runtime
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.candidates --pair NAME --teacher NAME --network NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "teacher", "network", "seed")
    params = load(options)
    names = options.pair, options.teacher, options.network, options.seed
    restore_outputs(options.device)  # another vote or another teacher needs no training
    check_needs(Workspace().candidates(*names), options.device)
    print(f"wrote {store_candidates(Workspace(), params, *names, runtime(options))}")


if __name__ == "__main__":
    run(main)
