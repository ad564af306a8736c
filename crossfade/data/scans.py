"""Passes over many frames or labels of a data set, for which a GPU waits: read on all cores, and only once."""

import hashlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import numpy as np

from crossfade.core.cores import available_cores
from crossfade.core.errors import UserError
from crossfade.core.files import DAMAGED_ZIP, atomic_path
from crossfade.data.manifest import Manifest
from crossfade.media.images import split_ref

Item = TypeVar("Item")
Result = TypeVar("Result")

MAX_THREADS = 16
"""The largest number of files that are decoded at once, which bounds the memory."""
MIN_STORED = 500
"""The number of files from which on the result of reading them is worth storing."""


def scan(read: Callable[[Item], Result], items: Iterable[Item]) -> Iterator[Result]:
    """Yield a thread-safe function of each item in order, up to its first error."""
    threads = min(available_cores(), MAX_THREADS)
    pending: deque[Future[Result]] = deque()
    with ThreadPoolExecutor(threads, "scan") as pool:
        for item in items:
            pending.append(pool.submit(read, item))
            if len(pending) > threads:
                yield pending.popleft().result()
        yield from (future.result() for future in pending)


def stored(
    folder: Path | None, manifest: Manifest, refs: Sequence[str], settings: object, compute: Callable[[], np.ndarray]
) -> np.ndarray:
    """Return what is computed from some files of a data set, from a folder that may be removed at any time.

    `settings` are plain values that say what else determines the result. Nothing is stored about files whose hashes
    the manifest lacks, such as pseudo-labels.
    """
    known, files = manifest.files or {}, [*map(split_ref, refs)]
    if folder is None or len(refs) < MIN_STORED or any(file not in known for file, _ in files):
        return compute()
    content = [(known[file]["sha256"], member) for file, member in files]
    path = folder / f"{hashlib.sha256(repr((settings, manifest.reading, content)).encode()).hexdigest()[:32]}.npz"
    with suppress(*DAMAGED_ZIP), np.load(path) as arrays:
        return np.asarray(arrays["result"])
    result = compute()
    with suppress(UserError), atomic_path(path) as temporary, temporary.open("wb") as opened:  # it may be read-only
        np.savez(opened, result=result)
    return result
