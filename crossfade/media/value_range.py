"""Conversion of frames with more than 8 bits, such as those of thermal cameras, to the 8 bits that models take.

All frames of a recording get the same conversion, so that their brightness does not flicker. That of live video changes
slowly.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import NamedTuple, final

import numpy as np

OUTLIER_PERCENT = 0.1
"""Percentage of a frame's pixels at each end that do not count for its range, because sensors have dead pixels."""
MIN_CONTRAST = 0.05
"""Share of the widest range of a video's frames below which one shows nothing, as behind a closed shutter."""
FOLLOWED_FRAMES = 100
"""Number of the latest frames of live video that give its range."""
MAX_CLIPPED_SHARE = 0.05
"""The user is warned if more than this fraction of a frame's values lies outside the range."""


@dataclass(frozen=True)
class ValueRange:
    """The range of pixel values that is mapped to 0 … 255.

    Attributes:
        low, high: the ends of the range.
        bits: the camera's bit depth if its frames use most of it; None if a narrower band is stretched.
    """

    low: float
    high: float
    bits: int | None = None

    def to_8_bits(self, image: np.ndarray) -> np.ndarray:
        """Convert a frame to uint8. Values outside of the range are clipped, and NaN becomes black."""
        if self.bits is not None and image.dtype == np.uint16:
            return np.minimum(image >> (self.bits - 8), 255).astype(np.uint8)
        scaled = (image.astype(np.float32) - self.low) * (255 / ((self.high - self.low) or 1))
        return np.asarray(np.nan_to_num(scaled).clip(0, 255).round(), np.uint8)

    def clipped_share(self, image: np.ndarray) -> float:
        """Return the share of a frame's values that lie outside of the range."""
        return float(((image < self.low) | (image > self.high)).mean())

    def __str__(self) -> str:
        return f"{self.low:g} becomes black and {self.high:g} white"


def value_range(images: Iterable[np.ndarray]) -> ValueRange | None:
    """Find the range of pixel values to map to 0 … 255, from sample frames of one camera; None if no value is finite.

    Many cameras store 10, 12 or 14 bits in 16. Frames that span at least half of such a depth keep their 8 highest
    bits. For other frames, the range is that of their values without outliers.
    """
    return _range_of([extent for image in images if (extent := _extent(image))])


@final
class VideoRange:
    """Converts the frames of one video to 8 bits.

    Args:
        name: the name of the video, for messages.
        note: takes sentences for the user about the conversion, the same ones again and again.
        samples: frames from all over a recording, which fix the range. Without any, it follows the latest frames.
    """

    def __init__(self, name: str, note: Callable[[str], None], samples: Iterable[np.ndarray] = ()) -> None:
        self._name, self._note = name, note
        self._fixed = _range_of(_with_contrast([extent for image in samples if (extent := _extent(image))]))
        self._latest = deque[_Extent](maxlen=FOLLOWED_FRAMES)

    def fills(self, bits: int) -> bool:
        """Tell whether the samples use most of a depth, so that nothing has to be stretched."""
        return self._fixed is not None and self._fixed.bits == bits

    def to_8_bits(self, image: np.ndarray, bits: int = 16) -> np.ndarray:
        """Convert the next frame, which is stored with this depth, to uint8."""
        if self._fixed is None and (extent := _extent(image)):
            self._latest.append(extent)
        band = self._fixed or _range_of(_with_contrast(self._latest)) or ValueRange(0, 1)  # all values may be NaN
        if band.bits != bits:
            effect = self._fixed or f"black and white follow the values of the latest {FOLLOWED_FRAMES} frames"
            self._note(f"the frames of {self._name} have more than 8 bits: {effect}")
        if self._fixed is not None and band.clipped_share(image) > MAX_CLIPPED_SHARE:
            self._note(f"some frames of {self._name} are brighter or darker than most, and are clipped")
        return band.to_8_bits(image)


class _Extent(NamedTuple):
    """The values of one frame: their range without outliers, and the largest one."""

    low: float
    high: float
    largest: float
    is_uint16: bool


def _extent(image: np.ndarray) -> _Extent | None:
    values = image[np.isfinite(image)]
    if not values.size:
        return None
    low, high = np.percentile(
        values[:: 1 + values.size // 250_000], (OUTLIER_PERCENT, 100 - OUTLIER_PERCENT), method="nearest"
    )
    return _Extent(float(low), float(high), max(0.0, float(values.max())), image.dtype == np.uint16)


def _with_contrast(extents: Collection[_Extent]) -> list[_Extent]:
    widest = max((extent.high - extent.low for extent in extents), default=0.0)
    return [extent for extent in extents if extent.high - extent.low >= MIN_CONTRAST * widest]


def _range_of(extents: Collection[_Extent]) -> ValueRange | None:
    if not extents:
        return None
    lows, highs, largest, are_uint16 = zip(*extents, strict=True)
    low, high, bits = min(lows), max(highs), max(8, (int(max(largest)).bit_length() + 1) // 2 * 2)
    if all(are_uint16) and (bits == 8 or low == high or high - low >= 2**bits / 2):
        return ValueRange(0, 2**bits - 1, bits)
    return ValueRange(low, high)
