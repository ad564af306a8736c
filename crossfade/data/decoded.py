"""A frame as a training holds it: bytes, with all that a step would otherwise have to find out from its pixels."""

from collections.abc import Callable
from typing import NamedTuple

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.label_space import IGNORE

ANCHORS, ANCHOR_STRIDE = 1024, 4
"""The number of a frame's anchors, and the stride of the grid on which they lie."""
MIN_CLASS_SHARE = 0.002
"""The pixel share below which a class gets fewer anchors, so that a few mislabeled pixels attract hardly any crop."""
BLACK = 0.02
"""Pixels up to this value say nothing about the exposure: they are a scanner's ground, or the rim of an endoscope."""


class Decoded(NamedTuple):
    """One frame.

    Attributes:
        pixels: (4, H, W) uint8: red, green, blue and the class id, which is 255 where there is none.
        size: H and W, (2,) int64.
        colors: (2, 3), the means and the standard deviations of the pixels that are not black, for values in [0, 1].
        anchors: (A, 2) int64, rows and columns of pixels among which all classes are equally frequent.
        host_anchors: the same for the host, which cannot read a GPU's without waiting for it.
        is_labeled: whether any pixel has a class.
    """

    pixels: Tensor
    size: Tensor
    colors: Tensor
    anchors: Tensor
    host_anchors: NDArray[np.int64]
    is_labeled: bool

    @staticmethod
    def of(image: NDArray[np.uint8], ids: NDArray[np.uint8] | None) -> "Decoded":
        """Prepare an image (H, W, 3) with its class ids (H, W), if it has any."""
        ids = np.full(image.shape[:2], IGNORE, np.uint8) if ids is None else ids
        pixels, anchors = np.stack([*cv2.split(image), ids]), _anchors(ids)
        is_lit = pixels[:3].max(0) > 255 * BLACK
        colors = np.stack(cv2.meanStdDev(image, mask=is_lit.view(np.uint8)))[..., 0].astype(np.float32) / 255
        return Decoded(
            pixels=torch.from_numpy(pixels),
            size=torch.tensor(ids.shape),
            colors=torch.from_numpy(colors),
            anchors=torch.from_numpy(anchors),
            host_anchors=anchors,
            is_labeled=bool(ids.min() != IGNORE),
        )

    @property
    def nbytes(self) -> int:
        """The memory that it takes."""
        return self.pixels.nbytes + self.anchors.nbytes

    def mapped(self, move: Callable[[Tensor], Tensor]) -> "Decoded":
        """Apply a function to each tensor."""
        pixels, size, colors, anchors = map(move, self[:4])
        return self._replace(pixels=pixels, size=size, colors=colors, anchors=anchors)


def _anchors(ids: NDArray[np.uint8]) -> NDArray[np.int64]:
    """Sample the grid at equal steps of its cumulative weights, which needs no random numbers."""
    grid = ids[::ANCHOR_STRIDE, ::ANCHOR_STRIDE]
    weights = 1 / np.bincount(grid.ravel(), minlength=IGNORE + 1).clip(MIN_CLASS_SHARE * grid.size)
    weights[IGNORE] = 1e-12  # not 0, because a frame may have no other pixel
    total = weights[grid].cumsum()
    # Multiples of the golden ratio shift each step otherwise, or the anchors of a plain frame would form a few columns.
    steps = np.arange(ANCHORS) + np.arange(1, ANCHORS + 1) * (5**0.5 - 1) / 2 % 1
    chosen = np.searchsorted(total, steps / ANCHORS * total[-1])
    return ANCHOR_STRIDE * np.stack(np.divmod(chosen, grid.shape[1]), 1)
