"""Class ids and their confidence at the size of a frame, from logits at the stride of a network."""

from functools import lru_cache
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from crossfade.models.frame.base import best_classes, upsample

MAX_VALUES = 1 << 18
"""About so many values are interpolated at once, which bounds the memory for a large photo."""


@torch.inference_mode()
def labels_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Resize logits (B, K, h, w) to `size` and return the class ids (B, H, W), int64; see `VideoNetwork.enlarged`."""
    if logits.device.type != "cpu" or logits.shape[-2:] == size:
        return best_classes(upsample(logits, size, align_corners))
    labels = [_upsampled_argmax(maps, size, align_corners) for maps in logits.float().numpy()]
    return torch.from_numpy(np.stack(labels, dtype=np.int64))


@torch.inference_mode()
def label_map(logits: Tensor, size: tuple[int, int], align_corners: bool) -> np.ndarray:
    """Return `labels_at` of one frame's logits (1, K, h, w) as (H, W) uint8, on a CPU without the detour over int64."""
    if logits.device.type != "cpu":
        return labels_at(logits, size, align_corners)[0].to("cpu", torch.uint8).numpy()
    return _upsampled_argmax(logits[0].float().numpy(), size, align_corners).astype(np.uint8, copy=False)


class _Spans(NamedTuple):
    """A linear resizing along one axis, as N spans of pixels that lie between the same two values.

    Attributes:
        ends: (2, N), the indices of these values.
        lengths: (N,), the number of pixels.
        pixels: (P, N), their indices; a span with fewer than P repeats its last pixel.
        weights: (P, N), the weight of the second value at each of them.
    """

    ends: np.ndarray
    lengths: np.ndarray
    pixels: np.ndarray
    weights: np.ndarray


@lru_cache(16)
def _spans(length: int, wanted: int, align_corners: bool) -> _Spans:
    if align_corners:
        places = np.arange(wanted) * ((length - 1) / max(wanted - 1, 1))
    else:
        places = (np.arange(wanted) + 0.5) * (length / wanted) - 0.5
    before, starts, lengths = np.unique(np.floor(places).astype(np.intp), return_index=True, return_counts=True)
    pixels = starts + np.minimum(np.arange(lengths.max())[:, None], lengths - 1)
    ends = np.stack([before, before + 1]).clip(0, length - 1)
    return _Spans(ends, lengths, pixels, (places[pixels] - before).astype(np.float32))


def _upsampled_argmax(maps: np.ndarray, size: tuple[int, int], align_corners: bool) -> np.ndarray:
    """Return the argmax (H, W) of K maps (K, h, w) after bilinear resizing to `size`.

    A map that is the highest at the four corners of a cell is the highest everywhere in it, so the maps are
    interpolated only in the cells at the borders between classes.
    """
    count, height, width = maps.shape
    values = np.ascontiguousarray(maps).reshape(count, -1)
    best = _argmax(values).reshape(height, width)
    if best.shape == size:
        return best
    rows, columns = _spans(height, size[0], align_corners), _spans(width, size[1], align_corners)
    winners = best.take(columns.ends, 1).take(rows.ends, 0)  # (2, rows, 2, columns)
    labels = winners[0, :, 0].repeat(columns.lengths, 1).repeat(rows.lengths, 0)
    borders = np.flatnonzero((winners != winners[:1, :, :1]).any((0, 2)))
    at_once = max(1, MAX_VALUES // max(len(rows.pixels) * len(columns.pixels), count))
    for first in range(0, len(borders), at_once):
        y, x = np.divmod(borders[first : first + at_once], len(columns.lengths))
        corners = (rows.ends.take(y, 1)[:, None] * width + columns.ends.take(x, 1)).reshape(4, -1)
        pixels = rows.pixels.take(y, 1)[:, None] * size[1] + columns.pixels.take(x, 1)
        down, right = rows.weights.take(y, 1), columns.weights.take(x, 1)
        labels.ravel()[pixels] = _argmax_in_cells(values.take(corners, 1), best.take(corners), down, right)
    return labels


def _argmax_in_cells(values: np.ndarray, winners: np.ndarray, down: np.ndarray, right: np.ndarray) -> np.ndarray:
    """Return the argmax (P, Q, N) in N cells, given the values (K, 4, N) at their corners and the argmax (4, N) there.

    `down` (P, N) and `right` (Q, N) are the weights of `_Spans`. A class that is below another one at all four corners
    wins nowhere in a cell, which leaves two classes in most cells.
    """
    cells = np.arange(values.shape[2])
    is_left = np.ones_like(values[:, 0], bool)
    for winner in winners:
        is_left &= ~(values < np.ascontiguousarray(values[winner, :, cells].T)).all(1)

    def next_class(cells: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Take the lowest class that is left in each of some cells, and interpolate it."""
        classes = _argmax(is_left.take(cells, 1))
        is_left[classes, cells] = False
        corner, y, x = values[classes, :, cells].T.copy(), down.take(cells, 1)[:, None], right.take(cells, 1)
        top, bottom = corner[::2, None] * (1 - x) + corner[1::2, None] * x
        return classes, top * (1 - y) + bottom * y

    (first, highest), (second, other) = next_class(cells), next_class(cells)
    labels = first + (other > highest) * (second - first)  # the classes come in rising order, and `np.where` is slow
    np.maximum(highest, other, out=highest)
    while len(cells := np.flatnonzero(is_left.any(0))):
        (classes, other), so_far = next_class(cells), highest.take(cells, 2)
        labels[..., cells] = np.maximum(labels.take(cells, 2), (other > so_far) * classes)
        highest[..., cells] = np.maximum(so_far, other)
    return labels


def _argmax(values: np.ndarray) -> np.ndarray:
    """Return `values.argmax(0)` of (K, N) values in a third of the time, by operations that are vectorized."""
    last = len(values) - 1
    ranks = np.arange(last, -1, -1, dtype=np.min_scalar_type(last))[:, None]
    found: np.ndarray = last - ((values == values.max(0)) * ranks).max(0)
    return found


@torch.inference_mode()
def confidence_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Return the probability (B, H, W), float32, of the most likely class at `size`; arguments as in `labels_at`."""
    full = upsample(logits.float(), size, align_corners)
    return (full - full.amax(1, keepdim=True)).exp_().sum(1).reciprocal_()
