"""Warns if a GPU gets a project that was planned for a laptop."""

import logging
from pathlib import Path

from crossfade.core.yaml_files import FILE, parse, read_text

_log = logging.getLogger(__name__)


def warn_of_laptop_budget(root: Path) -> None:
    """Warn if the project in `root` has `budget: laptop`. It reads the file, since no stage depends on that key."""
    values = parse(read_text(root / FILE)) if (root / FILE).is_file() else None
    if isinstance(values, dict) and values.get("budget") == "laptop":
        _log.warning(
            "%s was planned for a laptop, so a GPU too trains few steps on few frames: make the project with "
            "crossfade init --budget gpu, or raise the values yourself and remove the line `budget: laptop`", FILE,
        )  # fmt: skip
