"""Reads batches of clips onto a device. Each frame is decoded once, and stays there if it fits."""

from collections import deque
from collections.abc import Hashable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from itertools import islice
from typing import Any, final

import torch
from torch import Tensor

from crossfade.core.device import moved
from crossfade.data.clip import ClipParts, Part
from crossfade.data.dataset import Clips
from crossfade.data.store import Store

AHEAD = 4
"""The batches that threads decode in advance."""


@final
class BatchReader:
    """Reads the clips of one data set in any number of orders. Neither threads nor room change a batch."""

    def __init__(self, dataset: Clips, device: torch.device, threads: int = 0) -> None:
        """Prepare to read; the decoders release Python's lock, so `threads` keep as many cores busy."""
        self.dataset, self._device, self._store = dataset, device, Store(device)
        self._threads = ThreadPoolExecutor(threads, "reader") if threads else None
        self._reading: dict[Hashable, Future[Any]] = {}

    def batches(self, order: Iterable[list[int]]) -> Iterator[list[ClipParts[Any, Any]]]:
        """Yield the clips at each list of indices of an endless order, as parts on the device."""
        requested = (self._request([*map(self.dataset.parts, indices)]) for indices in order)
        pending = deque(islice(requested, AHEAD if self._threads else 0))
        for batch in requested:
            pending.append(batch)
            yield [clip.mapped(self._get) for clip in pending.popleft()]

    def close(self) -> None:
        """End the threads."""
        if self._threads is not None:
            self._threads.shutdown(cancel_futures=True)

    def _request(self, batch: list[ClipParts[Part, Part]]) -> list[ClipParts[Part, Part]]:
        for part in (part for clip in batch for part in (*clip.frames, *clip.optical_flow.values())):
            if self._threads is not None and part.key not in self._store and part.key not in self._reading:
                self._reading[part.key] = self._threads.submit(self._read_ahead, part)
        return batch

    def _read_ahead(self, part: Part) -> Any:
        read = part.read()
        if self._device.type != "cuda":
            return read
        with torch.cuda.device(self._device):  # a new thread would start using the first GPU
            return read.mapped(Tensor.pin_memory)  # from there, a GPU copies without blocking the host

    def _get(self, part: Part) -> Any:
        def upload() -> Any:
            read = self._reading.pop(part.key).result() if part.key in self._reading else part.read()
            return read.mapped(partial(moved, device=self._device))

        return self._store.get(part.key, upload)
