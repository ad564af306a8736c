"""List zip and tar archives, check them for unsafe content, and read selected members.

Zip and uncompressed tar files allow random access, so only the selected members are read. A compressed tar file must be
read sequentially twice, first for the names and then for the members.

Nothing in an archive is trusted. Names must stay inside the target folder, and links, devices and encrypted members are
refused. Declared sizes are limited here, and actual sizes during extraction.
"""

import lzma
import stat
import struct
import tarfile
import zipfile
import zlib
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath, PureWindowsPath
from typing import final

from crossfade.core.errors import UserError
from crossfade.core.text import decoded

LARGEST_RATIO = 200
"""Largest allowed ratio of extracted to compressed size. Photographs have about 1, label images about 10."""
MIN_RATIO_CHECK_BYTES = 1 << 20
"""Size in bytes below which the compression ratio is not checked."""
LARGEST_MEMBER = 16 << 30
"""Maximum size of a member in bytes; the largest file in the supported data sets has a few GB."""
LONGEST_TEXT = 1 << 24
"""Maximum size in bytes of a list file in an archive."""
CHUNK = 1 << 20
"""Size of one read, in bytes."""
DAMAGED = (
    zipfile.BadZipFile, tarfile.TarError, zlib.error, lzma.LZMAError, struct.error, EOFError, RuntimeError, ValueError,
    OSError,
)  # fmt: skip
"""Exceptions of the readers for archives that are truncated, corrupt, encrypted or compressed in an unknown way."""

UNREADABLE = {b"Rar!": "rar", b"7z\xbc\xaf": "7z", b"\x28\xb5\x2f\xfd": "zst"}
"""The magic bytes of unsupported archive formats, with the formats' names."""
EXTRACT_ADVICE = (
    "extract it with another program (7z, unar, tar) into this data set's `root`, and remove it from `archives`"
)


@dataclass(frozen=True)
class Member:
    """One file in an archive: its size and, if the archive states them, its compressed size and CRC-32.

    `regular` is False for links, devices and other special files.
    """

    name: str
    size: int
    packed: int | None
    crc: int | None
    regular: bool


class Archive(ABC):
    """An archive whose members have been listed and whose names have been checked.

    `members` contains no folders. If `parallel` is true, several threads may read the archive at once.
    """

    path: Path
    members: dict[str, Member]
    parallel: bool

    @abstractmethod
    def read(self, names: Sequence[str]) -> Iterator[tuple[Member, Iterator[bytes]]]:
        """Yield each named member with an iterator over its content, which must be consumed before the next one."""


@final
class ZipArchive(Archive):
    """A zip file, which may be larger than 4 GB."""

    parallel = True

    def __init__(self, path: Path) -> None:
        self.path = path
        self._zip = zipfile.ZipFile(path)
        named = {entry.filename.replace("\\", "/"): entry for entry in self._zip.infolist()}  # as on Windows
        self._entries = {name: entry for name, entry in named.items() if not name.endswith("/")}
        self.members = {name: _zip_member(name, entry) for name, entry in self._entries.items()}

    def read(self, names: Sequence[str]) -> Iterator[tuple[Member, Iterator[bytes]]]:
        """Yield the named members with their content, whose checksum is verified when it has been read."""
        for name in names:
            yield self.members[name], self._chunks(name)

    def _chunks(self, name: str) -> Iterator[bytes]:
        with self._zip.open(self._entries[name]) as file:
            while chunk := file.read(CHUNK):
                yield chunk


def _zip_member(name: str, entry: zipfile.ZipInfo) -> Member:
    kind = stat.S_IFMT(entry.external_attr >> 16)  # 0 if the file was made on a system without file modes
    regular = kind in (0, stat.S_IFREG)
    return Member(name, entry.file_size, entry.compress_size, entry.CRC, regular)


