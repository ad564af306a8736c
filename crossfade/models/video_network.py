"""The video network: a frame model and a temporal module, run on clips for training or on a stream for inference."""

import functools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import final

import torch
from torch import Tensor, nn

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, upsample
from crossfade.models.temporal.base import KeyFrameMemory, NoMemory, Reading, Slot, TemporalModule

MAX_CONTEXT = 8
"""The frames after which a memory is about as accurate as it stays."""


@dataclass(frozen=True)
class VideoOutput:
    """A video network's output for the newest frame of a clip.

    `now` is the frame model's output, and `reading` the temporal module's. `past` holds the frame model's outputs for
    the earlier frames that were used, by offset (-1: the previous frame).
    """

    now: FrameOutput
    past: dict[int, FrameOutput]
    reading: Reading

    @property
    def logits(self) -> Tensor:
        """Logits of the newest frame, (B, K, h, w)."""
        return self.reading.logits


@final
class VideoNetwork(nn.Module):
    """A frame model, which segments single images, and a temporal module, which remembers previous frames."""

    def __init__(self, frame: FrameModel, temporal: TemporalModule) -> None:
        super().__init__()
        self.frame = frame
        self.temporal = temporal

    @property
    def offsets(self) -> tuple[int, ...]:
        """The offsets of the earlier frames that the temporal module uses, oldest first, for example (-1,)."""
        return self.temporal.schedule.steady

    @property
    def past(self) -> int:
        """Number of frames before the newest one that a clip has to hold."""
        return self.temporal.schedule.past

    @property
    def memory(self) -> KeyFrameMemory | None:
        """The temporal module, if it is a memory of key frames."""
        return self.temporal if isinstance(self.temporal, KeyFrameMemory) else None

    def without_memory(self) -> "VideoNetwork":
        """Return the network without a memory of key frames; its frame model is not copied."""
        return self if self.memory is None else VideoNetwork(self.frame, NoMemory()).train(self.training)

    @property
    def context(self) -> int:
        """Number of frames before a frame with which it is segmented like an average one of a video."""
        return self.past if self.memory is None else min(self.memory.interval // 2, MAX_CONTEXT)

    @property
    def uses_optical_flow(self) -> bool:
        """Whether optical flow changes the result."""
        return self.temporal.uses_optical_flow

    @property
    def align_corners(self) -> bool:
        """The `align_corners` setting with which the logits of every frame are upsampled to the image size."""
        own = self.temporal.align_corners
        return self.frame.align_corners if own is None else own

    def enlarged(self, logits: Tensor, size: tuple[int, int]) -> Tensor:
        """Upsample logits (B, K, h, w) to (B, K, *size) bilinearly, with the network's `align_corners`."""
        return upsample(logits, size, self.align_corners)

    @property
    def light(self) -> FrameModel:
        """The frame model that runs between key frames; the usual one unless the temporal module has its own."""
        return self.frame if self.temporal.light is None else self.temporal.light

    @property
    def learners(self) -> list[nn.Module]:
        """The modules that are trained: all, except a frame model that runs only on key frames."""
        aside = self.light is not self.frame and self.past > 0 and not self.temporal.learns_through_past
        return [self.temporal] if aside else [self]

    def segmented(self, image: Tensor, edits: Edits | None = None, light: bool = False) -> FrameOutput:
        """Run the frame model on images (B, 3, H, W); in eval mode, a head that only training needs is skipped.

        `edits` maps a stride to a function that is applied to the encoder's features at that stride. With `light`, the
        model for frames between key frames runs instead.
        """
        model = self.light if light else self.frame
        if self.training or not self.temporal.reads_features_only:
            output: FrameOutput = model(image, edits)
            return output
        return FrameOutput.without_head({1: image} | model.encode(image, edits))

    def forward(self, frames: Tensor, optical_flow: dict[tuple[int, int], OpticalFlow]) -> VideoOutput:
        """Segment the newest frame of a clip; see `unroll` for the arguments."""
        return self.unroll(frames, optical_flow)

    def unroll(
        self,
        frames: Tensor,
        optical_flow: dict[tuple[int, int], OpticalFlow],
        edits: Edits | None = None,
        offsets: Sequence[int] | None = None,
    ) -> VideoOutput:
        """Segment the newest frame of a clip.

        Args:
            frames: (B, T, 3, H, W) RGB in [0, 1], consecutive, oldest first. A clip that is shorter than the temporal
                module needs counts as the beginning of a video.
            optical_flow: (i, i - 1) → optical flow from frame i to frame i - 1, by positions in `frames`; missing
                entries are unknown.
            edits: functions that replace encoder features of the newest frame, by stride.
            offsets: the offsets of the earlier frames to use instead of the schedule's.
        """
        last = frames.shape[1] - 1
        if offsets is None:
            offsets = self._offsets_at(last)
        past = {}
        for offset in offsets:
            with self._past_grad():
                past[offset] = self.segmented(frames[:, last + offset])
        now = self.segmented(frames[:, -1], edits, light=bool(past))
        return VideoOutput(now, past, self.reading(now, past, frames, optical_flow))

    def reading(
        self,
        now: FrameOutput,
        past: Mapping[int, FrameOutput],
        frames: Tensor,
        optical_flow: Mapping[tuple[int, int], OpticalFlow],
    ) -> Reading:
        """Run the temporal module: encode the earlier frames, align their slots with the newest frame, and fuse them.

        `now` and `past` are the frame model's outputs for the newest frame and, by offset and oldest first, for those
        that are read.
        """
        last = frames.shape[1] - 1
        slots: list[Slot] = []
        with self._past_grad():
            for t in range(last + min(past, default=0), last):
                if t - last in past:
                    slots.append(self.temporal.encode(past[t - last]))
                backward = optical_flow.get((t + 1, t))
                slots = [self.temporal.advance(slot, frames[:, t + 1], backward) for slot in slots]
        return self.temporal.read(now, slots)

    def stream(self) -> "Stream":
        """Start frame-by-frame inference on one video."""
        return Stream(self)

    def _past_grad(self) -> torch.set_grad_enabled:
        """Return the context for processing earlier frames, with gradients only if the module learns through them."""
        return torch.set_grad_enabled(torch.is_grad_enabled() and self.temporal.learns_through_past)

    def _offsets_at(self, last: int) -> list[int]:
        """Return the offsets of the frames that are used at position `last` of a clip, which may start a video."""
        schedule = self.temporal.schedule
        if last >= schedule.past:
            return list(schedule.steady)
        stored: list[int] = []
        read: list[int] = []
        for t in range(last + 1):
            read = schedule.reads(t, stored, lambda _: 0.0)
            stored = schedule.keeps(t, stored, read)
        return [k - last for k in read]


@final
class Stream:
    """A video network in eval mode applied to a video frame by frame; every frame is encoded once.

    `slots` holds the state of the stored frames by frame index, aligned with the previous frame.
    """

    def __init__(self, network: VideoNetwork) -> None:
        self.network = network
        self.position = 0
        self.slots: dict[int, Slot] = {}

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Return the logits (B, K, h, w) of the next frame (B, 3, H, W), RGB in [0, 1].

        The optical flow leads to the previous frame; None at the start of a video or where it is unknown.
        """
        network, temporal, t = self.network, self.network.temporal, self.position

        @functools.cache
        def aligned(k: int) -> Slot:  # on demand: a key frame needs no earlier slot
            return temporal.advance(self.slots[k], frame, optical_flow)

        stored = sorted(self.slots)
        read = temporal.schedule.reads(t, stored, lambda k: float(temporal.mismatch(aligned(k), frame)))
        output = network.segmented(frame, light=bool(read))
        logits = temporal.read(output, [aligned(k) for k in read]).logits
        kept = temporal.schedule.keeps(t, stored, read)
        self.slots = {k: aligned(k) if k in self.slots else temporal.encode(output) for k in kept}
        self.position += 1
        return logits
