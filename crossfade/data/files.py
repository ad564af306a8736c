"""Detects whether the user's files have changed since a data set was prepared from them.

File sizes and modification times are compared first; if only the times differ, hashes of the content decide. The last
known state is kept in a hidden JSON file, the note, beside the data set's folder.
"""

import hashlib
import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import read_note, write_json
from crossfade.data.manifest_io import FRAMES, cached_hashes, hash_cache, hash_files
from crossfade.media.folders import is_hidden

GENERATED = ("artifacts", "dvc.lock", "mlflow.db", "mlartifacts", "mlruns")
"""Files and folders that a project generates; they are skipped if the user's data are in the project's folder."""

VERSION_DIGITS = 16
"""The length of a version that is a hash of the content; a shorter one is a hash of the times of change."""

FileState = tuple[str, int, int, str]
"""A snapshot of a file: (name relative to the listed path, size in bytes, modification time in ns, full path)."""


def file_states(paths: Iterable[Path]) -> list[FileState]:
    """List the size, modification time and path of each file at or below the paths, except hidden and missing ones."""
    folders: list[str] = []
    states: list[FileState] = []
    for path in map(os.path.abspath, paths):  # Links are not resolved, because the files are named by them.
        if not any(path.startswith(f"{folder}/") for folder in folders):
            states += sorted(_scan_states(path))
            folders += [path] if Path(path).is_dir() else []
    return states


def have_changed(folder: Path, files: Sequence[FileState], result: str = FRAMES) -> bool:
    """Return whether the content of the files has changed since `folder` was built from them.

    If their earlier sizes and modification times were not recorded, the files count as changed unless they are older
    than `folder`/`result`.
    """
    note, made = _note_path(folder), folder / result
    if (known := read_note(note)) is None:
        return not made.is_file() or any(changed > made.stat().st_mtime_ns for _, _, changed, _ in files)
    state = _hash_states(files)
    if known["state"] == state:
        return False
    if (
        known["content"] is None
        or known["sizes"] != _hash_sizes(files)
        or known["content"] != _hash_content(folder, files)
    ):
        return True
    _write(note, known | {"state": state})
    return False


def files_version(folder: Path, files: Sequence[FileState], recorded: str | None = None) -> str:
    """Return a version string that changes whenever the content of a data set's files does, and is the same anywhere.

    Files that are not on this machine are absent from `files` and count as unchanged. `recorded` is the version at the
    time when they were read; it is used if no version is stored beside `folder`.
    """
    note = _note_path(folder)
    known = read_note(note)
    version = recorded if known is None else known["version"]
    is_comparable = known is None and len(version or "") == VERSION_DIGITS
    if version is None or (files and (is_comparable or have_changed(folder, files))):
        hashes = hash_files({path: path for _, _, _, path in files}, hash_cache(folder))
        content = [_hash_sizes(files), *(each["sha256"] for each in hashes.values())]
        known, version = None, _digest(content)[:VERSION_DIGITS]
    if known is None:
        _write(note, {"version": version, "content": None, "state": _hash_states(files), "sizes": _hash_sizes(files)})
    return str(version)


def note_files(folder: Path, before: Sequence[FileState], after: Sequence[FileState]) -> None:
    """Record the state and the content hash of the files that `folder` was built from, for `have_changed`.

    `before` and `after` are the files' sizes and modification times when reading began and ended. If these differ, the
    result is already stale.
    """
    if before:
        note, state, content = _note_path(folder), _hash_states(before), None
        version = (read_note(note) or {}).get("version", state[:12])
        if before == after:
            hashes = hash_files({path: path for _, _, _, path in after}, hash_cache(folder))
            content = _digest([each["sha256"] for each in hashes.values()])
        _write(note, {"version": version, "content": content, "state": state, "sizes": _hash_sizes(before)})


def forget_files(folder: Path) -> None:
    """Drop what is known of the files that `folder` was built from, so that their content is read again."""
    for file in (_note_path(folder), hash_cache(folder)):
        file.unlink(missing_ok=True)


def _note_path(folder: Path) -> Path:
    return folder.with_name(f".{folder.name}.files.json")


def _hash_states(files: Sequence[FileState]) -> str:
    return _digest([file[:3] for file in files])


def _hash_sizes(files: Sequence[FileState]) -> str:
    return _digest([file[:2] for file in files])


def _hash_content(folder: Path, files: Sequence[FileState]) -> str | None:
    """Hash the content of files, reading only those whose hash is not cached; None if one is gone."""
    known = cached_hashes(hash_cache(folder))
    new = [path for _, size, changed, path in files if (path, size, changed) not in known]
    try:
        read = hash_files({path: path for path in new}, None)
    except UserError:
        return None
    return _digest([known.get((path, size, at)) or read[path]["sha256"] for _, size, at, path in files])


def _write(note: Path, known: dict[str, str | None]) -> None:
    with suppress(UserError):  # A read-only project must still open.
        write_json(note, known)


def _digest(values: Any) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()


def _scan_states(path: str) -> Iterator[FileState]:
    """Yield the size, modification time and path of a file, or of each file below a folder.

    A folder that several links lead to is read once.
    """
    try:
        found = os.stat(path)  # noqa: PTH116 (for 100,000 files, making Path objects takes longer than all the rest)
    except OSError:
        return
    if not stat.S_ISDIR(found.st_mode):
        yield os.path.basename(path), found.st_size, found.st_mtime_ns, path  # noqa: PTH119
        return
    project, folders, done = str(Path.cwd()), [path], {(found.st_dev, found.st_ino)}
    while folders:
        folder = folders.pop()
        try:
            entries = os.scandir(folder)
        except OSError:  # such as "lost+found", which only root may read
            continue
        with entries:
            for entry in entries:
                if is_hidden(entry.name) or (folder == project and entry.name in GENERATED):
                    continue
                try:
                    found = entry.stat()
                except OSError:  # a broken link
                    continue
                if not entry.is_dir():
                    yield entry.path[len(path) :], found.st_size, found.st_mtime_ns, entry.path
                elif (place := (found.st_dev, found.st_ino)) not in done:
                    done.add(place)
                    folders.append(entry.path)
