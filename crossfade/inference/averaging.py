"""Test-time augmentation (flipping and several scales) and sliding-window inference, as streams over a video."""

import itertools
from collections.abc import Callable
from typing import Annotated, Protocol, final

import torch
import torch.nn.functional as F
from pydantic import Field
from torch import Tensor

from crossfade.core.validation import Section
from crossfade.data.transforms.geometric import valid_inside
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.video_network import Stream, VideoNetwork

Size = tuple[int, int]


class AnyStream(Protocol):
    """The interface of a stream: an object that segments one video frame by frame and keeps the temporal state."""

    @property
    def network(self) -> VideoNetwork:
        """The video network, in eval mode."""

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (B, 3, H, W), given its optical flow to the previous frame, and return the logits."""


class AveragingConfig(Section):
    """Test-time augmentation: the class probabilities of several views of each frame are averaged.

    Attributes:
        flip: also segment the horizontally flipped frame.
        scales: factors by which the frame is resized; at factors other than 1, sizes are rounded to multiples of 32.
    """

    flip: bool = False
    scales: tuple[Annotated[float, Field(ge=0.25, le=4.0)], ...] = Field(default=(1.0,), min_length=1)

    @property
    def forms(self) -> list[tuple[float, bool]]:
        """The (scale factor, whether it is flipped) of each augmented view of a frame."""
        return [(scale, mirrored) for scale in self.scales for mirrored in ((False, True) if self.flip else (False,))]


ONCE = AveragingConfig()
"""No test-time augmentation."""


@final
class AveragedStream:
    """A stream with test-time augmentation; each view has its own temporal memory."""

    def __init__(self, start: Callable[[], AnyStream], config: AveragingConfig) -> None:
        """Start a stream over one video; `start` returns a new stream for each view."""
        self._streams = [(start(), *form) for form in config.forms]
        self.network = self._streams[0][0].network

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame; returns logarithms of the mean probabilities (B, K, H, W), at its size."""
        size = (frame.shape[-2], frame.shape[-1])
        total = frame.new_zeros(len(frame), self.network.frame.num_classes, *size)
        for stream, scale, mirrored in self._streams:
            image, flow = _rescale(frame, optical_flow, scale)
            if mirrored:
                logits = stream.step(image.flip(-1), None if flow is None else flow.flipped()).flip(-1)
            else:
                logits = stream.step(image, flow)
            total += self.network.enlarged(logits, size).float().softmax(1)
        return (total / len(self._streams)).clamp_min(torch.finfo(total.dtype).tiny).log()


def _rescale(frame: Tensor, optical_flow: OpticalFlow | None, scale: float) -> tuple[Tensor, OpticalFlow | None]:
    """Resize a frame and its optical flow by the factor `scale`."""
    if scale == 1:
        return frame, optical_flow
    height, width = (max(32, 32 * round(side * scale / 32)) for side in frame.shape[-2:])
    resized = F.interpolate(frame, (height, width), mode="bilinear", align_corners=False, antialias=scale < 1)
    return resized, None if optical_flow is None else optical_flow.resized((height, width))


@final
class WindowedStream:
    """A stream with sliding-window inference; each window has its own temporal memory."""

    def __init__(self, network: VideoNetwork, window: Size, stride: Size) -> None:
        """Start a stream over one video, with windows of (h, w) every `stride` rows and columns.

        Frames that are smaller than a window are segmented whole.
        """
        self.network, self._window, self._stride = network, window, stride
        self._streams: dict[Size, Stream] = {}

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame; returns logits (B, K, H, W) at its size, averaged where windows overlap."""
        whole = (frame.shape[-2], frame.shape[-1])
        h, w = size = (min(self._window[0], whole[0]), min(self._window[1], whole[1]))
        total = frame.new_zeros(len(frame), self.network.frame.num_classes, *whole)
        count = frame.new_zeros(whole)
        for top, left in itertools.product(*map(_window_offsets, whole, size, self._stride)):
            place = (..., slice(top, top + h), slice(left, left + w))
            flow = None
            if optical_flow is not None:
                flow = valid_inside(OpticalFlow(optical_flow.flow[place], optical_flow.valid[place]))
            if (top, left) not in self._streams:
                self._streams[top, left] = self.network.stream()
            logits = self._streams[top, left].step(frame[place], flow)
            total[place] += self.network.enlarged(logits, size)
            count[place] += 1
        return total / count


def _window_offsets(whole: int, part: int, step: int) -> list[int]:
    """Return the offsets of windows of length `part`, every `step` pixels; the last one ends with the frame."""
    return sorted({*range(0, whole - part, step), whole - part})
