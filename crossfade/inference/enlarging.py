"""Class ids and their confidence at the size of a frame, from logits at the stride of a network."""

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.models.frame.base import best_classes, upsample

MAX_PIXELS = 1 << 18
"""So many pixels are interpolated at once, which bounds the memory for a large photo."""


@torch.inference_mode()
def labels_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Resize logits (B, K, h, w) to `size` and return the class ids (B, H, W), int64; see `VideoNetwork.enlarged`."""
    if logits.device.type != "cpu" or logits.shape[-2:] == size:
        return best_classes(upsample(logits, size, align_corners))
    return torch.stack([_upsampled_argmax(maps, size, align_corners) for maps in logits.float()])


def _upsampled_argmax(maps: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Return the argmax (H, W), int64, of K maps (K, h, w) after bilinear resizing to `size`.

    A map that is the highest at four neighboring cells is the highest everywhere between them, so the maps are
    interpolated only at the borders between classes.
    """
    (top, down), (left, right) = (
        _interpolation_weights(length, wanted, align_corners)
        for length, wanted in zip(maps.shape[1:], size, strict=True)
    )
    maps = F.pad(maps[None], (0, 1, 0, 1), mode="replicate")[0]
    best = _argmax(maps.flatten(1).numpy()).astype(np.int16).reshape(maps.shape[1:])
    first, stride = best[:-1, :-1], best.shape[1]
    agreed = (first == best[1:, :-1]) & (first == best[:-1, 1:]) & (first == best[1:, 1:])
    labels = np.where(agreed, first, np.int16(-1)).take(left, 1).take(top, 0).ravel()
    borders, cells = np.flatnonzero(labels < 0), torch.from_numpy(cv2.transpose(maps.flatten(1).numpy()))
    for first_place in range(0, len(borders), MAX_PIXELS):
        places = borders[first_place : first_place + MAX_PIXELS]
        row, column = np.divmod(places, size[1])
        corner, y, x = (top * stride)[row] + left[column], down[row], right[column]
        corners = np.stack((corner, corner + 1, corner + stride, corner + stride + 1), 1)
        shares = np.stack(((1 - y) * (1 - x), (1 - y) * x, y * (1 - x), y * x), 1)
        mixed = F.embedding_bag(
            torch.from_numpy(corners),
            cells,
            per_sample_weights=torch.from_numpy(shares),
            mode="sum",
        )
        labels[places] = _argmax(cv2.transpose(mixed.numpy()))
    return torch.from_numpy(labels.astype(np.int64)).view(size)


def _argmax(values: np.ndarray) -> np.ndarray:
    """Return `values.argmax(0)` of (K, N) values in a third of the time, by operations that are vectorized."""
    last = len(values) - 1
    ranks = np.arange(last, -1, -1, dtype=np.min_scalar_type(last))[:, None]
    found: np.ndarray = last - ((values == values.max(0)) * ranks).max(0)
    return found


def _interpolation_weights(length: int, wanted: int, align_corners: bool) -> tuple[np.ndarray, np.ndarray]:
    """For a linear resizing from `length` to `wanted` values, return each left index and its neighbor's weight."""
    if align_corners:
        places = np.arange(wanted) * ((length - 1) / max(wanted - 1, 1))
    else:
        places = ((np.arange(wanted) + 0.5) * (length / wanted) - 0.5).clip(0, length - 1)
    before = places.astype(np.int32)
    return before, (places - before).astype(np.float32)


@torch.inference_mode()
def confidence_at(logits: Tensor, size: tuple[int, int], align_corners: bool) -> Tensor:
    """Return the probability (B, H, W), float32, of the most likely class at `size`; arguments as in `labels_at`."""
    full = upsample(logits.float(), size, align_corners)
    return (full - full.amax(1, keepdim=True)).exp_().sum(1).reciprocal_()
