"""Extract selected members from large archives, without unpacking the rest.

Declared and actual sizes are bounded, and every member is written completely or not at all. An index beside the folder
records which files were extracted, so that they need not be compared with the archives again.
"""

import shutil
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NamedTuple

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path
from crossfade.core.progress import ProgressBar, readable
from crossfade.data.manifest_io import read_table, values, write_table
from crossfade.datasets.acquire.archive import (
    CHUNK,
    DAMAGED,
    LARGEST_RATIO,
    MIN_RATIO_CHECK_BYTES,
    Archive,
    Member,
    bomb,
    check_member,
    damaged,
)


class ExtractedFile(NamedTuple):
    """The state of a file right after its extraction: size, modification time in ns, and the archive's CRC-32."""

    size: int
    changed: int
    crc: int | None


BATCH = 32
"""Number of members in one job of an extraction thread."""
MIN_FREE_BYTES = 64 << 20
"""Bytes that must remain free on the disk."""


def extract_members(archives: Sequence[Archive], selected: Mapping[str, str], folder: Path, workers: int = 1) -> int:
    """Extract the selected members in parallel, and return the number of files written.

    `selected` maps each member's name to its path below `folder`. An existing file is overwritten only if it came
    unchanged from another version of the archive. Files that the user has edited are kept, and their number is printed.
    A file that occurs in two archives is taken from the first.

    Raises:
        UserError: a member is a link, a device, a decompression bomb or damaged; or the disk is full.
    """
    jobs, taken, total = _plan_jobs(archives, selected, folder)
    known = read_index(folder)
    new: dict[str, ExtractedFile] = {}
    edited: list[str] = []
    written = 0
    try:
        with (
            ProgressBar(f"extracting {len(taken)} file{'s' * (len(taken) != 1)}", total, "bytes") as bar,
            ThreadPoolExecutor(max(1, workers)) as pool,
        ):
            target = _Target(folder, selected, known, new, edited, bar.advance)
            futures = [pool.submit(_write_members, archive, names, target) for archive, names in jobs]
            try:
                for future in as_completed(futures):
                    written += future.result()
            finally:
                pool.shutdown(cancel_futures=True)
    finally:
        try:
            if new:
                write_index(folder, known | new)
        except UserError as error:  # the user may be allowed to write into the folder, but not beside it
            print(f"the next run will compare every file below {folder} with the archives again: {error}")
    if len(edited) == 1:
        print(f"{folder / edited[0]} differs from the file in the archives and is kept: delete it to extract it again")
    elif edited:
        print(
            f"{len(edited)} files below {folder} differ from those in the archives and are kept, first {min(edited)}: "
            "delete them to have them extracted again"
        )
    return written


def _plan_jobs(
    archives: Sequence[Archive], selected: Mapping[str, str], folder: Path
) -> tuple[list[tuple[Archive, list[str]]], set[str], int]:
    """Check the members and the free space, then return the extraction jobs, their paths and total bytes."""
    jobs: list[tuple[Archive, list[str]]] = []
    taken: set[str] = set()
    missing = total = 0
    for archive in archives:
        names = []
        for m in archive.members:  # in the order in which they lie in the file
            if m in selected and selected[m] not in taken:
                taken.add(selected[m])
                names.append(m)
        for member in (archive.members[m] for m in names):
            check_member(archive, member)
            total += member.size
            missing += member.size if not (folder / selected[member.name]).is_file() else 0
        if (
            sum(archive.members[m].size for m in names)
            > LARGEST_RATIO * archive.path.stat().st_size + MIN_RATIO_CHECK_BYTES
        ):
            raise bomb(archive.path, names[0])
        batch = BATCH if archive.parallel else max(1, len(names))
        jobs += [(archive, names[k : k + batch]) for k in range(0, len(names), batch)]
    check_free_space(folder, missing)
    return jobs, taken, total


@dataclass(frozen=True)
class _Target:
    """The destination and the shared state of an extraction.

    Attributes:
        folder: the data set's folder.
        selected: name of each member → path below `folder`.
        known: the index of earlier extractions.
        new, edited: entries to be added to the index, and paths of files that the user edited; filled by
            `_write_members`.
        done: called with the number of bytes that were finished since the last call.
    """

    folder: Path
    selected: Mapping[str, str]
    known: Mapping[str, ExtractedFile]
    new: dict[str, ExtractedFile]
    edited: list[str]
    done: Callable[[int], None]


def check_free_space(folder: Path, needed: int) -> None:
    """Raise a UserError if the disk of a folder, which need not exist yet, has no room for `needed` bytes."""
    free = shutil.disk_usage(next(each for each in (folder, *folder.absolute().parents) if each.exists())).free
    if needed and needed + MIN_FREE_BYTES > free:
        raise UserError(
            f"{readable(needed)} must be written below {folder}, but only {readable(free)} are free there: free some "
            "space, or set this data set's `root` to a folder on a larger disk"
        )


