"""Describe the connected regions of a mask exactly, each by one polygon along the edges of its pixels."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

import cv2
import numpy as np


class Region(NamedTuple):
    """A region's `box` (left, top, width, height), and the corners (N, 2) of its `outline` and of its `holes`."""

    box: list[int]
    outline: np.ndarray
    holes: Sequence[np.ndarray]

    @property
    def area(self) -> int:
        """The number of its pixels."""
        return _area(self.outline) - sum(map(_area, self.holes))

    def filled(self, least: int) -> "Region":
        """Return it without the holes of fewer than `least` pixels."""
        return self._replace(holes=[hole for hole in self.holes if _area(hole) >= least])

    def polygon(self) -> list[int]:
        """Return x and y of each corner in turn. A cut without width leads to each hole, around it, and back."""
        rings = [self.outline, *sorted(self.holes, key=lambda hole: hole[:, 1].min())]
        corners, starts = np.concatenate(rings), np.cumsum([0, *map(len, rings)]).tolist()
        detours: dict[int, list[int]] = defaultdict(list)
        for start, end in pairwise(starts[1:]):
            top = start + int(corners[start:end, 1].argmin())
            nearest = int(np.abs(corners[:start] - corners[top]).sum(1).argmin())  # of a ring that is joined already
            detours[nearest] += [*range(top, end), *range(start, top + 1), nearest]
        path, pending = [], [*reversed(range(starts[1]))]
        while pending:
            path.append(pending.pop())
            pending += reversed(detours.pop(path[-1], []))
        flat: list[int] = corners[path].ravel().tolist()
        return flat


def regions_of(mask: np.ndarray) -> Iterator[Region]:
    """Find the connected regions of a mask (H, W)."""
    _, parts, boxes, _ = cv2.connectedComponentsWithStats(mask.astype(np.uint8), connectivity=4)
    for k, (left, top, width, height, _) in enumerate(boxes[1:].tolist(), 1):
        own = (parts[top : top + height, left : left + width] == k).astype(np.uint8)
        # At twice the size, the contours through the pixels' centers tell those along their edges.
        contours, _ = cv2.findContours(own.repeat(2, 0).repeat(2, 1), cv2.RETR_LIST, cv2.CHAIN_APPROX_SIMPLE)
        rings = ((contour[:, 0] + 1) // 2 + np.array([left, top], np.int32) for contour in contours)
        *holes, outline = sorted((ring[(ring != np.roll(ring, 1, 0)).any(1)] for ring in rings), key=_area)
        yield Region([left, top, width, height], outline, holes)


def _area(ring: np.ndarray) -> int:
    return round(cv2.contourArea(ring))
