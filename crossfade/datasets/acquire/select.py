"""Select the archive members that a data set needs, by their names and by the data set's lists of frames."""

import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.datasets.acquire.archive import Archive, read_text
from crossfade.media.folders import listed_lines, read_lines

ListReader = Callable[[Path], list[str]]
"""Reads the lines of a list file. Its path is absolute or relative to the data set's folder; the file may be in one of
the archives instead."""


@dataclass(frozen=True)
class ArchiveSelection:
    """How a kind of data set selects members of archives.

    Attributes:
        path_of: (configuration, name of a member) → path below the data set's folder; None for a member that does not
            belong to the data set.
        needed: (configuration, paths below the folder that exist there or in an archive, `ListReader`) → the paths that
            are needed.
        expected: what the archives should contain, for the error message.
    """

    path_of: Callable[[Any, str], str | None]
    needed: Callable[[Any, set[str], ListReader], set[str]]
    expected: str


ALL_MEMBERS = ArchiveSelection(lambda _, name: name, lambda _, paths, __: paths, "any file")
"""The selection that extracts every member."""


def matched_path(pattern: re.Pattern[str], name: str) -> str | None:
    """Return the first group of the pattern's match in a member's name, or None if there is no match."""
    found = pattern.search(name)
    return found[1] if found else None


def path_from(name: str, *folders: str | Path | None) -> str | None:
    """Strip everything before the first of `folders` from a member's name; return None if it contains none."""
    for folder in map(str, filter(None, folders)):
        _, found, rest = f"/{name}".partition(f"/{folder}/")
        if found:
            return f"{folder}/{rest}"
    return None


def select_members(
    selection: ArchiveSelection, config: BaseModel, archives: Sequence[Archive], folder: Path
) -> dict[str, str]:
    """Map each needed member of the archives to its path below `folder`.

    The configuration decides which frames are needed. Files that are already in the folder, such as labels, are taken
    into account.

    Raises:
        UserError: no member is needed, or a list file that decides the selection is missing.
    """
    paths = {m: path for a in archives for m in a.members if (path := selection.path_of(config, m)) is not None}
    lines = partial(_read_list, archives, paths, folder)
    needed = selection.needed(config, set(paths.values()) | set(_files_below(folder)), lines)
    selected = {member: path for member, path in paths.items() if path in needed}
    if not selected:
        first = next((member for archive in archives for member in archive.members), "no file at all")
        raise UserError(
            f"nothing in {_paths_of(archives)} is needed by this data set (expected: {selection.expected}; the first "
            f"file there is {first}): set this data set's `archives` to the right files"
        )
    return selected


def _read_list(archives: Sequence[Archive], paths: Mapping[str, str], folder: Path, path: Path) -> list[str]:
    """Read the lines of a list file, from the folder or else from an archive."""
    where = folder / expanded(path)
    if where.is_file():
        return [line for _, line in read_lines(where, "correct it")]
    for archive in archives:
        for member in archive.members:
            if paths.get(member) == path.as_posix():
                return [line for _, line in listed_lines(read_text(archive, member))]
    raise UserError(f"there is no list {where}, nor is it in {_paths_of(archives)}: put it there")


def _paths_of(archives: Sequence[Archive]) -> str:
    return ", ".join(str(archive.path) for archive in archives)


def _files_below(folder: Path) -> Iterator[str]:
    for place, _, files in os.walk(folder):
        inside = Path(place).relative_to(folder).as_posix()
        yield from (file if inside == "." else f"{inside}/{file}" for file in files)