def _write_members(archive: Archive, names: list[str], to: _Target) -> int:
    """Extract the members `names` of an archive into `to.folder`, and return the number of files written."""
    current = "its beginning"
    written = 0
    try:
        states = {m: _classify_file(archive.members[m], to) for m in names}
        to.done(sum(archive.members[m].size for m, state in states.items() if state in ("same", "edited")))
        to.edited.extend(to.selected[m] for m, state in states.items() if state == "edited")
        for member, chunks in archive.read([m for m in names if states[m] in ("write", "compare")]):
            current = member.name
            path = to.folder / to.selected[member.name]
            bounded = _check_size(archive, member, to, chunks)
            if states[member.name] == "write":
                with atomic_path(path) as temporary, temporary.open("wb") as file:
                    for chunk in bounded:
                        file.write(chunk)
                written += 1
            elif not _has_content(path, bounded):
                to.edited.append(to.selected[member.name])
                continue
            to.new[to.selected[member.name]] = _entry(member, path)
    except DAMAGED as error:
        if isinstance(error, OSError) and error.filename is not None:
            raise UserError(
                f"{error.filename} cannot be written ({error.strerror}): make the folder writable, or set this data "
                "set's `root` to another one"
            ) from error
        raise damaged(archive, current, error) from error
    return written


def _check_size(archive: Archive, member: Member, to: _Target, chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Yield a member's chunks, raising an error if they do not add up to its declared size."""
    size = 0
    for chunk in chunks:
        size += len(chunk)
        if size > member.size:
            raise bomb(archive.path, member.name)
        yield chunk
        to.done(len(chunk))
    if size != member.size:
        raise EOFError(f"{size} bytes instead of {member.size}")


State = Literal["write", "same", "compare", "edited"]


def _classify_file(member: Member, to: _Target) -> State:
    """Compare an archive member with its file on disk, and return "write", "same", "compare" or "edited".

    "compare" means that only the content can decide, and "edited" that the user has changed the file.
    """
    path = to.folder / to.selected[member.name]
    try:
        found = path.stat()
    except FileNotFoundError:
        return "write"
    known = to.known.get(to.selected[member.name])
    if known is not None and (found.st_size, found.st_mtime_ns) == known[:2]:  # unchanged since its extraction
        return "same" if (member.size, member.crc) == (known.size, known.crc) else "write"
    if found.st_size != member.size:
        return "edited"
    if member.crc is None:
        return "compare"
    if _file_crc(path) != member.crc:
        return "edited"
    to.new[to.selected[member.name]] = _entry(member, path)
    return "same"


def _entry(member: Member, path: Path) -> ExtractedFile:
    found = path.stat()
    return ExtractedFile(found.st_size, found.st_mtime_ns, member.crc)


def _has_content(path: Path, chunks: Iterator[bytes]) -> bool:
    """Compare a file of the right size with the chunks, all of which are consumed."""
    with path.open("rb") as file:
        equal = [file.read(len(chunk)) == chunk for chunk in chunks]
    return all(equal)


def _file_crc(path: Path) -> int:
    value = 0
    with path.open("rb", buffering=0) as file:
        while chunk := file.read(CHUNK):
            value = zlib.crc32(chunk, value)
    return value


def index_path(folder: Path) -> Path:
    """Return the path of the index of extracted files, a hidden file beside the folder."""
    return folder.with_name(f".{folder.name}.extracted.parquet")


def read_index(folder: Path) -> dict[str, ExtractedFile]:
    """Read the index of extracted files by relative path; the result is empty if it is missing or damaged."""
    if not index_path(folder).is_file():
        return {}
    try:
        table = read_table(index_path(folder))
        columns = [values(table, name) for name in ("path", "size", "changed")]
        checksums = table["crc"].to_pylist()
    except (UserError, KeyError):  # without an index every file is compared with the archives again
        return {}
    return {path: ExtractedFile(size, at, crc) for path, size, at, crc in zip(*columns, checksums, strict=True)}


def write_index(folder: Path, files: Mapping[str, ExtractedFile]) -> None:
    """Write the index of extracted files as a Parquet table beside the folder."""
    import pyarrow as pa

    columns = {
        "path": pa.array(list(files), pa.string()),
        "size": pa.array([file.size for file in files.values()], pa.int64()),
        "changed": pa.array([file.changed for file in files.values()], pa.int64()),
        "crc": pa.array([file.crc for file in files.values()], pa.int64()),
    }
    write_table(index_path(folder), pa.table(columns))
