"""Compute the maps of a frame that is too large for a network at once in overlapping windows."""

import math
from collections.abc import Callable, Sequence
from itertools import pairwise, product
from typing import NamedTuple

from torch import Tensor

from crossfade.models.frame.base import upsample

GRID = 32
"""Windows begin at multiples of this, so that their cells lie on those of the whole frame."""
MARGIN = 1 / 16
"""The share of a window on each inner side that only gives context."""


class Span(NamedTuple):
    """The rows or columns that a window `reads`, and those among them that it `decides`."""

    reads: slice
    decides: slice


def spans(length: int, window: int) -> list[Span]:
    """Cover a side with windows of about equal length, none of which is much longer than `window`."""
    margin = GRID * math.ceil(MARGIN * window / GRID)
    count = 1 if length <= window else math.ceil(length / max(GRID, window - 2 * margin))
    borders = sorted({*(GRID * (k * length // (count * GRID)) for k in range(count)), length})
    return [Span(slice(max(0, a - margin), min(length, b + margin)), slice(a, b)) for a, b in pairwise(borders)]


def in_windows(
    compute: Callable[[slice, slice], Tensor], size: Sequence[int], window: int, align_corners: bool = False
) -> Tensor:
    """Join the maps (B, C, h, w) that `compute` gives for some rows and columns of a frame of (H, W).

    A frame with no more pixels than a square `window` is computed at once.
    """
    if math.prod(size) <= window**2:
        return compute(slice(0, size[0]), slice(0, size[1]))
    whole, stride = None, 1
    for down, across in product(*(spans(side, window) for side in size)):
        maps, own = compute(down.reads, across.reads), [each.reads.stop - each.reads.start for each in (down, across)]
        if whole is None:
            stride = min(GRID, 2 ** max(0, round(math.log2(own[0] / maps.shape[-2]))))
            whole = maps.new_empty(*maps.shape[:2], *(math.ceil(side / stride) for side in size))
        maps = upsample(maps, (math.ceil(own[0] / stride), math.ceil(own[1] / stride)), align_corners)
        rows, columns = (cells(each.decides, stride, each.reads.start) for each in (down, across))
        whole[..., cells(down.decides, stride), cells(across.decides, stride)] = maps[..., rows, columns]
    assert whole is not None
    return whole


def cells(pixels: slice, stride: int, origin: int = 0) -> slice:
    """Return the cells of a map that cover some pixels, if the map begins at the pixel `origin`."""
    return slice((pixels.start - origin) // stride, math.ceil((pixels.stop - origin) / stride))
