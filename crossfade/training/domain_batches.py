"""The batches of one domain in a training: in the seed's order, cropped, and on the training's device."""

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, final

import numpy as np

from crossfade.core.cores import MAX_LOADERS, available_cores
from crossfade.data.batches import BatchReader
from crossfade.data.clip import Clip, joined
from crossfade.data.dataset import Clips
from crossfade.data.sampler import StepSampler
from crossfade.data.transforms.crop import Windows, crop, draw_windows
from crossfade.training.config import TrainingConfig

if TYPE_CHECKING:
    from accelerate import Accelerator


@final
class DomainBatches:
    """Reads a domain's clips in the order that the seed determines."""

    def __init__(
        self, dataset: Clips, config: TrainingConfig, seed: int, stream: int, accelerator: "Accelerator", workers: int
    ) -> None:
        """Prepare to read; `stream` tells the domains apart (see `StepSampler`), and `workers` are as in `Runtime`."""
        self.dataset, self._config, device = dataset, config, accelerator.device
        rank, world = accelerator.process_index, accelerator.num_processes
        self._order = StepSampler(len(dataset), config.batch, seed, 0, rank, world, stream)
        usual = 0 if device.type == "cpu" else min(MAX_LOADERS, available_cores())
        self._reader = BatchReader(dataset, device, workers or usual)

    def whole(self, first: int, shared: bool = False) -> Iterator[Clip]:
        """Yield batches of uncropped clips endlessly, from number `first` on; with `keep_aspect`, of one clip.

        If they are `shared`, every process gets the same.
        """
        order = replace(self._order, first_step=first, batch=1 if self._config.keep_aspect else self._config.batch)
        return map(joined, self._reader.batches(replace(order, rank=0, world=1) if shared else order))

    def cropped(self, first: int, weights: np.ndarray | None = None) -> Iterator[tuple[Clip | None, Windows | None]]:
        """Yield randomly cropped batches and their crop windows; `weights` are as in `StepSampler`.

        A crop is drawn from torch's global generator at the moment when its batch is requested.
        """
        config = self._config
        for clips in self._reader.batches(replace(self._order, first_step=first, weights=weights)):
            if config.crop is None:
                yield joined(clips), None
                continue
            newest = tuple(clip.frames[-1] for clip in clips)
            windows = draw_windows(newest, config.crop, config.balanced_crop and clips[0].has_labels)
            yield replace(crop(clips, windows), uncropped=newest if config.keep_aspect else ()), windows

    def close(self) -> None:
        """End the threads that read ahead."""
        self._reader.close()
