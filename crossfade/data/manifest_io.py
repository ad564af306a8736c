"""Stores a manifest as two small Parquet tables, so that 150,000 frames open in less than a second.

``manifest.parquet`` has a row per frame; its schema's metadata describe the data set and its videos. ``files.parquet``
has the size and SHA-256 of every file and is read only when they are needed. Both contain a hash of themselves, which
is compared whenever they are read, and a hash of the data set's content, so that tables of different data sets are
never combined. Beside the folder, ``.<name>.hashes.parquet`` caches hashes by path, size and time of change, so that
only changed files are hashed when the data set is indexed again.
"""

import hashlib
import json
import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any, final

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, sha256
from crossfade.core.progress import ProgressBar

FRAMES, FILES = "manifest.parquet", "files.parquet"
KEY, CHECKSUM = b"crossfade", b"checksum"
"""Keys of the metadata in the schema: the description, and a SHA-256 of the description and all values."""
NOT_CONTENT = ("root", "bases", "project", "videos_content", "origins")
"""Keys of the description that do not change the hash of the content: where the data are, and further hashes."""
MIN_FILE_AGE_SECONDS = 2.0
"""Seconds a file must be unchanged before its hash is cached: a second change within one clock tick would go
unnoticed."""
MAX_HASH_THREADS = 8
MIN_PROGRESS_BYTES = 1 << 30
"""A progress bar is shown if at least this many bytes are hashed."""


@final
class FileTable(Mapping[str, dict[str, Any]]):
    """A lazy mapping {file: {size, sha256}}, read from `folder`/files.parquet on first use and again after unpickling.

    `content` is the content hash of the manifest that the table must belong to, and `resolve` expands a saved ref.
    """

    def __init__(self, folder: Path, content: str, resolve: Callable[[str], str]) -> None:
        self._path, self._content, self._resolve = folder / FILES, content, resolve

    @cached_property
    def _known(self) -> dict[str, dict[str, Any]]:
        table = read_table(self._path)
        if (table.schema.metadata or {}).get(KEY, self._content.encode()) != self._content.encode():
            raise damaged(self._path, ValueError("it belongs to another manifest"))
        rows = zip(values(table, "file"), values(table, "size"), values(table, "sha256"), strict=True)
        return {self._resolve(file): {"size": size, "sha256": digest.hex()} for file, size, digest in rows}

    def __getitem__(self, file: str) -> dict[str, Any]:
        return self._known[file]

    def __iter__(self) -> Iterator[str]:
        return iter(self._known)

    def __len__(self) -> int:
        return len(self._known)

    def __getstate__(self) -> dict[str, Any]:
        return {"_path": self._path, "_content": self._content, "_resolve": self._resolve}


def write_tables(
    folder: Path, about: dict[str, Any], frames: Mapping[str, Sequence[Any]], files: Mapping[str, dict[str, Any]]
) -> None:
    """Write manifest.parquet and files.parquet.

    `about` describes the data set as JSON, `frames` are columns of equal length, and `files` are {file: {size in bytes,
    sha256 as hexadecimal digits}}.
    """
    import pyarrow as pa

    lasting = {key: value for key, value in about.items() if key not in NOT_CONTENT}
    digest = hashlib.sha256(json.dumps(lasting, sort_keys=True).encode())
    for column in frames.values():
        digest.update(json.dumps(list(column)).encode())
    digest.update(json.dumps([[file, known["sha256"]] for file, known in files.items()]).encode())
    known = {
        "file": pa.array(list(files), pa.string()),
        "size": pa.array([f["size"] for f in files.values()], pa.int64()),
        "sha256": pa.array([bytes.fromhex(f["sha256"]) for f in files.values()], pa.binary(32)),
    }
    content = digest.hexdigest()
    write_table(folder / FILES, pa.table(known).replace_schema_metadata({KEY: content}))
    kinds = {"time": pa.float64()}
    table = pa.table({name: pa.array(column, kinds.get(name, pa.string())) for name, column in frames.items()})
    write_table(folder / FRAMES, table.replace_schema_metadata({KEY: json.dumps(about | {"content": content})}))


def read_about(folder: Path) -> dict[str, Any]:
    """Read a data set's metadata from its manifest; the key "content" is a hash of everything but its location."""
    return read_frames(folder, [])[0]


def read_frames(folder: Path, columns: list[str]) -> tuple[dict[str, Any], list[list[Any]]]:
    """Read the description of a data set and the named columns of its frames; UserError if it is missing or damaged."""
    table = read_table(folder / FRAMES)
    try:
        about: dict[str, Any] = json.loads(table.schema.metadata[KEY])
    except (KeyError, TypeError, ValueError) as error:
        raise damaged(folder / FRAMES, error) from error
    return about, [values(table, name) for name in columns]


def write_table(path: Path, table: Any) -> None:
    """Write a pyarrow table as a Parquet file with a checksum, atomically."""
    import pyarrow.parquet as pq

    metadata = {**(table.schema.metadata or {}), CHECKSUM: _checksum(table)}
    with atomic_path(path) as temporary:
        pq.write_table(table.replace_schema_metadata(metadata), temporary, compression="zstd")