@final
class TarArchive(Archive):
    """A tar file, uncompressed or compressed by gzip, bzip2 or xz.

    Of several members with the same name, the last one counts, as in tar.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.members = {}
        self._places: dict[str, tuple[int, int]] = {}  # the offsets of a member's data and header
        limit = LARGEST_RATIO * path.stat().st_size + MIN_RATIO_CHECK_BYTES
        with tarfile.open(path) as tar:
            self.parallel = _is_uncompressed(path)
            total = 0
            for entry in tar:
                linked = self.members.get(entry.linkname) if entry.islnk() else None  # a hard link
                total += entry.size if linked is None else linked.size
                if total > limit:  # checked while listing, because skipping a compressed member decompresses it
                    raise bomb(path, entry.name)
                if linked is not None:
                    self.members[entry.name] = replace(linked, name=entry.name)
                    self._places[entry.name] = self._places[entry.linkname]
                elif not entry.isdir():
                    regular = entry.isreg() and not entry.issparse()
                    self.members[entry.name] = Member(entry.name, entry.size, None, None, regular)
                    self._places[entry.name] = entry.offset_data, entry.offset

    def read(self, names: Sequence[str]) -> Iterator[tuple[Member, Iterator[bytes]]]:
        """Yield the named members with their content, by seeking if the file is uncompressed and else in one pass."""
        if not names:
            return
        if self.parallel:
            with self.path.open("rb") as file:
                for name in names:
                    file.seek(self._places[name][0])
                    yield self.members[name], _chunks(file.read, self.members[name].size)
            return
        wanted: dict[int, list[str]] = defaultdict(list)
        for name in names:
            wanted[self._places[name][1]].append(name)
        with tarfile.open(self.path) as tar:
            for entry in tar:
                members = [self.members[name] for name in wanted.get(entry.offset, ())]
                content = tar.extractfile(entry) if members and entry.isreg() else None
                if content is not None and len(members) == 1:
                    yield members[0], _chunks(content.read, entry.size)
                elif content is not None:
                    whole = b"".join(_chunks(content.read, entry.size))
                    yield from ((member, iter([whole])) for member in members)


def _is_uncompressed(path: Path) -> bool:
    try:
        with tarfile.open(path, "r:"):
            return True
    except tarfile.ReadError:
        return False


def _chunks(read: Callable[[int], bytes], size: int) -> Iterator[bytes]:
    """Yield the next `size` bytes of a file in chunks."""
    while size:
        chunk = read(min(CHUNK, size))
        if not chunk:
            raise EOFError("it ends too early")
        size -= len(chunk)
        yield chunk


def open_archive(path: Path) -> Archive:
    """List an archive and check its names; raises UserError if it is damaged, unsafe, or neither zip nor tar."""
    try:
        with path.open("rb") as file:
            magic = file.read(6)
    except OSError as error:
        raise UserError(
            f"the archive {path} cannot be read ({error.strerror}): correct this data set's `archives`"
        ) from error
    for start, kind in UNREADABLE.items():
        if magic.startswith(start):
            raise UserError(f"{path} is a {kind} archive, but only zip and tar files can be read: {EXTRACT_ADVICE}")
    try:
        archive: Archive = ZipArchive(path) if magic.startswith(b"PK") else TarArchive(path)
    except DAMAGED as error:
        raise UserError(
            f"{path} is not a zip or tar file, or it is truncated or damaged ({error}): download it again"
        ) from error
    for member in archive.members:
        _check_name(path, member)
    return archive


def read_text(archive: Archive, member: str) -> str:
    """Read a short text member; raises UserError if it is a link, too long, not text, or damaged."""
    check_member(archive, archive.members[member])
    if archive.members[member].size > LONGEST_TEXT:
        raise bomb(archive.path, member)
    try:
        content = b"".join(chunk for _, chunks in archive.read([member]) for chunk in chunks)
    except DAMAGED as error:
        raise damaged(archive, member, error) from error
    return decoded(content, f"{member} in {archive.path}")


def damaged(archive: Archive, where: str, error: Exception) -> UserError:
    """Build the UserError for an archive whose reading failed at `where` with `error`."""
    if isinstance(error, NotImplementedError):  # a zip file may compress each member in another way
        return UserError(f"{archive.path} is compressed in a way that cannot be read ({error}): {EXTRACT_ADVICE}")
    return UserError(
        f"{archive.path} is truncated, damaged or encrypted at {where} ({error}): download it again; files that were "
        "extracted before are kept"
    )


def _check_name(path: Path, member: str) -> None:
    outside = member.startswith("/") or PureWindowsPath(member).drive or ".." in PurePosixPath(member).parts
    if outside or not member or "\\" in member or "\0" in member:
        raise UserError(
            f"{path} contains {member!r}, which would be written outside its folder: do not use this archive"
        )


def bomb(path: Path, member: str) -> UserError:
    """Build the UserError for a member that expands suspiciously much (a decompression bomb)."""
    return UserError(
        f"{path} contains {member!r}, which would grow more than {LARGEST_RATIO}-fold when it is extracted, as no "
        "supported data set does: do not use this archive"
    )


def check_member(archive: Archive, member: Member) -> None:
    """Raise a UserError for a member that is not a plain file or that would grow too much."""
    if not member.regular:
        raise UserError(
            f"{member.name!r} in {archive.path} is a link, a device or a sparse file, not a plain file: do not use "
            "this archive"
        )
    grows = member.packed is not None and member.size > LARGEST_RATIO * member.packed + MIN_RATIO_CHECK_BYTES
    if member.size > LARGEST_MEMBER or grows:
        raise bomb(archive.path, member.name)
