"""Choose the input size of a network with a detail branch: the smallest at which the source's classes survive."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import compress, pairwise
from typing import Self

import numpy as np
from numpy.typing import NDArray

from crossfade.data.dataset import fitted_size

Size = tuple[int, int]

FACTORS = (1.0, 1.5, 2.0, 2.5)
"""The sizes that are tried, as multiples of the encoder's; the last gives two megapixels."""
ENOUGH, LOST = 0.85, 0.65
"""The IoU of a class with itself at the size of the logits that needs no larger size, and that is worth a warning."""
STRIDE = 2
"""The pixels of the input along the side of a cell of the logits."""
SAMPLES = 512
"""About so many rows and columns of a label image are compared."""


@dataclass(frozen=True)
class InputPlan:
    """The input size (H, W), the factor by which the encoder's is smaller, and what to tell the user about it."""

    size: Size
    shrink: float
    sentences: Sequence[str] = ()

    @classmethod
    def of(
        cls, labels: Sequence[NDArray[np.uint8]], classes: Sequence[str], shape: Size, base: Size, given: Size | None
    ) -> Self:
        """Plan for frames of `shape`, of which the encoder reads `base`, by some labels (H, W) of the source.

        A size that the user has `given` holds.
        """
        size = given or _smallest_size(labels, len(classes), shape, base)
        iou = survival(labels, len(classes), size)
        shrink = max(1.0, round(math.sqrt(math.prod(size) / math.prod(base)), 2))
        read, sentences = f"{size[1]} by {size[0]} pixels", []
        if shrink > 1 and not given:
            thin = ", ".join(compress(classes, survival(labels, len(classes), base) < ENOUGH))
            sentences.append(
                f"frames are read at {read}, because the source's labels show thin or small things: {thin}"
            )
        if lost := ", ".join(
            f"{name} ({100 * kept:.0f})" for name, kept in zip(classes, iou, strict=True) if kept < LOST
        ):
            is_limit = math.prod(size) >= math.prod(shape) and not given and shrink < FACTORS[-1]
            advice = "the target's frames are too small for them" if is_limit else "choose a larger size"
            sentences.append(
                f"warning: small things will be lost at {read}, where even the source's own labels keep an IoU of "
                f"only: {lost}; {advice}"
            )
        if (unseen := ", ".join(compress(classes, np.isnan(iou)))) and math.prod(size) < math.prod(shape) and not given:
            sentences.append(
                f"frames are read at {read}; choose a larger size if these classes are small, which none of the labels "
                f"that were read shows: {unseen}"
            )
        return cls(size, shrink, sentences)

    def crop(self, side: int) -> Size:
        """Return the training crop, in whole patches, that takes about the time of a `side` without any `shrink`."""
        side = round(32 * self.shrink * max(1, round(side / 32 / math.sqrt(self.shrink))))
        return min(side, self.size[0]), min(side, self.size[1])


def _smallest_size(labels: Sequence[NDArray[np.uint8]], classes: int, shape: Size, base: Size) -> Size:
    """Find the first size that is enough. Frames are enlarged only for what their pixels show and the logits lose."""
    in_pixels = survival(labels, classes, (STRIDE * shape[0], STRIDE * shape[1]))
    sizes = [(round(factor * base[0]), round(factor * base[1])) for factor in FACTORS]
    for size, larger in pairwise(sizes):
        needed = ENOUGH if math.prod(larger) <= math.prod(shape) else LOST * in_pixels
        if not (survival(labels, classes, size) < needed).any():
            return size
    return sizes[-1]


def survival(labels: Sequence[NDArray[np.uint8]], classes: int, size: Size) -> NDArray[np.float64]:
    """Compute the IoU (K,) of labels with their copies at the logits of an input `size`; NaN for absent classes."""
    counts = np.zeros((256, 256))
    for ids in labels:
        true, kept = [], []
        for side, read in zip(ids.shape, fitted_size((ids.shape[0], ids.shape[1]), size), strict=True):
            # Random places, because evenly spaced ones could all lie on the centers of the cells.
            places, cells = np.random.default_rng(0).permutation(side)[:SAMPLES], max(1, read // STRIDE)
            true.append(places)
            kept.append(((np.floor((places + 0.5) * cells / side) + 0.5) * side / cells).astype(int))
        pairs = 256 * ids[np.ix_(*true)].astype(int) + ids[np.ix_(*kept)]
        counts += np.bincount(pairs.ravel(), minlength=counts.size).reshape(counts.shape)
    counts = counts[:classes, :classes]
    union = np.where(counts.sum(1) > 0, counts.sum(0) + counts.sum(1) - counts.diagonal(), np.nan)
    return np.asarray(counts.diagonal() / union)
