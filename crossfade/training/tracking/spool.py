"""Queue the entries of a tracked run in a file (a spool), so that no outage or crash loses them."""

import errno
import hashlib
import json
import os
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, final

from crossfade.core.lease import has_ended, this_process

SPOOLS = Path("artifacts/checkpoints/mlflow")
"""The folder of entries that are not uploaded yet, with one subfolder per server."""

MAX_IDLE_SECONDS = 86_400.0
"""Seconds without a new entry after which the writing process is assumed to be dead."""


@final
class Spool:
    """The queue of one run: a JSON Lines file, and the byte offset up to which the server has received it.

    One process appends entries and another uploads them. The file name identifies the process that owns the queue.
    """

    def __init__(self, path: Path) -> None:
        """Open the queue, and read the saved upload offset if there is one."""
        self.path, self._mark = path, path.with_suffix(".taken")
        known = self._mark.read_text(encoding="utf-8") if self._mark.is_file() else ""
        taken: dict[str, Any] = json.loads(known or "{}")  # empty if a process was killed just then
        self.run: str | None = taken.get("run")
        self._taken: int = taken.get("bytes", 0)

    def add(self, kind: str, **values: Any) -> None:
        """Append an entry completely or not at all; raises OSError if the disk is full or not writable."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        line = json.dumps({"kind": kind, **values}).encode() + b"\n"
        with self.path.open("ab", buffering=0) as file:
            before = file.tell()
            if file.write(line) < len(line):
                file.truncate(before)
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self.path))

    def first(self) -> dict[str, Any] | None:
        """Return the oldest entry that is not uploaded yet, or None if there is none."""
        line = self._line()
        return json.loads(line) if line.endswith(b"\n") else None

    def take(self) -> None:
        """Mark the oldest pending entry as uploaded, and save the offset with the run's id."""
        self._taken += len(self._line())
        self._mark.write_text(json.dumps({"run": self.run, "bytes": self._taken}), encoding="utf-8")

    def restart(self) -> None:
        """Rewind the queue, so that all entries are uploaded again to a new run."""
        self.run, self._taken = None, 0

    def remove(self) -> None:
        """Delete the queue file and the file that stores its upload offset."""
        self.path.unlink(missing_ok=True)
        self._mark.unlink(missing_ok=True)

    def _line(self) -> bytes:
        with self.path.open("rb") as file:
            file.seek(self._taken)
            return file.readline()


def project() -> Path:
    """Return the project's folder; under `dvc exp run --queue`, that is the original and not the temporary copy."""
    return Path(os.environ.get("DVC_ROOT", "")).resolve()


def spools(uri: str) -> Path:
    """Return the folder of a server's queues. That of a database inside the project stays the same if this moves."""
    return _named_by(uri.replace(f"sqlite:///{project()}/", "sqlite:///"))


def adopt_spools(uri: str) -> None:
    """Take over the queues that are filed under the absolute URI of the project's database, at any of its places."""
    known, folder = _named_by(uri), spools(f"sqlite:///{uri.rpartition('/')[2]}")
    for file in [] if known == folder else sorted(known.glob("*.*"), reverse=True):  # an offset before its queue
        folder.mkdir(exist_ok=True)
        with suppress(FileNotFoundError):  # another process was quicker
            file.rename(folder / file.name)


def _named_by(uri: str) -> Path:
    return project() / SPOOLS / hashlib.sha256(uri.encode()).hexdigest()[:12]  # the URI may contain a password


def new_path(folder: Path) -> Path:
    """Return a new path for a queue that this process owns."""
    return folder / f"{this_process()}-{time.time_ns():x}.jsonl"


def left_behind(folder: Path) -> Iterator[Spool]:
    """Claim and yield the queues of dead processes, oldest first; only one process can claim each.

    A process on another machine or in another container cannot be checked, and counts as dead after `MAX_IDLE_SECONDS`.
    """
    for path in sorted(folder.glob("*.jsonl"), key=lambda path: path.stem.rpartition("-")[2]):
        process, _, age = path.stem.rpartition("-")
        if has_ended(process) or time.time() - path.stat().st_mtime > MAX_IDLE_SECONDS:
            own = folder / f"{this_process()}-{age}.jsonl"
            try:
                path.rename(own)
            except FileNotFoundError:  # another process was quicker
                continue
            if path.with_suffix(".taken").is_file():
                path.with_suffix(".taken").rename(own.with_suffix(".taken"))
            yield Spool(own)
