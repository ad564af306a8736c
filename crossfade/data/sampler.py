"""Batches of clips in a reproducible order: the seed determines which clip is at which position of which step."""

import signal
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from itertools import count, islice
from typing import Any, final

import cv2
import numpy as np
import torch
from torch.utils.data import DataLoader, Dataset, Sampler

from crossfade.core.cores import MAX_LOADERS, available_cores
from crossfade.core.errors import UserError
from crossfade.core.workers import end_with_parent
from crossfade.data.clip import Clip
from crossfade.data.dataset import Clips
from crossfade.media.optical_flow.field import OpticalFlow


def collate(clips: Sequence[Clip]) -> Clip:
    """Join batches of one clip each into one batch. Either all or none of the clips have labels."""
    first = clips[0]
    return Clip(
        frames=torch.cat([clip.frames for clip in clips]),
        labels=None if first.labels is None else torch.cat([clip.labels for clip in clips if clip.labels is not None]),
        optical_flow={
            key: OpticalFlow(
                torch.cat([clip.optical_flow[key].flow for clip in clips]),
                torch.cat([clip.optical_flow[key].valid for clip in clips]),
            )
            for key in first.optical_flow
        },
        names=tuple(name for clip in clips for name in clip.names),
    )


@dataclass(frozen=True)
class StepSampler(Sampler[list[int]]):
    """Endlessly yields the clip indices of each training step; they depend only on the step and the attributes below.

    Each epoch is a new permutation, in which no clip occurs twice. With `weights` every clip is drawn independently
    instead. A resumed training starts at a later step.

    Attributes:
        length: number of clips.
        batch: clips per step and rank.
        first_step: the step to start from.
        rank: the index of this process.
        world: number of processes.
        stream: gives another order for the same seed. Two data sets that are read together need different streams;
            otherwise clip i of one would always be paired with clip i of the other.
        weights: (length,) relative probabilities of the clips; None: every clip once per epoch.
    """

    length: int
    batch: int
    seed: int
    first_step: int = 0
    rank: int = 0
    world: int = 1
    stream: int = 0
    weights: np.ndarray | None = field(default=None, compare=False)

    def __iter__(self) -> Iterator[list[int]]:
        step = self.first_step
        while True:
            start = (step * self.world + self.rank) * self.batch
            yield [self._at(start + k) for k in range(self.batch)]
            step += 1

    @cached_property
    def _cumulative(self) -> np.ndarray:
        assert self.weights is not None
        return np.cumsum(self.weights)

    def _at(self, position: int) -> int:
        """Return the index of the clip at a position in the endless sequence that all ranks share."""
        if self.weights is not None:
            cumulative = self._cumulative
            chance = np.random.default_rng([self.seed, self.stream, position]).random()
            return int(np.searchsorted(cumulative, chance * cumulative[-1], side="right"))
        epoch, place = divmod(position, self.length)
        return int(_permutation(self.length, self.seed, self.stream, epoch)[place])


@lru_cache(maxsize=8)  # a training reads a few data sets at once
def _permutation(length: int, seed: int, stream: int, epoch: int) -> np.ndarray:
    return np.random.default_rng([seed, epoch, length, stream]).permutation(length)


def batches(dataset: Clips, order: StepSampler, workers: int = 0, pinned: bool = False) -> Iterator[Clip]:
    """Yield batches of clips endlessly, in the given order. For the other arguments see `BatchReader`."""
    with closing(BatchReader(dataset, workers, pinned)) as reader:
        yield from reader.batches(order)


