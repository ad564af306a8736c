"""Tell whether some pictures continue each other, as frames do, or are photos."""

from collections.abc import Callable
from functools import cache

import cv2
import numpy as np

from crossfade.core.spacing import evenly_spaced
from crossfade.media.pictures.likeness import MAX_RELATED_MEAN, THUMBNAIL_SIDE, Likeness, details_of

PAIRS, FAR = 12, 8
"""So many pictures are compared with the next one, and with one so many places away."""
MIN_CORRELATION, MAX_UNRELATED = 0.4, 0.3
"""In a video, at most this fraction of the pictures have a lower correlation with the next one. Most photos have
about 0.1, and a drive at one frame a second has 0.7."""
MIN_SHIFTED = 0.6
"""A higher peak of the phase correlation means that a picture is the one before it, shifted, as in a fast pan."""
MAX_NEAR_CHANGE = 0.8
"""A frame differs from its neighbor by less than this fraction of its difference from a distant one. That tells photos
of streets, which all have the sky above the road, from the same drive, which has 0.6."""


def are_frames(read: Callable[[int], np.ndarray], count: int) -> bool:
    """Decide by a sample of `count` pictures, (H, W, 3) uint8 RGB, which are video only if they show it."""

    @cache
    def gray(k: int) -> np.ndarray:
        small = cv2.resize(read(k), (THUMBNAIL_SIDE,) * 2, interpolation=cv2.INTER_AREA)
        return np.asarray(cv2.cvtColor(small, cv2.COLOR_RGB2GRAY), np.float32)

    if count < 3:
        return False
    places = [
        (k, k + 1, max(min(k + FAR, count - 1), max(k - FAR, 0), key=lambda other: abs(other - k)))
        for k in evenly_spaced(count - 1 if count > 3 else 1, PAIRS)  # the middle one of three has no distant picture
    ]

    def changes(measure: Callable[[np.ndarray, np.ndarray], float]) -> np.ndarray:
        return np.array([[measure(gray(k), gray(other)) for other in others] for k, *others in places])

    # Before a fixed camera, only details count, because the light changes slowly from one photo to the next too.
    near, far = changes(lambda a, b: Likeness.of(details_of(a), details_of(b)).mean).mean(0)
    if far > MAX_RELATED_MEAN:
        if np.median(changes(lambda a, b: cv2.phaseCorrelate(a.copy(), b.copy())[1])[:, 0]) > MIN_SHIFTED:
            return True
        if np.quantile(changes(_correlation)[:, 0], MAX_UNRELATED) < MIN_CORRELATION:
            return False
        near, far = np.median(changes(_difference), 0)
    return bool(near < MAX_NEAR_CHANGE * far)


def _difference(a: np.ndarray, b: np.ndarray) -> float:
    """Return the mean difference of two thumbnails, apart from a change of the light."""
    return float(np.abs(a - b - np.median(a - b)).mean())


def _correlation(a: np.ndarray, b: np.ndarray) -> float:
    """Correlate two thumbnails; a blank one says nothing against a video."""
    return float(np.corrcoef(a.ravel(), b.ravel())[0, 1]) if min(a.std(), b.std()) > 1 else 1.0