def _checksum(table: Any) -> bytes:
    """Compute the hexadecimal SHA-256 of a table's description and all its values."""
    digest = hashlib.sha256((table.schema.metadata or {}).get(KEY, b""))
    for name in table.column_names:
        digest.update(repr((name, values(table, name))).encode())
    return digest.hexdigest().encode()


def read_table(path: Path) -> Any:
    """Read a Parquet file as a pyarrow table; UserError if the file is missing or damaged."""
    import pyarrow as pa
    import pyarrow.parquet as pq

    if not path.is_file():
        raise UserError(
            f"{path.parent} is not a data set (no {path.name}): run its download stage first (crossfade run download)"
        )
    try:
        with pq.ParquetFile(path) as file:
            table = file.read(use_threads=False)
        known = _checksum(table)
    except (pa.ArrowException, OSError, ValueError) as error:
        raise damaged(path, error) from error
    if (table.schema.metadata or {}).get(CHECKSUM, known) != known:
        raise damaged(path, ValueError("its checksum does not match"))
    return table


def values(table: Any, name: str) -> list[Any]:
    """Return a column of a pyarrow table as a list; raises UserError if it is missing."""
    if name not in table.column_names:
        raise UserError(
            f"a table of a data set has no column '{name}': run its download stage again (dvc repro --force download)"
        )
    found: list[Any] = table[name].to_pylist()  # as fast as to_numpy, which imports pandas
    return found


def damaged(path: Path, error: Exception) -> UserError:
    """Build the UserError for a table that cannot be read because of `error`."""
    return UserError(f"{path} is damaged ({error}): delete it and run the download stage again")


def hash_cache(folder: Path) -> Path:
    """Return the path of the hash cache for a folder below artifacts/, which is a hidden file beside it."""
    return folder.with_name(f".{folder.name}.hashes.parquet")


def hash_files(paths: Mapping[str, str], cache: Path | None) -> dict[str, dict[str, Any]]:
    """Hash the files {name: path} in parallel, and return {name: {size in bytes, hexadecimal sha256}}.

    `cache` is a Parquet file that keeps hashes by path, size and time of change; without it, every file is hashed.
    """
    known = {} if cache is None else cached_hashes(cache)
    stats = {file: _stat(path) for file, path in paths.items()}
    found = {file: known.get((path, *stats[file])) for file, path in paths.items()}
    new = [file for file, digest in found.items() if digest is None]
    now = time.time_ns()
    total = sum(stats[file][0] for file in new)
    title = f"hashing {len(new)} file{'s' * (len(new) != 1)}"
    with ProgressBar(title, total, "bytes", shown=total >= MIN_PROGRESS_BYTES) as bar:
        for file, digest in zip(new, _hashes([paths[file] for file in new]), strict=True):
            found[file] = digest
            bar.advance(stats[file][0])
    if cache is not None and new:
        settled = [file for file in paths if stats[file][1] < now - MIN_FILE_AGE_SECONDS * 1e9]
        with suppress(UserError):  # where nothing can be written, all files are hashed again
            _write_cache(cache, {(paths[file], *stats[file]): str(found[file]) for file in settled})
    return {file: {"size": stats[file][0], "sha256": found[file]} for file in paths}


def _stat(path: str) -> tuple[int, int]:
    """Return a file's size in bytes and modification time in nanoseconds; raises UserError if it is missing."""
    try:
        known = os.stat(path)  # noqa: PTH116 (for 300,000 files, making Path objects takes longer than this call)
    except OSError as error:  # also a link that leads to itself
        raise UserError(f"{path} is missing: restore it") from error
    return known.st_size, known.st_mtime_ns


def _hashes(paths: list[str]) -> Iterator[str]:
    with ThreadPoolExecutor(min(MAX_HASH_THREADS, os.cpu_count() or 1)) as pool:
        yield from pool.map(sha256, map(Path, paths))


def cached_hashes(cache: Path) -> dict[tuple[str, int, int], str]:
    """Read the cache of `hash_files` as {(path, size, modification time): SHA-256}; empty if missing or damaged."""
    if not cache.is_file():
        return {}
    try:
        table = read_table(cache)
        columns = [values(table, name) for name in ("path", "size", "changed", "sha256")]
    except UserError:  # without the cache every file is hashed again
        return {}
    return {(path, size, changed): digest.hex() for path, size, changed, digest in zip(*columns, strict=True)}


def _write_cache(cache: Path, known: dict[tuple[str, int, int], str]) -> None:
    import pyarrow as pa

    columns = {
        "path": pa.array([path for path, _, _ in known], pa.string()),
        "size": pa.array([size for _, size, _ in known], pa.int64()),
        "changed": pa.array([changed for _, _, changed in known], pa.int64()),
        "sha256": pa.array([bytes.fromhex(digest) for digest in known.values()], pa.binary(32)),
    }
    write_table(cache, pa.table(columns))