@final
class BatchReader:
    """Reads batches of one data set in any number of orders, with worker processes that are started only once.

    Starting a worker takes seconds, because it imports torch. A training reads in several orders: to estimate BatchNorm
    statistics, for its steps, and to estimate the statistics again.
    """

    def __init__(self, dataset: Clips, workers: int = 0, pinned: bool = False, ahead: int = 0) -> None:
        """Prepare to read; workers start with the first batch. None of the options changes the batches.

        Args:
            dataset: the clips.
            workers: the number of processes that read ahead.
            pinned: whether batches lie in page-locked memory, from which a GPU copies without blocking the host.
            ahead: without workers, how many batches threads read while the caller works on this one. Unlike
                worker processes, they need no `if __name__ == "__main__"` in the calling script.
        """
        self.dataset, self._pinned, self._order = dataset, pinned, _CurrentOrder()
        self._ahead, threads = ahead, min(MAX_LOADERS, available_cores())
        self._threads = ThreadPoolExecutor(threads, "reader") if ahead and not workers else None
        self._loader: DataLoader[Any] | None = None
        self._loaded: Iterator[Clip | Exception] = iter(())
        if workers:
            self._loader = DataLoader(
                _ErrorsAsItems(dataset),
                batch_sampler=self._order,
                collate_fn=_collate_or_error,
                num_workers=workers,
                persistent_workers=True,
                worker_init_fn=_prepare_worker,
                # A fork of a process that runs threads (OpenMP, OpenCV, tracking) may wait forever for their locks.
                multiprocessing_context="spawn",
                generator=torch.Generator(),  # or the loader would draw from the global one
                pin_memory=pinned,
            )

    def batches(self, order: StepSampler) -> Iterator[Clip]:
        """Yield batches endlessly, in the given order; errors of workers are raised here.

        Several such iterators may be used in turns, at the cost of the batches that were read ahead.
        """
        if self._loader is not None:
            return self._from_workers(order)
        if self._threads is not None:
            return self._from_threads(order, self._threads)
        return (self._read(indices) for indices in order)

    def close(self) -> None:
        """End the worker processes or the threads."""
        self._loader, self._loaded = None, iter(())  # torch ends the workers when their last reference is gone
        if self._threads is not None:
            self._threads.shutdown(cancel_futures=True)

    def _read(self, indices: list[int], gpu: int | None = None) -> Clip:
        clip = collate([self.dataset[index] for index in indices])
        if not self._pinned:
            return clip
        with torch.cuda.device(gpu):
            return clip.pin_memory()

    def _from_threads(self, order: StepSampler, threads: ThreadPoolExecutor) -> Iterator[Clip]:
        gpu = torch.cuda.current_device() if self._pinned else None  # a new thread would start using the first GPU
        reads = (threads.submit(self._read, indices, gpu) for indices in order)
        pending = deque(islice(reads, self._ahead))
        for read in reads:
            pending.append(read)
            yield pending.popleft().result()

    def _from_workers(self, order: StepSampler) -> Iterator[Clip]:
        own = None
        for step in count(order.first_step):
            if own is None or self._order.sampler is not own:  # another iterator has used the workers
                assert self._loader is not None, "the reader is closed"
                own = self._order.sampler = replace(order, first_step=step)
                self._loaded = iter(self._loader)
            read = next(self._loaded)
            if isinstance(read, Exception):
                raise read
            yield read


class _CurrentOrder:
    """A batch sampler whose order can be replaced; a DataLoader does not allow replacing the sampler itself."""

    sampler: Iterable[list[int]] = ()

    def __iter__(self) -> Iterator[list[int]]:
        return iter(self.sampler)


@dataclass(frozen=True)
class _ErrorsAsItems(Dataset[Clip | Exception]):
    """A data set that returns errors as items, because DataLoader would turn a worker's error into another type."""

    dataset: Clips

    def __getitem__(self, index: int) -> Clip | Exception:
        try:
            return self.dataset[index]
        except (UserError, OSError) as error:
            return error


def _collate_or_error(read: Sequence[Clip | Exception]) -> Clip | Exception:
    clips = [clip for clip in read if isinstance(clip, Clip)]
    return collate(clips) if len(clips) == len(read) else next(e for e in read if isinstance(e, Exception))


def _prepare_worker(_: int) -> None:
    """Limit a data loader worker to one thread, and make it ignore SIGINT and SIGTERM.

    The training process handles these signals, and still needs the clips of its current step.
    """
    end_with_parent()
    for request in (signal.SIGINT, signal.SIGTERM):
        signal.signal(request, signal.SIG_IGN)
    cv2.setNumThreads(1)
    torch.set_num_threads(1)
