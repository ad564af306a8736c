"""Segment frames that are too large for a network at once in overlapping windows, which bounds time and memory."""

import math
from itertools import pairwise, product
from typing import NamedTuple, final

from torch import Tensor

from crossfade.data.transforms.geometric import valid_inside
from crossfade.models.frame.base import upsample
from crossfade.models.video_network import Stream, VideoNetwork
from crossfade.optical_flow.field import OpticalFlow

GRID = 32
"""Windows begin at multiples of this, so that their cells lie on those of the whole frame."""
MARGIN = 1 / 16
"""The share of a window on each inner side that only gives context."""


class Span(NamedTuple):
    """The rows or columns that a window `reads`, and those among them that it `decides`."""

    reads: slice
    decides: slice


def needs_windows(network: VideoNetwork, size: tuple[int, int]) -> bool:
    """Tell whether frames of (H, W) are read in windows."""
    return size[0] * size[1] > network.frame.window**2


def spans(length: int, window: int) -> list[Span]:
    """Cover a side with windows of about equal length, none of which is much longer than `window`."""
    margin = GRID * math.ceil(MARGIN * window / GRID)
    count = 1 if length <= window else math.ceil(length / max(GRID, window - 2 * margin))
    borders = sorted({*(GRID * (k * length // (count * GRID)) for k in range(count)), length})
    return [Span(slice(max(0, a - margin), min(length, b + margin)), slice(a, b)) for a, b in pairwise(borders)]


@final
class BoundedStream:
    """The stream of a network over one video: in whole frames, or in windows with a temporal state each."""

    def __init__(self, network: VideoNetwork) -> None:
        self.network, self._whole = network, network.stream()
        self._windows: dict[tuple[int, int], Stream] = {}

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (B, 3, H, W), and return logits (B, K, h, w) at the network's stride."""
        size = frame.shape[-2], frame.shape[-1]
        if not needs_windows(self.network, size):
            return self._whole.step(frame, optical_flow)
        whole, stride = None, 1
        for window in product(*(spans(side, self.network.frame.window) for side in size)):
            place = ..., window[0].reads, window[1].reads
            flow = optical_flow and valid_inside(OpticalFlow(optical_flow.flow[place], optical_flow.valid[place]))
            stream = self._windows.setdefault((window[0].decides.start, window[1].decides.start), self.network.stream())
            logits, (rows, columns) = stream.step(frame[place], flow), frame[place].shape[-2:]
            if whole is None:
                stride = min(GRID, 2 ** max(0, round(math.log2(rows / logits.shape[-2]))))
                whole = logits.new_empty(*logits.shape[:2], *(math.ceil(side / stride) for side in size))
            logits = upsample(
                logits, (math.ceil(rows / stride), math.ceil(columns / stride)), self.network.align_corners
            )
            down, across = (_cells(span.decides, stride) for span in window)
            own_rows, own_columns = (_cells(span.decides, stride, span.reads.start) for span in window)
            whole[..., down, across] = logits[..., own_rows, own_columns]
        assert whole is not None
        return whole


def _cells(pixels: slice, stride: int, origin: int = 0) -> slice:
    return slice((pixels.start - origin) // stride, math.ceil((pixels.stop - origin) / stride))
