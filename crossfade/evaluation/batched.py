"""Segments the frames of an evaluation in batches, which keep a GPU busy, if no frame depends on the one before."""

import time
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import groupby, islice
from typing import final

import torch
from torch import Tensor

from crossfade.core.device import wait_for
from crossfade.data.dataset import VideoFrame
from crossfade.inference.averaging import AnyStream
from crossfade.inference.runner import frame_logits
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

MAX_PIXELS = 1 << 21
"""The pixels of a batch: four frames of 512 by 1024."""


def is_worthwhile(network: VideoNetwork, device: torch.device | str) -> bool:
    """Tell whether a network can read batches, and a device gains by them."""
    return torch.device(device).type != "cpu" and isinstance(network.temporal, NoMemory)


@final
class BatchedStream:
    """Stands in for a stream without temporal state, and gives the logits that `ahead` has computed.

    Attributes:
        seconds: the share of its batch's time that the frame of the last `step` has taken.
    """

    def __init__(self, inner: AnyStream, device: torch.device | str) -> None:
        self.network, self._inner, self._device, self.seconds = inner.network, inner, device, 0.0
        self._ready: deque[tuple[Tensor, float]] = deque()

    def ahead(self, frames: Iterable[VideoFrame]) -> Iterator[VideoFrame]:
        """Yield the frames, each after its batch has been segmented; a batch may span videos, but has one size."""
        for size, alike in groupby(frames, lambda each: each.frame.shape[-2:]):
            while batch := [*islice(alike, max(1, MAX_PIXELS // size.numel()))]:
                start = time.perf_counter()
                logits = frame_logits(self._inner, torch.cat([each.frame for each in batch]), None, self._device)
                wait_for(logits.device)
                seconds = (time.perf_counter() - start) / len(batch)
                self._ready.extend((each, seconds) for each in logits.split(1))
                yield from batch

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Return the logits of the next frame."""
        logits, self.seconds = self._ready.popleft()
        return logits
