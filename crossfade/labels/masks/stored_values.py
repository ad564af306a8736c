"""Decodes the file of a label, an image or an array, to the values that it stores."""

from pathlib import Path

import numpy as np
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE
from crossfade.media.images import read_label, read_stored
from crossfade.media.pictures.array_formats import is_array, read_label_array

ONE_CHANNEL = ("1", "L", "P", "I", "I;16", "I;16B", "F")
"""Pillow's modes of images that hold one value in each pixel."""
_LOSSLESS = ("PNG", "BMP", "TIFF")


def read_header(path: Path) -> tuple[str, str, tuple[int, int]]:
    """Return the format, Pillow mode and (H, W) of a label; raises UserError for a lossy format."""
    if is_array(path):
        array = _read_array(path)
        return "array", "I" if array.ndim == 2 else "RGB", (array.shape[0], array.shape[1])
    try:
        with Image.open(path) as image:
            format_, mode, shape = str(image.format), image.mode, (image.height, image.width)
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError) as error:
        raise UserError(f"{path} is not an image that can be decoded: replace it") from error
    if format_ not in _LOSSLESS:
        raise UserError(
            f"label image {path} is not a PNG but a {format_}, which may alter ids and colors: export the labels as PNG"
        )
    return format_, mode, shape


def read_values(path: Path) -> np.ndarray:
    """Read the ids or colors of a label with all their bits, (H, W) or (H, W, C)."""
    return _read_array(path) if read_header(path)[0] == "array" else read_stored(path)


def read_ids(path: Path, format_: str) -> np.ndarray:
    """Read the gray values or palette indices of a label with one channel, (H, W) uint8."""
    if format_ == "PNG":
        return read_label(path.parent, path.name, "palette")
    if format_ == "array":
        return _to_uint8_ids(_read_array(path), path)
    try:
        with Image.open(path) as image:
            return _to_uint8_ids(np.array(image), path)
    except (OSError, SyntaxError, ValueError) as error:
        raise UserError(f"{path} is not an image that can be decoded: replace it") from error


def read_pixels(path: Path, are_colors: bool = False) -> np.ndarray:
    """Read a label as (H, W, 3) uint8; in an image of more than 8 bits, the first channel has the ids, as in SYNTHIA.

    An array of floats up to 1 holds colors if it has green or blue of their own, or if the other labels `are_colors`.
    """
    pixels = np.atleast_3d(_read_array(path) if is_array(path) else read_stored(path))
    if pixels.shape[2] == 4 and np.ptp(pixels[..., 3]) and not np.ptp(pixels[..., :3], axis=(0, 1)).any():
        raise UserError(f"label image {path} has its mask in the alpha channel alone: save that channel as gray values")
    if is_array(path) and (are_colors or pixels[..., 1:3].any()):
        scale = 255 if pixels.dtype.kind == "f" and pixels.max() <= 1 else 1
        pixels = _to_uint8_ids(np.round(scale * pixels[..., :3].astype(np.float64)), path)
    if pixels.dtype != np.uint8 or pixels.shape[2] == 1:
        return np.repeat(_to_uint8_ids(pixels[..., :1], path), 3, 2)
    return pixels[..., :3]


def _read_array(path: Path) -> np.ndarray:
    """Read an array; Blender copies a single value into all three channels, and these become one again."""
    array = read_label_array(path)
    is_gray = array.ndim == 3 and array.dtype.kind == "f" and (array[..., :3] == array[..., :1]).all()
    return array[..., 0] if is_gray else array


def _to_uint8_ids(ids: np.ndarray, path: Path) -> np.ndarray:
    ids = ids.astype(np.float64) if ids.dtype.kind == "f" else ids.astype(np.int64)
    ids[ids == -1] = IGNORE
    if (fractions := ids[ids != np.round(ids)]).size:
        raise UserError(
            f"label image {path} has id {fractions[0]:g}, but ids are whole numbers from 0 to 255: render the labels "
            "without anti-aliasing or color management"
        )
    if (odd := ids[(ids < 0) | (ids > IGNORE)]).size:
        raise UserError(f"label image {path} has id {odd[0]:g}, but ids are whole numbers from 0 to 255: convert it")
    return ids.astype(np.uint8)
