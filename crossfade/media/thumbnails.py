"""Recognize a frame by a thumbnail, which stays the same if the frame is resized or compressed again."""

import base64
import math
from typing import TypeAlias

import cv2
import numpy as np
from numpy.typing import NDArray

Thumbnail: TypeAlias = NDArray[np.uint8]
"""A square gray image."""

SIDE = 24
"""The height and width of a thumbnail in pixels."""
TOLERANCE, EDGE_TOLERANCE = 4.0, 0.06
"""By how much a pixel may differ: in gray levels, plus this share of the contrast around it, where codecs err most."""


def thumbnail(frame: np.ndarray) -> Thumbnail:
    """Shrink an (H, W, 3) uint8 RGB frame."""
    return _shrunk(cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY), SIDE)


def difference(first: Thumbnail, second: Thumbnail) -> float:
    """Return the largest difference of two thumbnails' pixels relative to what is tolerated; up to 1 is one picture.

    A mean would take two recordings of a fixed camera for the same.
    """
    one, other = (_shrunk(each, min(len(first), len(second))) for each in (first, second))
    contrast = cv2.morphologyEx(one, cv2.MORPH_GRADIENT, np.ones((3, 3), np.uint8))
    return float((cv2.absdiff(one, other) / (TOLERANCE + EDGE_TOLERANCE * contrast)).max())


def same_picture(first: Thumbnail, second: Thumbnail) -> bool:
    """Return whether two thumbnails, which may differ in size, show the same frame."""
    return difference(first, second) <= 1


def to_text(small: Thumbnail) -> str:
    """Encode the pixels of a thumbnail in Base64."""
    return base64.b64encode(small.tobytes()).decode()


def from_text(text: str) -> Thumbnail:
    """Decode what `to_text` has encoded; raises ValueError for any other text."""
    pixels = np.frombuffer(base64.b64decode(text, validate=True), np.uint8)
    side = math.isqrt(len(pixels))
    if not side or side * side != len(pixels):
        raise ValueError("its pixels form no square")
    return pixels.reshape(side, side)


def _shrunk(gray: np.ndarray, side: int) -> Thumbnail:
    return np.asarray(cv2.resize(gray, (side, side), interpolation=cv2.INTER_AREA), np.uint8)
