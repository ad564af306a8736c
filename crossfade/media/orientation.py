"""The EXIF orientation of photos, which says how the stored pixels have to be turned to show the photo upright."""

import numpy as np
from PIL import ExifTags, Image

UPRIGHT = 1
"""The orientation of a picture that is stored as it is shown. 2 to 4 are flips, and 5 to 8 exchange the two sides."""


def orientation_of(image: Image.Image) -> int:
    """Return the orientation of an opened picture, 1 to 8, without decoding its pixels."""
    if image.format != "TIFF" and "exif" not in image.info:  # Pillow would decode a whole PNG in search of it
        return UPRIGHT
    value = image.getexif().get(ExifTags.Base.Orientation, UPRIGHT)
    return int(value) if value in range(1, 9) else UPRIGHT


def is_sideways(orientation: int) -> bool:
    """Return whether an EXIF orientation swaps height and width."""
    return orientation > 4


def upright(pixels: np.ndarray, orientation: int) -> np.ndarray:
    """Rotate or flip stored pixels, (H, W) or (H, W, C), by an EXIF orientation, as an image viewer does."""
    flipped = [(), (1,), (0, 1), (0,)][(orientation - 1) % 4]
    return np.ascontiguousarray(np.flip(pixels.swapaxes(0, 1) if is_sideways(orientation) else pixels, flipped))
