"""How much disk and memory this process can use."""

import shutil
from pathlib import Path

from crossfade.core.environment import is_on
from crossfade.core.errors import UserError
from crossfade.core.progress import readable

VARIABLE = "CROSSFADE_CHECK_ROOM"
"""The environment variable that lets work start although it is estimated not to fit, if it is "off"."""


def existing_parent(folder: Path) -> Path:
    """Return the folder itself if it exists, and otherwise the nearest one above it."""
    return next(each for each in (folder, *folder.absolute().parents) if each.exists())


def free_disk(folder: Path) -> int:
    """Return the free bytes on the disk of a folder, which need not exist yet."""
    return shutil.disk_usage(existing_parent(folder)).free


def check_disk(folder: Path, needed: int, what: str, advice: str) -> None:
    """Raise a UserError if an estimated number of bytes does not fit onto the disk of a folder."""
    if needed > (free := free_disk(folder)):
        _refuse(
            f"{what} needs about {readable(needed)} more in {folder}, and only {readable(free)} are free: free some "
            f"space, or {advice}"
        )


def _refuse(reason: str) -> None:
    if is_on(VARIABLE, default=True):
        raise UserError(f"{reason}; {VARIABLE}=off starts it anyway")
