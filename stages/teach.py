"""Fit a teacher to the source and the target of a pair → artifacts/pretrained/<pair>/seed-<n>/<teacher>.teacher/."""

from crossfade.pipeline.teach import teach
from crossfade.pipeline.workspace import Workspace
from stages import arguments, load, restore_outputs, run, runtime
from stages.duration import announce_time
from stages.needs import check_needs


def main() -> None:
    """Run the stage: `python -m stages.teach --pair NAME --teacher NAME --seed N`."""
    options = arguments(__doc__ or "", "pair", "teacher", "seed")
    params = load(options)
    restore_outputs(options.device)  # only its `vote` may have changed, or another seed may lack a download
    check_needs(Workspace().teacher(options.pair, options.teacher, options.seed), options.device)
    announce_time(options.device)
    folder = teach(Workspace(), params, options.pair, options.teacher, options.seed, runtime(options))
    print(f"wrote {folder}")


if __name__ == "__main__":
    run(main)
