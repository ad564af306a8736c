"""Tell whether the pictures of a folder continue each other, as frames do, or stand in an arbitrary order."""

from collections import deque
from typing import final

import numpy as np

MIN_CORRELATION, MAX_UNRELATED = 0.4, 0.3
"""In a video, at most this fraction of the pictures have a lower correlation with the one before. Most photos have
about 0.1, and a drive at one frame a second has 0.7."""
FAR, MAX_NEAR_CHANGE = 8, 0.8
"""A frame differs from its neighbor by at most this fraction of its difference from one so many frames away. That tells
photos of streets, which all have the sky above the road, from the same drive, which has 0.6."""


@final
class Order:
    """Compares the gray thumbnail of each picture with earlier ones."""

    def __init__(self) -> None:
        self._earlier = deque[np.ndarray](maxlen=FAR)
        self._correlations: list[float] = []
        self._changes: list[list[float]] = []

    def add(self, now: np.ndarray) -> None:
        """Take the next thumbnail."""
        if self._earlier and min(now.std(), self._earlier[-1].std()) > 1:  # a blank picture correlates with nothing
            self._correlations.append(float(np.corrcoef(now.ravel(), self._earlier[-1].ravel())[0, 1]))
        if len(self._earlier) > 1:
            self._changes.append([float(np.abs(now - self._earlier[k]).mean()) for k in (-1, 0)])
        self._earlier.append(now)

    def is_arbitrary(self, least_change: float) -> bool:
        """Decide; pictures that differ by fewer gray levels than `least_change` may be those of a fixed camera."""
        near, far = np.median(self._changes or [[0, 0]], 0)
        are_unrelated = np.quantile(self._correlations or [1], MAX_UNRELATED) < MIN_CORRELATION
        return bool(are_unrelated or near > max(least_change, MAX_NEAR_CHANGE * far))
