"""Read and write files. Every write is atomic: a file appears completely or not at all."""

import ctypes
import errno
import hashlib
import json
import os
import re
import secrets
import shutil
import struct
import zipfile
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from crossfade.core.environment import check_system
from crossfade.core.errors import DISK_BROKEN, DISK_FULL, NO_ACCESS, UserError, as_os_error
from crossfade.core.lease import has_ended, this_process

if TYPE_CHECKING:
    import numpy as np

CHECKSUM = "checksum"
"""The key under which a JSON file stores its own checksum."""

MEMBER_DATE = (1980, 1, 1, 0, 0, 0)
"""The date of every member of a zip file, so that the same content gives the same bytes."""

DAMAGED_ZIP = (OSError, KeyError, ValueError, RuntimeError, EOFError, struct.error, zipfile.BadZipFile, zlib.error)
"""The exceptions that zipfile raises for a damaged file, depending on where the damage is."""
_PARTS = ".*.part*"
_PART = re.compile(r"\.(?P<process>\w+-\d+-\d+)-\w+\.part(\.\w+)?")


def expanded(path: str | Path) -> Path:
    """Expand a leading `~` to the home folder, which shells do not do in `--out=~/x`.

    If there is no such user, as in "~drive.mp4", the path is returned unchanged.
    """
    try:
        return Path(path).expanduser()
    except RuntimeError:
        return Path(path)


@contextmanager
def writing(path: Path, *also: Path) -> Iterator[None]:
    """Turn an OSError from writing `path` inside the block into a `UserError`.

    This covers a full or failing disk, and missing permissions for `path`, its parents or the paths in `also` (such as
    temporary files). Other errors pass through.
    """
    try:
        yield
    except Exception as raised:
        if (error := as_os_error(raised)) is None:
            raise
        if error.errno in DISK_FULL:
            raise UserError(
                f"no space left on the device while writing {path}: free some space and start again"
            ) from raised
        if error.errno in DISK_BROKEN:
            raise UserError(
                f"the disk failed while writing {path} ({error.strerror}): check it and start again"
            ) from raised
        here = error.filename is not None and Path(error.filename) in (path, *also, *path.parents)
        if here and error.errno in NO_ACCESS:
            raise UserError(
                f"cannot write {path} ({error.filename}: {error.strerror}): choose a writable location"
            ) from raised
        raise


@contextmanager
def atomic_path(path: Path) -> Iterator[Path]:
    """Yield a temporary path that atomically and durably replaces `path` on success, and is removed on failure.

    Raises:
        UserError: the disk is full or the folder is not writable. The same holds for all writing functions below.
    """
    temporary = part_of(path)
    with writing(path, temporary):
        try:
            yield temporary
            sync(temporary)
            temporary.replace(path)
            sync(path.parent)
        finally:
            temporary.unlink(missing_ok=True)


@contextmanager
def atomic_folder(path: Path) -> Iterator[Path]:
    """Yield an empty temporary folder that replaces `path` on success, and is removed on failure.

    The previous folder is deleted only after the swap, so one of the two is complete at any moment.
    """
    with temporary_folder(path) as temporary:
        yield temporary
        for written in (*temporary.rglob("*"), temporary):
            sync(written)
        if path.is_dir():
            _exchange(temporary, path)
        else:
            temporary.replace(path)
        sync(path.parent)


@contextmanager
def temporary_folder(path: Path) -> Iterator[Path]:
    """Yield an empty temporary folder beside `path`; if a kill leaves it behind, the next writer removes it."""
    temporary = part_of(path)
    with writing(path, temporary):
        temporary.mkdir()
        try:
            yield temporary
        finally:
            shutil.rmtree(temporary, ignore_errors=True)


