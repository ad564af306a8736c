"""Check a user's output path before the work starts, and move the result there once it is complete."""

import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import part_of, sync, writing

MOUNTS = Path("/proc/self/mountinfo")
"""Linux's table of mounted file systems, files and folders."""


class NotReplacedError(UserError):
    """A complete result could not be moved to its output path; the message says where it is."""


def check_file(path: Path) -> None:
    """Raise a UserError if `path` is a folder, a link, a device or a mount point, or nothing can be written there."""
    if path.is_dir():
        raise UserError(f"{path} is a folder: give the name of a file")
    if path.is_symlink() or (path.exists() and not path.is_file()):  # root could replace even /dev/null
        raise UserError(f"{path} is a link or a device and cannot be replaced: give the name of a new file")
    _check_place(path)


def check_folder(path: Path, may_be_filled: bool = False) -> None:
    """Raise a UserError unless `path` is a writable output folder, and new or empty unless it may be filled."""
    if path.is_symlink():
        raise UserError(f"{path} is a link and cannot be replaced: choose a new folder")
    if path.exists() and (not path.is_dir() or (not may_be_filled and any(path.iterdir()))):
        raise UserError(f"{path} exists and is not an empty folder: choose a new folder")
    if path.exists() and path.samefile(Path.cwd()):
        raise UserError(f"{path} is the current folder and cannot be replaced: choose a new folder")
    _check_place(path)


def _check_place(path: Path) -> None:
    if _is_mounted(path):
        raise UserError(f"{path} is a mount point and cannot be replaced: choose a new name inside a mounted folder")
    part = part_of(path)
    with writing(path, part):
        part.touch()
        part.unlink()


def _is_mounted(path: Path) -> bool:
    """Return whether `path` is a mount point, including a bind mount of a single file or folder."""
    if not MOUNTS.is_file():
        return path.is_mount()
    places = (line.split(b" ")[4] for line in MOUNTS.read_bytes().splitlines())
    escaped = os.fsencode(path.resolve())
    for character in b"\\ \t\n":
        escaped = escaped.replace(bytes([character]), b"\\%03o" % character)
    return escaped in places


@contextmanager
def new_folder(path: Path) -> Iterator[Path]:
    """Check `path` with `check_folder`, and yield a temporary folder that is renamed to it on success."""
    check_folder(path)
    part = part_of(path)
    with writing(path, part):
        part.mkdir()
        try:
            yield part
        except BaseException:
            shutil.rmtree(part, ignore_errors=True)
            raise
    publish(part, path)


def publish(part: Path, path: Path) -> None:
    """Rename a complete result to `path`; if that fails, keep it beside `path` and raise NotReplacedError."""
    try:
        part.replace(path)
    except OSError as error:
        with suppress(OSError):  # under its temporary name, a later process would delete it
            part = part.replace(part.with_name(f"result-{secrets.token_hex(4)}{path.suffix}"))
        raise NotReplacedError(
            f"{path} cannot be replaced ({error.strerror}): the result is complete, move it from {part}"
        ) from error
    sync(path.parent)
