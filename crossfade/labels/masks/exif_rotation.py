"""Tells from the edges in photos whether labels fit them, and whether they were drawn before the EXIF rotation."""

from collections.abc import Iterable

import cv2
import numpy as np

from crossfade.media.orientation import upright

COMPARISON_SIDE = 256
"""Length in pixels of the longer side at which labels and photos are compared."""
MIN_ALIGNMENT_RATIO = 1.15
"""Factor by which one orientation must align label boundaries with image edges better than the other to be chosen."""
SHIFT = 0.03
"""The share of a photo's longer side by which a label is moved off its place."""


def follow_stored_pixels(pairs: Iterable[tuple[np.ndarray, np.ndarray, int]]) -> bool | None:
    """Decide from image edges whether labels need their photos' EXIF rotation; returns None if the evidence is unclear.

    Each pair is an upright photo, (H, W, 3), its label as stored, (H, W), and the photo's EXIF orientation.
    """
    as_they_are = turned = 0.0
    for photo, label, orientation in pairs:
        edges = _edges(photo)
        as_they_are += _boundary_strength(edges, label)
        turned += _boundary_strength(edges, upright(label, orientation))
    return (
        True
        if turned > MIN_ALIGNMENT_RATIO * as_they_are
        else False
        if as_they_are > MIN_ALIGNMENT_RATIO * turned
        else None
    )


def border_contrast(pairs: Iterable[tuple[np.ndarray, np.ndarray]]) -> float:
    """Return how many times stronger the edges of photos are on their labels' boundaries than a little beside them."""
    on = beside = 0.0
    for photo, label in pairs:
        edges = _edges(photo)
        step = max(2, round(SHIFT * max(edges.shape)))
        shifted = [np.roll(edges, (down, right), (0, 1)) for down in (-step, step) for right in (-step, step)]
        on += _boundary_strength(edges, label)
        beside += _boundary_strength(np.mean(shifted, 0), label)
    return on / beside if beside else 0.0


def _edges(photo: np.ndarray) -> np.ndarray:
    scale = min(1.0, COMPARISON_SIDE / max(photo.shape[:2]))
    size = [max(1, round(side * scale)) for side in photo.shape[1::-1]]
    small = cv2.resize(photo, size, interpolation=cv2.INTER_AREA)
    return np.asarray(np.atleast_3d(_morphological_gradient(small)).max(2), np.float32)


def _boundary_strength(edges: np.ndarray, label: np.ndarray) -> float:
    """Return the mean edge strength on the label's class boundaries, relative to the mean over the whole photo."""
    borders = _morphological_gradient(cv2.resize(label, edges.shape[::-1], interpolation=cv2.INTER_NEAREST_EXACT)) > 0
    return float(edges[borders].mean() / edges.mean()) if borders.any() and edges.any() else 0.0


def _morphological_gradient(image: np.ndarray) -> np.ndarray:
    return cv2.morphologyEx(image, cv2.MORPH_GRADIENT, np.ones((3, 3), np.uint8))