def part_of(path: Path, suffix: str = "") -> Path:
    """Return a unique hidden path beside `path` for a temporary file, creating the parent folder if needed.

    The name identifies this process, and is short however long that of `path` is. .dvcignore excludes such files.
    """
    check_system()  # for programs, which write without a command
    with writing(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        _sweep(path.parent.absolute())
    return path.parent.absolute() / f".{this_process()}-{secrets.token_hex(4)}.part{suffix}"


def remove_leftovers(folder: Path) -> None:
    """Delete the temporary files that dead processes left anywhere below a folder.

    A writer cleans only the folder that it writes to, and a step that was killed just after its swap is not run again.
    """
    _remove_abandoned([*folder.rglob(_PARTS)])


@cache
def _sweep(folder: Path) -> None:
    """Delete the temporary files that dead processes left in a folder; runs once per folder and process."""
    _remove_abandoned(folder.glob(_PARTS))


def _remove_abandoned(temporaries: Iterable[Path]) -> None:
    for left in temporaries:
        match = _PART.fullmatch(left.name)
        if match and has_ended(match["process"]):
            shutil.rmtree(left, ignore_errors=True) if left.is_dir() else left.unlink(missing_ok=True)


def sync(path: Path) -> None:
    """Flush a file, or the entries of a folder, to disk with fsync."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL or not path.is_dir():  # some SMB and FUSE mounts cannot flush a folder
            raise
    finally:
        os.close(descriptor)


def _exchange(new: Path, old: Path) -> None:
    """Swap two folders, atomically where the system has renameat2 and through a third name otherwise."""
    rename = getattr(ctypes.CDLL(None, use_errno=True), "renameat2", None)
    here, exchange = -100, 2  # AT_FDCWD, RENAME_EXCHANGE
    if rename is not None and rename(here, os.fsencode(new), here, os.fsencode(old), exchange) == 0:
        return
    aside = part_of(old)
    old.replace(aside)
    try:
        new.replace(old)
    except OSError:
        aside.replace(old)
        raise
    aside.replace(new)


def write_json(path: Path, value: Any, checked: bool = False) -> None:
    """Write `value` atomically as indented JSON.

    With `checked`, a checksum is added to the mapping, which `read_json` verifies and removes.
    """
    if checked:
        value = {**value, CHECKSUM: _checksum(json.loads(json.dumps(value)))}
    with atomic_path(path) as temporary:
        temporary.write_text(json.dumps(value, indent=2) + "\n", encoding="utf-8")


def read_json(path: Path) -> Any:
    """Read a JSON file; raises UserError if it is missing or invalid, or has a duplicate key or wrong checksum."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        found = dict(pairs)
        if len(found) < len(pairs):
            keys = [key for key, _ in pairs]
            twice = next(key for key in keys if keys.count(key) > 1)
            raise UserError(f"{path} has the key {twice!r} twice in one object: remove one of them")
        return found

    try:
        value = json.loads(path.read_bytes(), object_pairs_hook=unique)
    except FileNotFoundError as error:
        raise UserError(f"{path} is missing: run the stage that makes it (dvc repro) first") from error
    except (PermissionError, IsADirectoryError) as error:
        raise UserError(f"{path} cannot be read ({error.strerror}): give a readable JSON file") from error
    except (ValueError, RecursionError) as error:  # also for bytes that are not UTF-8, and for nesting without end
        raise UserError(
            f"{path} is not valid JSON ({error}): correct it if you wrote it, else delete it and run its stage again"
        ) from error
    if isinstance(value, dict) and CHECKSUM in value and value.pop(CHECKSUM) != _checksum(value):
        raise UserError(
            f"{path} is damaged or was edited, as its checksum differs: copy or make it again, or remove its entry "
            f"'{CHECKSUM}' to keep the change"
        )
    return value


def read_note(path: Path) -> dict[str, Any] | None:
    """Read a JSON object that the caller can make again; None if it is missing or damaged."""
    try:
        value = read_json(path)
    except UserError:
        return None
    return value if isinstance(value, dict) else None


def _checksum(value: dict[str, Any]) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def png_bytes(image: "np.ndarray", level: int | None = None) -> bytes:
    """Encode a uint8 label map or gray image (H, W), or RGB image (H, W, 3), as PNG; `level` is zlib's, 0 to 9."""
    return _encoded(".png", image, {} if level is None else {"IMWRITE_PNG_COMPRESSION": level})


def jpeg_bytes(image: "np.ndarray", quality: int = 95) -> bytes:
    """Encode an (H, W, 3) uint8 RGB image as JPEG of the given quality, 0 … 100."""
    return _encoded(".jpg", image, {"IMWRITE_JPEG_QUALITY": quality})


def _encoded(suffix: str, image: "np.ndarray", options: dict[str, int]) -> bytes:
    import cv2  # here, because most users of this module write no image and OpenCV is slow to import

    pixels = cv2.cvtColor(image, cv2.COLOR_RGB2BGR) if image.ndim == 3 else image
    settings = [number for name, value in options.items() for number in (getattr(cv2, name), value)]
    done, encoded = cv2.imencode(suffix, pixels, settings)
    if not done:
        raise ValueError(f"an image of shape {image.shape} and type {image.dtype} cannot be encoded as {suffix}")
    return encoded.tobytes()


def write_png(path: Path, image: "np.ndarray") -> None:
    """Write an image as PNG, atomically; see `png_bytes`."""
    with atomic_path(path) as temporary:
        temporary.write_bytes(png_bytes(image))


def write_zip(path: Path, members: Iterable[tuple[str, bytes]]) -> None:
    """Write (name, content) of each member into an uncompressed zip file, atomically and one at a time.

    The same members give the same bytes.
    """
    with atomic_path(path) as temporary, zipfile.ZipFile(temporary, "w", zipfile.ZIP_STORED) as archive:
        for name, content in members:
            archive.writestr(zipfile.ZipInfo(name, MEMBER_DATE), content)


def sha256(path: Path) -> str:
    """Return the SHA-256 of a file's content as 64 hexadecimal digits."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
