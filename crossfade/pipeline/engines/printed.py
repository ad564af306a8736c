"""Read what a stage prints: the lines that are worth logging, and the cause of a failure."""

import re
from collections.abc import Sequence

from crossfade.pipeline.engines.graph import Stage

USER_ERROR = "exited with 2"
"""The text with which DVC reports a stage that ended with a UserError, which a retry would not fix."""

HINTS = ("To track the changes", "To enable auto staging", "Use `dvc push`", "Updating lock file", "\t")
"""Prefixes of the hints that DVC prints after every stage, which are left out of the log."""

EXCEPTION = re.compile(r"[\w.]+(:|$)")
"""Matches the line that follows the frames of a traceback."""

RANK = re.compile(r"^\[rank\d+\]: ")
"""Matches what torch puts before the lines of a traceback in a training with several processes."""


def is_worth_logging(line: str) -> bool:
    """Return whether a line is neither empty nor one of DVC's `HINTS`."""
    return bool(line.strip()) and not line.startswith(HINTS)


def failure_message(stage: Stage, lines: list[str]) -> str:
    """Build a failed stage's message, whose first line is the cause: the stage's own error, or else DVC's."""
    of_dvc = [line for line in lines if line.startswith("ERROR: ")][-1:]
    if own := [line for line in lines if line.startswith("error: ")]:
        return "\n".join(dict.fromkeys([*own, *of_dvc, *lines[-1:]]))
    lacking = "its result is missing" if stage.command else f"dvc.lock does not record it: see dvc status {stage.name}"
    causes = [*_exceptions(lines)[-1:], *of_dvc] or [f"the stage ended, but {lacking}"]
    return "\n".join(dict.fromkeys([*causes, *lines[-6:]]))


def _exceptions(lines: Sequence[str]) -> list[str]:
    """Return the line that names the exception of each traceback, except for those that Python has ignored."""
    found = []
    in_traceback = is_ignored = False
    for line in (RANK.sub("", each) for each in lines):
        if line.startswith("Exception ignored "):
            is_ignored = True
        elif line.startswith('  File "'):  # the heading of a long traceback is not among the lines that are kept
            in_traceback = True
        elif in_traceback and EXCEPTION.match(line):
            if not is_ignored and "ChildFailedError" not in line:  # with which torchrun follows a process's error
                found.append(line)
            in_traceback = is_ignored = False
    return found
