"""Group pixels into strata by the classes that two models and a teacher predict at and around them.

Both confusion matrices, and with them the gain in mIoU, follow from the true classes within each stratum.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

import numpy as np

from crossfade.data.clip import IGNORE

MAX_PIXELS = 400_000
"""The approximate maximum number of counted pixels; larger predictions are subsampled on a regular grid."""
NEIGHBOR_DISTANCE = 0.02
"""The distance of a pixel's neighbors, as a share of the frame's diagonal."""
MIN_MAJORITY, MIN_LEAD = 0.6, 0.25
"""The share of the neighbors that is a majority, and the difference of two shares that is a lead."""
MAX_STRATA = 1000
"""The largest number of strata; the least important ones are left out."""
_KEY_SHAPE = (IGNORE + 1, IGNORE + 1, IGNORE + 1, 4)


@dataclass(frozen=True)
class Strata:
    """The pixels of some frames, grouped into S strata by what the models predict; the most important come first.

    Attributes:
        labels: (S, 3) the class ids of the model, the baseline and the teacher; 255 where there is no teacher.
        shares: (S,) the share of all pixels.
        neighbors: (S, K) the shares of the classes that are predicted around its pixels.
        members: for each stratum, the flat indices of its pixels in `grid`, in increasing order.
        grid: (N, h, w) the stratum of each counted pixel; S for those that are left out.
        step: the distance between counted pixels.
    """

    labels: np.ndarray
    shares: np.ndarray
    neighbors: np.ndarray
    members: Sequence[np.ndarray]
    grid: np.ndarray
    step: int

    @classmethod
    def of(cls, model: np.ndarray, baseline: np.ndarray, teacher: np.ndarray | None, classes: int) -> Self:
        """Group pixels for stratified sampling, by the classes that the three models predict at and around them.

        The predictions (N, H, W) are uint8 class ids below `classes`.
        """
        step = math.ceil(math.sqrt(model.size / MAX_PIXELS))
        maps = np.stack([model, baseline, np.full_like(model, IGNORE) if teacher is None else teacher])
        maps = maps[:, :, step // 2 :: step, step // 2 :: step]
        own, around = maps.reshape(3, -1), _neighbor_classes(maps[: 2 if teacher is None else 3])
        keys = np.ravel_multi_index((*own, _classify_neighborhoods(own, around)), _KEY_SHAPE)
        keys, strata, counts = np.unique(keys, return_inverse=True, return_counts=True)
        labels, shares = np.stack(np.unravel_index(keys, _KEY_SHAPE)[:3], 1), counts / counts.sum()

        areas = np.bincount(labels[:, 0], shares, classes) + np.bincount(labels[:, 1], shares, classes)
        order = np.argsort(-shares * (1 / areas[labels[:, :2]]).sum(1), kind="stable")[:MAX_STRATA]
        ranks = np.full(len(keys), len(order))
        ranks[order] = np.arange(len(order))
        strata, size = ranks[strata], (len(order) + 1) * (IGNORE + 1)
        seen = np.sum([np.bincount(strata * (IGNORE + 1) + ids, minlength=size) for ids in around], 0)
        seen = seen.reshape(-1, IGNORE + 1)[:-1, :classes]
        members = np.split(np.argsort(strata.astype(np.int16), kind="stable"), counts[order].cumsum())[:-1]
        grid = strata.reshape(maps.shape[1:])
        return cls(labels[order], shares[order], seen / seen.sum(1, keepdims=True), members, grid, step)

    def at(self, frame: int, row: int, column: int) -> int:
        """Return the stratum of the grid cell that contains a pixel of the predictions."""
        _, height, width = self.grid.shape
        return int(self.grid[frame, min(row // self.step, height - 1), min(column // self.step, width - 1)])

    def draw(self, strata: np.ndarray, rng: np.random.Generator) -> np.ndarray:
        """Draw a random pixel from each of a sequence of strata, and return their frames, rows and columns (n, 3).

        Mistakes come in patches, so the pixels of one stratum are spread evenly over its frames and rows.
        """
        drawn = np.empty(len(strata), np.int64)
        for stratum in np.unique(strata):
            pixels, turns = self.members[stratum], np.flatnonzero(strata == stratum)
            spread = (rng.random() + np.arange(len(turns)) * (math.sqrt(5) - 1) / 2) % 1
            drawn[turns] = pixels[(spread * len(pixels)).astype(np.int64)]
        frames, *place = np.unravel_index(drawn, self.grid.shape)
        return np.stack([frames, *(each * self.step + self.step // 2 for each in place)], 1)


def _neighbor_classes(maps: np.ndarray) -> np.ndarray:
    """Return the classes (8·M, P) found in eight directions around the P pixels of M label maps (M, N, h, w)."""
    height, width = maps.shape[2:]
    reach, found = max(1.0, NEIGHBOR_DISTANCE * math.hypot(height, width)), []
    for angle in np.arange(8) * math.pi / 4:
        rows = (np.arange(height) + round(reach * math.sin(angle))).clip(0, height - 1)
        columns = (np.arange(width) + round(reach * math.cos(angle))).clip(0, width - 1)
        found.append(maps.take(rows, 2).take(columns, 3).reshape(len(maps), -1))
    return np.concatenate(found)


def _classify_neighborhoods(own: np.ndarray, around: np.ndarray) -> np.ndarray:
    """Return whether each pixel's neighbors agree with the baseline (0), both (1), the model (2) or neither (3)."""
    model, baseline = ((around == ids).sum(0, dtype=np.int16) / len(around) for ids in own[:2])
    together = np.where(own[0] == own[1], model, model + baseline)
    return np.where(together < MIN_MAJORITY, 3, np.digitize(model - baseline, (-MIN_LEAD, MIN_LEAD)))
