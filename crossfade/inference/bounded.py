"""Segment frames that are too large for a network at once in overlapping windows, which bounds time and memory."""

import math
from collections import defaultdict
from typing import final

from torch import Tensor

from crossfade.data.transforms.geometric import valid_inside
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.frame.base import WINDOW
from crossfade.models.frame.windows import in_windows
from crossfade.models.video_network import Stream, VideoNetwork


def needs_windows(network: VideoNetwork, size: tuple[int, int]) -> bool:
    """Tell whether frames of (H, W) are read in windows, by the whole network or by its detail branch."""
    return math.prod(size) > min(network.frame.window, WINDOW) ** 2


@final
class BoundedStream:
    """The stream of a network over one video: in whole frames, or in windows with a temporal state each."""

    def __init__(self, network: VideoNetwork) -> None:
        self.network, self._whole = network, network.stream()
        self._windows: dict[tuple[int, ...], Stream] = defaultdict(network.stream)

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (B, 3, H, W), and return logits (B, K, h, w) at the network's stride."""
        size, window = frame.shape[-2:], self.network.frame.window
        if math.prod(size) <= window**2:
            return self._whole.step(frame, optical_flow)

        def segment(rows: slice, columns: slice) -> Tensor:
            place = ..., rows, columns
            flow = optical_flow and valid_inside(OpticalFlow(optical_flow.flow[place], optical_flow.valid[place]))
            return self._windows[rows.start, rows.stop, columns.start, columns.stop].step(frame[place], flow)

        return in_windows(segment, size, window, self.network.align_corners)
