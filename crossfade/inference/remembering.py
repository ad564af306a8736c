"""Run a network whose memory has no `patches`: its frame model on key frames, and its light branch on all others."""

from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from typing import NamedTuple, final

import torch
from torch import Tensor

from crossfade.inference.averaging import AnyStream
from crossfade.inference.bounded import BoundedStream
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.motion import FollowingStream, Motion
from crossfade.inference.scheduler import Key, Scheduler
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.detailed_vit import DetailedViT
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.temporal.base import KeyFrameMemory, NoMemory
from crossfade.models.video_network import VideoNetwork


class _Remembered(NamedTuple):
    logits: Tensor
    state: Sequence[Tensor]


@final
class RememberingStream(FollowingStream):
    """Wraps the stream of a frame model, so that only the key frames of one video reach it."""

    def __init__(self, inner: AnyStream, memory: KeyFrameMemory, background: Executor | None = None) -> None:
        """`background` is as for `Scheduler`, but the first frame waits, because nothing is known before it."""
        super().__init__(inner.network)
        self._memory, self._merge = memory, None
        merged = inner.network.frame
        if isinstance(merged, MergedClasses) and isinstance(merged.inner, OnnxFrameModel | DetailedViT):
            # Neither a graph nor a detail branch can be converted to other classes, so they are merged afterward.
            inner, self._merge = BoundedStream(VideoNetwork(merged.inner, NoMemory())), merged.merge
        self._inner, self._scheduler = inner, Scheduler[_Remembered](memory.interval, background)
        self._state: Sequence[Tensor] = ()

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """See FollowingStream."""
        scheduler = self._scheduler
        scheduler.advance(self.follow(frame))
        logits, is_key = None, scheduler.is_due()
        key = scheduler.latest()
        if not is_key:
            logits, novelty = self._recall(frame, key)
            is_key = key is scheduler.latest() and scheduler.is_due(float(novelty))
        if is_key:
            state = self._empty(frame) if key is None else key.job.result().state
            still = Motion.still(frame.new_empty(1, 1, *self.tracker.grid))
            scheduler.start(partial(self._segment, frame, state), still, wait=not self._state)
            if (key := scheduler.latest()) is not None and key.distance == 0:
                logits = key.job.result().logits
        self.read = float(is_key)
        logits = self._recall(frame, key)[0] if logits is None else logits
        return logits if self._merge is None else self._merge(logits)

    @torch.inference_mode()
    def _segment(self, frame: Tensor, state: Sequence[Tensor]) -> _Remembered:
        logits = self._inner.step(frame, None)
        self._state = self._memory.remember(frame, logits, *state)
        return _Remembered(logits, self._state)

    def _recall(self, frame: Tensor, key: Key[_Remembered] | None) -> Sequence[Tensor]:
        if key is not None:
            return self._memory.recall(frame, key.motion.as_maps(), *key.job.result().state)
        # Live video after a cut, which may be a jolt of the camera: things can still be found by their looks.
        return self._memory.recall(frame, frame.new_zeros(1, 3, *self.tracker.grid), *self._state)

    def _empty(self, frame: Tensor) -> list[Tensor]:
        return [frame.new_zeros(shape) for shape in self._memory.shapes(frame.shape[-2:]).values()]
