"""How much disk and memory this process can use."""

import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil

from crossfade.core.environment import is_on
from crossfade.core.errors import UserError
from crossfade.core.progress import readable

VARIABLE = "CROSSFADE_CHECK_ROOM"
"""The environment variable that lets work start although it is estimated not to fit, if it is "off"."""
MIN_ANNOUNCED = 10**9
"""The bytes of disk from which on work says beforehand what it needs."""
OWN_GROUPS, GROUPS = Path("/proc/self/cgroup"), Path("/sys/fs/cgroup")
"""Where Linux lists the control groups of this process, by which Slurm and containers limit it, and their settings."""


def existing_parent(folder: Path) -> Path:
    """Return the folder itself if it exists, and otherwise the nearest one above it."""
    return next(each for each in (folder, *folder.absolute().parents) if each.exists())


def free_disk(folder: Path) -> int:
    """Return the free bytes on the disk of a folder, which need not exist yet."""
    return shutil.disk_usage(existing_parent(folder)).free


def memory_limit() -> int:
    """Return the bytes of memory that this machine, job or container has, with the machine's swap."""
    return int(min([psutil.virtual_memory().total, *_group_limits()]) + psutil.swap_memory().total)


def check_disk(folder: Path, needed: int, what: str, advice: str) -> None:
    """Raise a UserError if an estimated number of bytes does not fit onto the disk of a folder."""
    if needed > (free := free_disk(folder)):
        _refuse(
            f"{what} needs about {readable(needed)} more in {folder}, and only {readable(free)} are free: free some "
            f"space, or {advice}"
        )


def check_memory(needed: int, what: str, advice: str) -> None:
    """Raise a UserError if an estimated number of bytes exceeds the `memory_limit`."""
    if lack := lack_of_memory(needed, what):
        _refuse(f"{lack}: {advice}")


def lack_of_memory(needed: int, what: str) -> str | None:
    """Say that an estimated number of bytes exceeds the `memory_limit`; None if it fits."""
    if needed <= (limit := memory_limit()):
        return None
    return f"{what} needs at least {readable(needed)} of memory, and there are only {readable(limit)}"


def _refuse(reason: str) -> None:
    if is_on(VARIABLE, default=True):
        raise UserError(f"{reason}; {VARIABLE}=off starts it anyway")


def _group_limits() -> Iterator[int]:
    """Yield the memory limits of this process's control groups and of those above them, in both versions."""
    for line in OWN_GROUPS.read_text(encoding="utf-8").splitlines() if OWN_GROUPS.is_file() else ():
        _, controller, name = line.split(":", 2)
        group, file = Path(name.lstrip("/")), "memory.limit_in_bytes" if controller else "memory.max"
        for folder in (group, *group.parents):
            with suppress(OSError, ValueError):  # it has no such setting, or says "max"
                yield int((GROUPS / controller / folder / file).read_text(encoding="ascii"))
