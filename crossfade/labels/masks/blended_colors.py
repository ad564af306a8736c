"""Recovers the classes of label images whose colors were dithered, or blended at the borders by anti-aliasing."""

from typing import NamedTuple

import cv2
import numpy as np

from crossfade.data.label_space import IGNORE, NEAR_COLOR

MIN_SOLID_SHARE = 0.4
"""In a label image, at least this share of the pixels lie inside of a region of one color; in a photo they do not."""
MIN_DITHERED_SHARE = 0.1
"""An image is dithered if more than this share of the pixels inside of regions differ from a neighbor."""
MIN_BLENDS = 3
"""Borders are blended if at least this many colors occur only there; fewer may be classes of thin objects."""

_WINDOW = np.ones((3, 3), np.uint8)


class Survey(NamedTuple):
    """What a label image is like.

    Attributes:
        solid: (N, 3) uint8, the colors of its regions. Of a dithered region, it is the mean color.
        is_dithered: whether the colors vary a little within regions.
        blends: the number of colors that only its borders have, if these are mixtures; otherwise 0.
    """

    solid: np.ndarray
    is_dithered: bool = False
    blends: int = 0

    @property
    def is_exact(self) -> bool:
        """Whether every color of the image stands for a class."""
        return not self.is_dithered and self.blends < MIN_BLENDS


def survey(pixels: np.ndarray, tolerance: int = NEAR_COLOR) -> Survey:
    """Examine a label image, (H, W, 3) uint8, in which dithering may move a channel by `tolerance`."""
    pixels = np.ascontiguousarray(pixels)
    red, green, blue = cv2.split(cv2.morphologyEx(pixels, cv2.MORPH_GRADIENT, _WINDOW))
    spread = np.maximum(np.maximum(red, green), blue)
    inside = spread <= 2 * tolerance
    if inside.mean() < MIN_SOLID_SHARE:
        return Survey(np.empty((0, 3), np.uint8))
    colors, places = unique_colors(pixels)
    is_dithered = bool(np.count_nonzero(spread[inside]) > MIN_DITHERED_SHARE * inside.sum()) and len(colors) > 3
    is_solid = inside if is_dithered else spread == 0
    # At the picture's edge, a window is cut off, and fits into a band of blends.
    counts = np.bincount(places[1:-1, 1:-1][is_solid[1:-1, 1:-1]], minlength=len(colors))
    solid = _centers(colors, counts, 2 * tolerance) if is_dithered else colors[counts > 0]
    if not 0 < len(solid) < IGNORE:
        return Survey(np.empty((0, 3), np.uint8))
    is_stray = nearest(colors, solid, tolerance * is_dithered) < 0
    return Survey(solid, is_dithered, int(is_stray.sum()) if _are_mixtures(pixels, is_stray[places]) else 0)


def nearest(colors: np.ndarray, known: np.ndarray, tolerance: int) -> np.ndarray:
    """Return the position in `known` of each color, or of the first nearest one within `tolerance`, or else -1."""
    found, least = np.full(len(colors), -1), np.full(len(colors), tolerance + 1)
    for k, color in enumerate(known.astype(np.int16)):
        distance = np.abs(colors - color).max(1)
        found[distance < least], least = k, np.minimum(least, distance)
    return found


def unique_colors(pixels: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the colors of an image, (N, 3) uint8, and the position of each pixel's color among them, (H, W)."""
    codes = pixels[..., 0].astype(np.int32) << 16 | pixels[..., 1].astype(np.int32) << 8 | pixels[..., 2]
    flat = codes.ravel()
    found = np.unique(flat[np.r_[True, flat[1:] != flat[:-1]]])  # sorting only where the color changes is much faster
    return np.stack([found >> 16, found >> 8 & 255, found & 255], 1).astype(np.uint8), np.searchsorted(found, codes)


def _centers(colors: np.ndarray, counts: np.ndarray, width: int) -> np.ndarray:
    """Group the colors around the most frequent ones, and return the mean of each group."""
    colors, counts = colors[counts > 0].astype(np.int16), counts[counts > 0]
    centers: list[np.ndarray] = []
    while len(colors) and len(centers) < IGNORE:
        near = np.abs(colors - colors[counts.argmax()]).max(1) <= width
        centers.append(np.average(colors[near], 0, counts[near]).round())
        colors, counts = colors[~near], counts[~near]
    return np.array(centers, np.uint8).reshape(-1, 3)


def _are_mixtures(pixels: np.ndarray, chosen: np.ndarray) -> bool:
    """Return whether most of the chosen pixels have a color between those of two opposite neighbors."""
    rows, columns = np.nonzero(chosen[1:-1, 1:-1])
    own, is_between = pixels[rows + 1, columns + 1].astype(np.int32), np.zeros(len(rows), bool)
    for down, right in ((0, 1), (1, 0)):
        a, b = (pixels[rows + 1 + side * down, columns + 1 + side * right] - own for side in (1, -1))
        is_between |= (a * b <= NEAR_COLOR**2).all(1) & ((a * b).sum(1) < 0)
    return bool(2 * is_between.sum() > len(rows))
