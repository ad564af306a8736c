"""What answers cover in a frame. As in a painting tool, a later answer replaces an earlier one at the same place."""

import base64
import io
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple, TypeAlias

import cv2
import numpy as np
from numpy.typing import NDArray
from PIL import Image

from crossfade.data.dataset import resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.teachers.base import LabeledPoint

Mask: TypeAlias = NDArray[np.bool_]
"""(SIDE, SIDE), stretched over the whole frame."""
Corner: TypeAlias = tuple[float, float]
"""A point (x, y), as fractions of a frame's width and height."""

SIDE = 256
BRUSH, ERASER = 3, 7
"""The width in cells of what a line paints, and of what it replaces, since no hand draws the same line twice."""
MIN_LEFT = 0.2
"""An answer of which less is left is replaced entirely: that is a sliver between two outlines of the same thing."""


class Mark(NamedTuple):
    """An answer, and what later ones have left of its point, line or region."""

    point: LabeledPoint
    mask: Mask


def mask_to_text(mask: Mask) -> str:
    """Encode a mask as a PNG in Base64."""
    Image.fromarray(mask).save(png := io.BytesIO(), "PNG")
    return base64.b64encode(png.getvalue()).decode()


@lru_cache(1024)
def mask_from_text(text: str) -> Mask:
    """Decode what `mask_to_text` has encoded; raises ValueError for any other text, and for an empty mask."""
    try:
        with Image.open(io.BytesIO(base64.b64decode(text, validate=True)), formats=["PNG"]) as image:
            if image.size == (SIDE, SIDE) and (mask := np.asarray(image.convert("L")) > 0).any():
                return mask
    except (OSError, SyntaxError, Image.DecompressionBombError) as error:
        raise ValueError("it is no PNG") from error
    raise ValueError(f"it is empty, or does not have {SIDE} by {SIDE} pixels")


def remaining_marks(points: Sequence[LabeledPoint], grid: tuple[int, int]) -> list[Mark]:
    """List what is left of the answers about a frame with a `grid` of patches; "can't tell" replaces nothing."""
    marks, taken = [], np.zeros((SIDE, SIDE), bool)
    for point in reversed(points):
        mask = _line([(point.x, point.y), *point.stroke]) if point.region is None else mask_from_text(point.region)
        if (left := mask & ~taken).sum() >= MIN_LEFT * mask.sum():
            marks.append(Mark(point, left))
        if point.label != IGNORE:
            taken |= mask if point.region else _widened(mask, ERASER) | (coverage(mask, grid) > 0).take(_patches(grid))
    return marks[::-1]


def coverage(mask: Mask, grid: tuple[int, int]) -> NDArray[np.float32]:
    """Count the cells of a mask in each patch of a grid (h, w)."""
    return np.bincount(_patches(grid)[mask], minlength=grid[0] * grid[1]).reshape(grid).astype(np.float32)


def painted(labels: NDArray[np.uint8], marks: Sequence[Mark]) -> NDArray[np.uint8]:
    """Paint marks over the class ids (H, W) of their frame."""
    paint = np.full((SIDE, SIDE), IGNORE, np.uint8)
    for point, mask in marks:
        if point.label != IGNORE:
            paint[mask if point.region else _widened(mask, BRUSH)] = point.label
    resized = resize_labels(paint, (labels.shape[0], labels.shape[1]))
    return np.where(resized == IGNORE, labels, resized)


def innermost(mask: Mask) -> Corner:
    """Find the point of a mask that is farthest from its outline."""
    depth = cv2.distanceTransform(np.pad(mask, 1).astype(np.uint8), cv2.DIST_L2, 3)[1:-1, 1:-1]
    x, y = cv2.minMaxLoc(depth)[3]
    return round((x + 0.5) / mask.shape[1], 4), round((y + 0.5) / mask.shape[0], 4)


def pixel_at(point: Corner, shape: Sequence[int]) -> tuple[int, int]:
    """Return the row and the column of a point in a frame of (H, W)."""
    return min(int(point[1] * shape[0]), shape[0] - 1), min(int(point[0] * shape[1]), shape[1] - 1)


def _line(corners: Sequence[Corner]) -> Mask:
    cells = (SIDE * np.array([corners[0], *corners])).astype(np.int32).clip(max=SIDE - 1)
    return np.asarray(cv2.polylines(np.zeros((SIDE, SIDE), np.uint8), [cells], False, (1,)), bool)


def _widened(mask: Mask, width: int) -> Mask:
    return np.asarray(cv2.dilate(mask.view(np.uint8), np.ones((width, width), np.uint8)), bool)


@lru_cache(8)
def _patches(grid: tuple[int, int]) -> NDArray[np.intp]:
    """Give each cell the number of its patch, counted row by row."""
    rows, columns = ((2 * np.arange(SIDE) + 1) * count // (2 * SIDE) for count in grid)
    return np.asarray(rows[:, None] * grid[1] + columns)
