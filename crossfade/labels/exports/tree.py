"""The files of an export, with the same interface for a folder, a zip archive and a single file."""

import json
import os
import re
import zipfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property, partial
from itertools import groupby
from pathlib import Path, PurePosixPath
from typing import IO, Any, NamedTuple, final
from xml.etree.ElementTree import ParseError

from yaml import YAMLError

from crossfade.core.errors import UserError, first_line
from crossfade.core.files import DAMAGED_ZIP
from crossfade.core.text import decoded
from crossfade.media.folders import files_below, files_with_suffix, is_hidden

PICTURES = (".jpg", ".jpeg", ".png", ".bmp", ".tif", ".tiff", ".webp")
SAMPLED_FILES = 20
"""Number of files sampled per folder and suffix; if none has the wanted format, the rest are skipped."""
PEEKED_BYTES = 1 << 16
"""Number of bytes at each end of a file by which its format is recognized."""


class PictureFile(NamedTuple):
    """A picture that was annotated: where it is, a function that reads its bytes, and whether `where` is a path."""

    where: str
    read: Callable[[], bytes]
    is_on_disk: bool = False

    @classmethod
    def at(cls, path: Path) -> "PictureFile":
        """Describe an ordinary file."""
        return cls(str(path), path.read_bytes, True)


@final
class Tree:
    """The files at a path. `names` lists them relative to it, with slashes, sorted and without hidden ones."""

    def __init__(self, path: Path, archives: bool = False, is_finished: bool = False) -> None:
        """List the files; UserError if an archive is damaged.

        With `archives`, the files are the members of the zip archives that lie directly in the folder `path`.
        `is_finished` says that somebody has worked on every picture that they list.
        """
        self.is_finished = is_finished
        self.path, self.root = path, path if path.is_dir() else path.parent
        self._members: dict[str, tuple[zipfile.ZipFile, str]] = {}
        if archives:
            for file in files_with_suffix(path, (".zip",)):
                self._members |= _members(file, f"{file.name}/")
            names = list(self._members)
        elif path.is_dir():
            names = list(files_below(path))
        elif path.suffix.lower() == ".zip":
            self._members = _members(path, "")
            names = list(self._members)
        else:
            names = [path.name]
        self.names = sorted(names, key=lambda name: name.rpartition("/")[::2])

    @property
    def is_archive(self) -> bool:
        """Whether the files are members of zip archives."""
        return bool(self._members)

    def where(self, name: str) -> str:
        """Describe a file's location for an error message, including its archive if it has one."""
        if name not in self._members:
            return str(self.root / name)
        archive, member = self._members[name]
        return f"{member} in {archive.filename}"

    def read(self, name: str) -> bytes:
        """Read a file."""
        with self._open(name) as file:
            return file.read()

    def picture_file(self, name: str) -> PictureFile:
        """Describe the file of a picture, without reading it."""
        return PictureFile(self.where(name), partial(self.read, name), name not in self._members)

    def text(self, name: str) -> str:
        """Read a text file in UTF-8."""
        return decoded(self.read(name), self.where(name))

    def json(self, name: str) -> Any:
        """Read a JSON file; UserError if it is not valid."""
        with understanding(self.where(name), "JSON"):
            return json.loads(self.read(name))

    def matching(self, suffix: str, pattern: bytes) -> list[str]:
        """List the files with a suffix whose first or last bytes contain a regular expression."""
        found: list[str] = []
        named = (name for name in self.names if name.lower().endswith(suffix))
        for _, group in groupby(named, key=lambda name: name.rpartition("/")[0]):
            files = list(group)
            if any(re.search(pattern, self._read_ends(name)) for name in files[:: max(len(files) // SAMPLED_FILES, 1)]):
                found += [name for name in files if re.search(pattern, self._read_ends(name))]
        return found

    def picture_at(self, path: str) -> str | None:
        """Find the picture at a path, whatever its suffix is; None if there is none."""
        folder, _, stem = without_suffix(path).rpartition("/")
        return self._pictures.get(stem, {}).get(folder)

    def picture(self, name: str, near: str) -> str | None:
        """Find the picture that the annotation file `near` calls `name`; None if the export does not include it.

        Exports often state no folders, or folders of another machine. If several pictures have the name, as in train/
        and val/, the one whose folders best match those of `near` and `name` is chosen.
        """
        folder = near[: near.rfind("/") + 1]
        for path in (folder + name, f"{folder}images/{name}", name):
            if found := self.picture_at(path):
                return found
        stated = _words(f"{near.rpartition('.')[0]}/{name.rpartition('/')[0]}")

        def nearness(file: str) -> tuple[bool, int, int]:
            words = _words(file.rpartition("/")[0])
            return file.endswith(name.rpartition("/")[2]), len(words & stated), -len(words - stated - {"images"})

        same_stem = self._pictures.get(without_suffix(name).rpartition("/")[2], {})
        return max(same_stem.values(), key=nearness, default=None)

    @cached_property
    def _pictures(self) -> dict[str, dict[str, str]]:
        """An index of all images, as {stem: {folder: path}}."""
        found: dict[str, dict[str, str]] = {}
        for name in self.names:
            if name.lower().endswith(PICTURES) and not {"SegmentationClass", "SegmentationObject"} & {*name.split("/")}:
                folder, _, stem = without_suffix(name).rpartition("/")
                found.setdefault(stem, {}).setdefault(folder, name)
        return found

    def _read_ends(self, name: str) -> bytes:
        with self._open(name) as file:
            ends = file.read(PEEKED_BYTES)
            if len(ends) == PEEKED_BYTES:
                file.seek(max(file.seek(0, os.SEEK_END) - PEEKED_BYTES, PEEKED_BYTES))
                ends += file.read()
        return ends.replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xff\xfe")  # so that UTF-16 is recognized, too

    @contextmanager
    def _open(self, name: str) -> Iterator[IO[bytes]]:
        if name not in self._members:
            with (self.root / name).open("rb") as file:
                yield file
            return
        archive, member = self._members[name]
        try:
            with archive.open(member) as packed:
                yield packed
        except DAMAGED_ZIP as error:
            raise UserError(f"{self.where(name)} cannot be unpacked: download the archive again") from error


@contextmanager
def understanding(where: str, format_: str) -> Iterator[None]:
    """Turn parsing errors in a `with` block into a UserError saying that the file `where` is not valid `format_`."""
    try:
        yield
    except (LookupError, TypeError, ValueError, AttributeError, OverflowError, ParseError, YAMLError) as error:
        reason = f"{error} is missing" if isinstance(error, KeyError) else first_line(error)
        raise UserError(f"{where} is not valid {format_} ({reason}): correct it, or export it again") from error


def without_suffix(name: str) -> str:
    """Remove the suffix of a picture from a name. Other dots belong to the name."""
    return name.rpartition(".")[0] if name.lower().endswith(PICTURES) else name


def _words(path: str) -> set[str]:
    return {*path.split("/"), *re.split(r"[/_.\-]", path)} - {""}


def _members(path: Path, prefix: str) -> dict[str, tuple[zipfile.ZipFile, str]]:
    try:
        archive = zipfile.ZipFile(path)
    except DAMAGED_ZIP as error:
        raise UserError(f"{path} is not a complete zip archive: download it again") from error
    files = (name for name in archive.namelist() if not name.endswith("/"))
    return {prefix + name: (archive, name) for name in files if not any(map(is_hidden, PurePosixPath(name).parts))}
