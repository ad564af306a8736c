"""The regions that annotations consist of, and the pixels that each one covers."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Literal

import cv2
import numpy as np
from numpy.typing import ArrayLike, NDArray

Size = tuple[int, int]
"""(height, width) in pixels."""
LINE_WIDTH, MIN_LINE_PIXELS = 0.02, 9
"""The assumed width of what a line or a point marks: a fraction of the image's longer side, and its minimum."""


@dataclass(frozen=True)
class Patch:
    """A boolean mask whose top left pixel lies at (`top`, `left`) of an image. It may extend beyond the image."""

    mask: NDArray[np.bool_]
    top: int = 0
    left: int = 0

    def paint(self, label: NDArray[np.uint8], value: int) -> None:
        """Set the pixels of a label image that the mask covers to `value`."""
        mask = self.mask[max(-self.top, 0) :, max(-self.left, 0) :]
        window = label[max(self.top, 0) :, max(self.left, 0) :][: mask.shape[0], : mask.shape[1]]
        window[mask[: window.shape[0], : window.shape[1]]] = value


Shape = Callable[[Size], Patch]
"""Computes the pixels of a region in an image of the given size."""

Origin = Literal["drawn", "predicted", "edited", "unknown"]
"""Who made a region: a person, a model, or a model and then a person. "unknown" is a mask that may be any of these."""


@dataclass(frozen=True)
class Region:
    """A part of an image, and the name of its class. A region of a higher `layer` covers those of lower ones.

    A rough region, such as a box or a line, says that something is there, but not which of its pixels that covers.
    """

    name: str
    shape: Shape
    origin: Origin = "drawn"
    layer: int = 0
    is_rough: bool = False

    def pixels(self, size: Size) -> NDArray[np.bool_]:
        """Return the mask of the region in a whole image of `size`."""
        mask = np.zeros(size, np.uint8)
        self.shape(size).paint(mask, 1)
        return mask.view(bool)


def polygon(points: ArrayLike, relative: bool = False) -> Shape:
    """Make the shape of the pixels whose centers lie inside a polygon, by the even-odd rule.

    Args:
        points: x and y of each corner, flat or in pairs. (0, 0) is the top left corner of the top left pixel.
        relative: whether the coordinates are fractions of the image's width and height instead of pixels.

    Raises:
        ValueError: the coordinates are not pairs of finite numbers.
    """
    corners = np.asarray(points, np.float64)
    if corners.size % 2 or not np.isfinite(corners).all():
        raise ValueError("the coordinates of a polygon are not pairs of numbers")
    corners = corners.reshape(-1, 2)
    return lambda size: _fill_polygon(corners * size[::-1] if relative else corners, size)


def ellipse(x: float, y: float, radius_x: float, radius_y: float, degrees: float = 0.0) -> Shape:
    """Make the shape of an ellipse around (x, y) that is rotated clockwise; all lengths are in pixels."""
    angles = np.linspace(0, 2 * np.pi, 180, endpoint=False)
    outline = (radius_x * np.cos(angles) + 1j * radius_y * np.sin(angles)) * np.exp(1j * np.radians(degrees))
    return polygon(np.stack([x + outline.real, y + outline.imag], axis=1))


def box(x: float, y: float, width: float, height: float, degrees: float = 0.0, pivot: float = 0.5) -> NDArray[Any]:
    """Return the corners (4, 2) of a rectangle, rotated clockwise around its center, or with `pivot` 0 its top left."""
    corners, center = np.array([0, width, width + 1j * height, 1j * height]), pivot * (width + 1j * height)
    turned = (corners - center) * np.exp(1j * np.radians(degrees)) + center
    return np.stack([x + turned.real, y + turned.imag], axis=1)


def box_around(points: ArrayLike) -> Shape:
    """Make the shape of the upright rectangle around points, which are given as for `polygon`."""
    corners = np.asarray(points, np.float64).reshape(-1, 2)
    return polygon(box(*corners.min(0), *np.ptp(corners, axis=0)) if len(corners) else corners)


def line(points: ArrayLike) -> Shape:
    """Make the shape of a band along a line, or of a dot around a single point."""
    corners = np.asarray(points, np.float64).reshape(-1, 2).astype(np.int32).repeat(2, axis=0)

    def draw(size: Size) -> Patch:
        width = max(MIN_LINE_PIXELS, round(LINE_WIDTH * max(size)))
        return Patch(cv2.polylines(np.zeros(size, np.uint8), [corners], False, (1,), width) > 0)

    return draw


def _fill_polygon(corners: NDArray[np.float64], size: Size) -> Patch:
    """Fill a polygon by scan lines. OpenCV and Pillow also fill the outline, which enlarges every region."""
    if len(corners) < 3:
        return Patch(np.zeros((0, 0), bool))
    x, y = corners.T
    next_x, next_y = np.roll(corners, -1, axis=0).T
    rows = np.ceil(y - 0.5).clip(0, size[0]).astype(int)  # the first row whose center is not above each corner
    first, count = np.minimum(rows, np.roll(rows, -1)), np.abs(rows - np.roll(rows, -1))
    edge = np.repeat(np.arange(len(corners)), count)
    if not edge.size:
        return Patch(np.zeros((0, 0), bool))
    row = first[edge] + np.arange(edge.size) - (np.cumsum(count) - count)[edge]
    crossing = x[edge] + (row + 0.5 - y[edge]) / (next_y - y)[edge] * (next_x - x)[edge]
    column = np.ceil(crossing - 0.5).clip(0, size[1]).astype(int)
    top, left = int(row.min()), int(column.min())
    flips = np.zeros((row.max() - top + 1, column.max() - left + 1), bool)
    np.logical_xor.at(flips, (row - top, column - left), True)
    return Patch(np.logical_xor.accumulate(flips, axis=1), top, left)


def from_runs(runs: Sequence[Any], size: Size) -> NDArray[np.bool_]:
    """Decode the lengths of alternating runs of False and True, row by row; ValueError if they do not fill `size`."""
    lengths = np.array(runs, np.int64)
    if (lengths < 0).any() or lengths.sum() != size[0] * size[1]:
        raise ValueError(f"the run lengths of a mask add up to {lengths.sum()} pixels instead of {size[0] * size[1]}")
    return np.repeat(np.arange(len(lengths)) % 2 == 1, lengths).reshape(size)


def to_runs(mask: NDArray[np.bool_]) -> list[int]:
    """Encode a mask as `from_runs` reads it. The first run is one of False, and may be empty."""
    changes = np.flatnonzero(np.diff(mask.ravel(), prepend=False))
    runs: list[int] = np.diff(changes, prepend=0, append=mask.size).tolist()
    return runs
