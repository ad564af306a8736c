"""Conversion of frames with more than 8 bits, such as those of thermal cameras, to the 8 bits that models take.

All frames of a video get the same conversion, so that their brightness does not flicker.
"""

from collections.abc import Iterable
from dataclasses import dataclass

import numpy as np

OUTLIER_PERCENT = 0.1
"""Percentage of a frame's pixels at each end that do not count for its range, because sensors have dead pixels."""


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
    low, high, largest, is_uint16 = np.inf, -np.inf, 0.0, True
    for image in images:
        values = image[np.isfinite(image)]
        if values.size:
            ends = np.percentile(
                values[:: 1 + values.size // 250_000], (OUTLIER_PERCENT, 100 - OUTLIER_PERCENT), method="nearest"
            )
            low, high = min(low, float(ends[0])), max(high, float(ends[1]))
            largest, is_uint16 = max(largest, float(values.max())), is_uint16 and image.dtype == np.uint16
    if low > high:
        return None
    bits = max(8, (int(largest).bit_length() + 1) // 2 * 2)
    if is_uint16 and (bits == 8 or low == high or high - low >= 2**bits / 2):
        return ValueRange(0, 2**bits - 1, bits)
    return ValueRange(low, high)
