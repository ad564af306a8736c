"""The batches that one process of a training draws from one domain."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, final

import numpy as np
import torch

from crossfade.data.clip import Clip
from crossfade.data.dataset import Clips
from crossfade.data.sampler import BatchReader, StepSampler, collate
from crossfade.data.transforms.crop import Windows, crop_randomly
from crossfade.training.config import TrainingConfig

if TYPE_CHECKING:
    from accelerate import Accelerator

MIN_AHEAD = 4
"""The fewest batches that are read ahead for a GPU, so that several threads work even if a step is one batch."""


@final
class DomainBatches:
    """Reads a domain's clips in the order that the seed determines, and moves them to the training's device."""

    def __init__(
        self, dataset: Clips, config: TrainingConfig, seed: int, stream: int, accelerator: "Accelerator", workers: int
    ) -> None:
        """Prepare to read; `stream` tells the domains apart (see `StepSampler`).

        For a GPU, a whole step is read ahead even without `workers`. On the CPU, the training itself needs all cores.
        """
        self.dataset, self._config, self._device = dataset, config, accelerator.device
        rank, world = accelerator.process_index, accelerator.num_processes
        self._parts = config.batch if config.keep_aspect else 1  # clips of different shapes are read one by one
        self._order = StepSampler(len(dataset), config.batch // self._parts, seed, 0, rank, world, stream)
        ahead = 0 if self._device.type == "cpu" else max(MIN_AHEAD, self._parts * config.accumulate)
        self._reader = BatchReader(dataset, workers, self._device.type == "cuda", ahead)

    def whole(self, first: int, shared: bool = False) -> Iterator[Clip]:
        """Yield batches of uncropped clips endlessly, from number `first` on; with `keep_aspect`, of one clip.

        If they are `shared`, every process gets the same.
        """
        order = replace(self._order, rank=0, world=1) if shared else self._order
        for clip in self._reader.batches(replace(order, first_step=first)):
            yield clip.to(self._device)

    def cropped(self, first: int, weights: np.ndarray | None = None) -> Iterator[tuple[Clip | None, Windows | None]]:
        """Yield randomly cropped batches and their crop windows; `weights` are as in `StepSampler`.

        A crop is drawn from torch's global generator at the moment when its batch is requested.
        """
        read = self._reader.batches(replace(self._order, first_step=first * self._parts, weights=weights))
        while True:
            clips, config = [*islice(read, self._parts)], self._config
            crops = [crop_randomly(clip, config.crop, config.balanced_crop, self._device) for clip in clips]
            yield _joined(crops, clips) if config.keep_aspect else crops[0]

    def close(self) -> None:
        """End the processes or the threads that read ahead."""
        self._reader.close()


def _joined(crops: Sequence[tuple[Clip | None, Windows | None]], uncropped: Sequence[Clip]) -> tuple[Clip, Windows]:
    windows = [each for _, each in crops if each is not None]
    top, left = torch.cat([each.top for each in windows]), torch.cat([each.left for each in windows])
    batch = collate([clip for clip, _ in crops if clip is not None])
    return replace(batch, uncropped=tuple(uncropped)), Windows(top, left, windows[0].size)
