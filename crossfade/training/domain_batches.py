"""The batches that one process of a training draws from one domain."""

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, final

import numpy as np

from crossfade.data.clip import Clip
from crossfade.data.dataset import Clips
from crossfade.data.sampler import BatchReader, StepSampler
from crossfade.data.transforms.crop import Windows, crop_randomly
from crossfade.training.config import TrainingConfig

if TYPE_CHECKING:
    from accelerate import Accelerator


@final
class DomainBatches:
    """Reads a domain's clips in the order that the seed determines, and moves them to the training's device."""

    def __init__(
        self, dataset: Clips, config: TrainingConfig, seed: int, stream: int, accelerator: "Accelerator", workers: int
    ) -> None:
        """Prepare to read; `stream` tells the domains apart (see `StepSampler`).

        For a GPU, batches are read ahead even without `workers`. On the CPU, the training itself needs all cores.
        """
        self.dataset, self._config, self._device = dataset, config, accelerator.device
        rank, world = accelerator.process_index, accelerator.num_processes
        self._order = StepSampler(len(dataset), config.batch, seed, 0, rank, world, stream)
        self._reader = BatchReader(dataset, workers, self._device.type == "cuda", ahead=self._device.type != "cpu")

    def whole(self, first: int) -> Iterator[Clip]:
        """Yield batches of uncropped clips endlessly, starting with batch number `first`."""
        for clip in self._reader.batches(replace(self._order, first_step=first)):
            yield clip.to(self._device)

    def cropped(self, first: int, weights: np.ndarray | None = None) -> Iterator[tuple[Clip | None, Windows | None]]:
        """Yield randomly cropped batches and their crop windows; `weights` are as in `StepSampler`.

        A crop is drawn from torch's global generator at the moment when its batch is requested.
        """
        for clip in self._reader.batches(replace(self._order, first_step=first, weights=weights)):
            yield crop_randomly(clip, self._config.crop, self._config.balanced_crop, self._device)

    def close(self) -> None:
        """End the processes or the thread that read ahead."""
        self._reader.close()
