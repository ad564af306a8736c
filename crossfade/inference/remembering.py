"""Run a network with a memory on a video: its frame model on key frames, and its light branch on all others."""

from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from typing import NamedTuple, final

import torch
from torch import Tensor

from crossfade.inference.averaging import AnyStream
from crossfade.inference.bounded import BoundedStream
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.motion import Motion, MotionTracker
from crossfade.inference.scheduler import Key, Scheduler
from crossfade.inference.steady import MAX_PAUSED_FRAMES
from crossfade.models.frame.detailed_vit import DetailedViT
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.temporal.base import KeyFrameMemory, NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.optical_flow.field import OpticalFlow


class _Remembered(NamedTuple):
    logits: Tensor
    state: Sequence[Tensor]


@final
class RememberingStream:
    """Wraps the stream of a frame model, so that only the key frames of one video reach it.

    Attributes:
        is_key: whether the frame model was started on the latest frame.
        motion: that from the latest frame to the one before, if there is one.
    """

    def __init__(self, inner: AnyStream, memory: KeyFrameMemory, background: Executor | None = None) -> None:
        """`background` is as for `Scheduler`, but the first frame waits, because nothing is known before it."""
        self.network, self._memory, self._merge = inner.network, memory, None
        merged = inner.network.frame
        if isinstance(merged, MergedClasses) and isinstance(merged.inner, OnnxFrameModel | DetailedViT):
            # Neither a graph nor a detail branch can be converted to other classes, so they are merged afterward.
            inner, self._merge = BoundedStream(VideoNetwork(merged.inner, NoMemory())), merged.merge
        self._inner, self._tracker = inner, MotionTracker()
        self._scheduler = Scheduler[_Remembered](memory.interval, background)
        self._state: Sequence[Tensor] = ()
        self._cuts = 0  # as in `Smoother`: after several cuts, even like frames are taken to be photos
        self.is_key = False
        self.motion: Motion | None = None

    def forget(self) -> None:
        """Treat the next frame as the first after a cut."""
        self._tracker = MotionTracker()

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (1, 3, H, W), and return logits (1, K, h, w); it estimates its own optical flow."""
        self._tracker.take(frame)
        self.motion, scheduler = self._tracker.to_previous(), self._scheduler
        is_cut = self.motion is not None and self.motion.trust == 0
        self._cuts = min(self._cuts + 1, MAX_PAUSED_FRAMES) if is_cut else max(self._cuts - 1, 0)
        scheduler.advance(None if self._cuts else self.motion)
        logits, self.is_key = None, scheduler.is_due()
        key = scheduler.latest()
        if not self.is_key:
            logits, novelty = self._recall(frame, key)
            self.is_key = key is scheduler.latest() and scheduler.is_due(float(novelty))
        if self.is_key:
            state = self._empty(frame) if key is None else key.job.result().state
            still = Motion.still(frame.new_empty(1, 1, *self._tracker.grid))
            scheduler.start(partial(self._segment, frame, state), still, wait=not self._state)
            if (key := scheduler.latest()) is not None and key.distance == 0:
                logits = key.job.result().logits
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
        return self._memory.recall(frame, frame.new_zeros(1, 3, *self._tracker.grid), *self._state)

    def _empty(self, frame: Tensor) -> list[Tensor]:
        return [frame.new_zeros(shape) for shape in self._memory.shapes(frame.shape[-2:]).values()]
