"""Measures whether a picture is a copy of a frame, which may have been compressed, resized, padded or cropped.

Both are reduced to gray thumbnails, of which only the details are kept: all frames of a video have about the same
bright and dark areas, and a tool may change a copy's brightness and contrast. The limits below were measured on drives.
"""

from typing import Literal, NamedTuple, final, get_args

import cv2
import numpy as np

Size = tuple[int, int]
Resizing = Literal["stretched", "padded", "cropped"]
"""How a copy got its size: it was stretched, or it kept its proportions and was padded or cropped on both sides."""

THUMBNAIL_SIDE = 64
FINEST_DETAIL, COARSEST_DETAIL = 0.7, 4.0
"""Standard deviations, in pixels of a thumbnail, of the two blurs whose difference are its details."""
NOISE = 2.0
"""Gray levels. Weaker details are not amplified, so that two pictures of fog are alike."""

MAX_EXACT_PEAK = 0.5
"""JPEG and smooth resizing stay below this `Likeness.peak`; a small object that has moved does not."""
MAX_COPY_MEAN, MAX_RELATED_MEAN = 0.1, 0.8
"""The `Likeness.mean` of a coarsely resized copy, and of one whose histogram was equalized."""
MAX_SPREAD_PEAK = 14.0
"""The artifacts of resizing are everywhere: their peak is at most this many times their root mean square."""
MEAN_MARGIN, PEAK_MARGIN = (1.15, 3e-4), (2.0, 0.2)
"""The factor and the offset by which two likenesses may differ because of noise and compression."""


class Likeness(NamedTuple):
    """The difference of two thumbnails, whose details have a root mean square of about 1.

    Attributes:
        mean: the mean of its squares; 0 for equal pictures, and about 2 for unrelated ones.
        peak: its largest magnitude. Before a fixed camera, only this shows that a small object has moved.
    """

    mean: float
    peak: float

    @classmethod
    def of(cls, a: np.ndarray, b: np.ndarray) -> "Likeness":
        """Compare two results of `Thumbnails.of`."""
        return cls(float(np.square(a - b).mean()), float(np.abs(a - b).max()))

    @property
    def is_exact(self) -> bool:
        """Whether no frame could be visibly closer."""
        return self.peak <= MAX_EXACT_PEAK

    @property
    def is_copy(self) -> bool:
        """Whether compression and resizing explain the difference."""
        return self.is_exact or (self.mean <= MAX_COPY_MEAN and self.peak <= MAX_SPREAD_PEAK * self.mean**0.5)

    @property
    def is_related(self) -> bool:
        """Whether both show the same view, of which one may have been retouched."""
        return self.mean <= MAX_RELATED_MEAN

    def beats(self, other: "Likeness") -> bool:
        """Return whether this difference is smaller than another by more than noise."""
        margins = zip(self, other, (MEAN_MARGIN, PEAK_MARGIN), strict=True)
        return any(factor * own + offset < theirs for own, theirs, (factor, offset) in margins)


@final
class Thumbnails:
    """The thumbnails of a picture, (H, W) gray or (H, W, 3) RGB, with values from 0 to 255."""

    def __init__(self, pixels: np.ndarray) -> None:
        self.gray = pixels if pixels.ndim == 2 else cv2.cvtColor(pixels, cv2.COLOR_RGB2GRAY)
        self.size: Size = pixels.shape[0], pixels.shape[1]
        self._known: dict[tuple[int, ...], np.ndarray] = {}

    def of(self, like: Size | None = None) -> np.ndarray:
        """Return the details, flat float32, of the whole picture or of its middle in the proportions of `like`."""
        part = self.gray[middle(self.size, like or self.size)]
        if part.shape not in self._known:
            self._known[part.shape] = details_of(part)
        return self._known[part.shape]


def details_of(gray: np.ndarray, side: int = THUMBNAIL_SIDE) -> np.ndarray:
    """Return the details of a gray picture (H, W) in a square thumbnail, flat float32."""
    small = cv2.resize(gray, (side, side), interpolation=cv2.INTER_AREA).astype(np.float32)
    details = cv2.GaussianBlur(small, (0, 0), FINEST_DETAIL) - cv2.GaussianBlur(small, (0, 0), COARSEST_DETAIL)
    return np.asarray(details.ravel() / np.sqrt(np.square(details).mean() + NOISE**2))


def compare(copy: Thumbnails, frame: Thumbnails) -> tuple[Likeness, Resizing]:
    """Return how like a frame a copy is, and the resizing that explains it best."""

    def likeness(resizing: Resizing) -> Likeness:
        in_copy = copy.of(frame.size if resizing == "padded" else None)
        return Likeness.of(in_copy, frame.of(copy.size if resizing == "cropped" else None))

    return min(((likeness(resizing), resizing) for resizing in get_args(Resizing)), key=lambda both: both[0])


def middle(size: Size, like: Size) -> tuple[slice, ...]:
    """Return the largest window in the middle of a picture that has the proportions of another."""
    if have_same_proportions(size, like):
        return ()
    scale = min(size[0] / like[0], size[1] / like[1])
    sides = [max(1, round(side * scale)) for side in like]
    return tuple(slice((whole - side) // 2, (whole + side) // 2) for whole, side in zip(size, sides, strict=True))


def have_same_proportions(a: Size, b: Size) -> bool:
    """Return whether one (H, W) is a multiple of the other, apart from rounding."""
    return abs(a[0] * b[1] - a[1] * b[0]) <= max(*a, *b)
