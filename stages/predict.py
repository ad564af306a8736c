"""A step of the flow `predict`, which is no stage of dvc.yaml: ``python -m stages.predict STEP FOLDER …``."""

import sys
from collections.abc import Callable
from pathlib import Path

from crossfade.cli.command import run


def main() -> None:
    """Run the step that the command line names; see `crossfade.cli.predict_steps`."""
    from crossfade.cli.predict_steps import finish, plan, segment

    steps: dict[str, Callable[..., None]] = {"plan": plan, "segment": segment, "finish": finish}
    step, folder, *more = sys.argv[1:]
    steps[step](Path(folder), *more)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
