"""The pixels of ROS messages of the types sensor_msgs/Image and sensor_msgs/CompressedImage."""

from typing import Any, NamedTuple

import cv2
import numpy as np

RAW, COMPRESSED = "sensor_msgs/msg/Image", "sensor_msgs/msg/CompressedImage"


class _Encoding(NamedTuple):
    """How pixels are stored: the type of a value, the values of a pixel, and OpenCV's conversion to RGB."""

    dtype: str
    channels: int
    to_rgb: int | None = None


_COLORS = {"mono": (1, None), "rgb": (3, None), "bgr": (3, cv2.COLOR_BGR2RGB)}
_COLORS |= {"rgba": (4, cv2.COLOR_RGBA2RGB), "bgra": (4, cv2.COLOR_BGRA2RGB)}
_COLORS |= {
    "bayer_rggb": (1, cv2.COLOR_BayerRGGB2RGB),
    "bayer_bggr": (1, cv2.COLOR_BayerBGGR2RGB),
    "bayer_gbrg": (1, cv2.COLOR_BayerGBRG2RGB),
    "bayer_grbg": (1, cv2.COLOR_BayerGRBG2RGB),
}
ENCODINGS = {
    **{f"{name}{8 * size}": _Encoding(f"u{size}", *color) for name, color in _COLORS.items() for size in (1, 2)},
    **dict.fromkeys(("yuv422", "uyvy"), _Encoding("u1", 2, cv2.COLOR_YUV2RGB_UYVY)),
    **dict.fromkeys(("yuv422_yuy2", "yuyv"), _Encoding("u1", 2, cv2.COLOR_YUV2RGB_YUY2)),
    "nv12": _Encoding("u1", 1, cv2.COLOR_YUV2RGB_NV12),
    "nv21": _Encoding("u1", 1, cv2.COLOR_YUV2RGB_NV21),
    "8uc1": _Encoding("u1", 1),
    "8uc3": _Encoding("u1", 3, cv2.COLOR_BGR2RGB),
    "8uc4": _Encoding("u1", 4, cv2.COLOR_BGRA2RGB),
    "16uc1": _Encoding("u2", 1),
    "16sc1": _Encoding("i2", 1),
    "32fc1": _Encoding("f4", 1),
    "64fc1": _Encoding("f8", 1),
}
"""The encodings of raw images that can be read, in lower case."""
ASSUMED_BGR = ("8uc3", "8uc4")
"""Encodings that do not state the order of their colors; OpenCV's is assumed."""


def pixels_of(message: Any) -> np.ndarray:
    """Return a message's image as (H, W, 3) RGB or (H, W) gray, with the type of values that it has.

    Raises:
        ValueError: the image is damaged or of an unknown encoding; the message is a clause that says which.
    """
    try:
        return _raw_pixels(message) if hasattr(message, "encoding") else _compressed_pixels(message)
    except cv2.error as error:
        raise ValueError("its size does not suit its encoding") from error


def _raw_pixels(message: Any) -> np.ndarray:
    name = message.encoding.lower()
    if name not in ENCODINGS:
        raise ValueError(f"its encoding '{message.encoding}' is none of {', '.join(ENCODINGS)}")
    encoding = ENCODINGS[name]
    dtype = np.dtype(encoding.dtype).newbyteorder(">" if message.is_bigendian else "<")
    rows = message.height * 3 // 2 if name.startswith("nv") else message.height  # the colors follow the brightness
    length = message.width * encoding.channels * dtype.itemsize
    step = message.step or length  # rows may be padded
    if not rows or not 0 < length <= step or message.data.size < rows * step:
        raise ValueError(f"{message.data.size} bytes are no {message.width}x{message.height} image of {name}")
    stored = message.data[: rows * step].reshape(rows, step)[:, :length].copy().view(dtype)
    shape = (rows, message.width) if encoding.channels == 1 else (rows, message.width, encoding.channels)
    values: np.ndarray = stored.astype(encoding.dtype, copy=False).reshape(shape)
    return values if encoding.to_rgb is None else cv2.cvtColor(values, encoding.to_rgb)


def _compressed_pixels(message: Any) -> np.ndarray:
    """Decode an image whose format is "jpeg" or, with its encodings before and after, "rgb8; jpeg compressed bgr8"."""
    flags = cv2.IMREAD_ANYCOLOR | cv2.IMREAD_ANYDEPTH | cv2.IMREAD_IGNORE_ORIENTATION
    image = cv2.imdecode(message.data, flags) if message.data.size else None
    if image is None:
        raise ValueError(f"its data, of the format '{message.format}', are not a whole JPEG, PNG or TIFF")
    original = message.format.partition(";")[0].strip().lower()
    if image.ndim == 2:
        to_rgb = ENCODINGS[original].to_rgb if original.startswith("bayer") and original in ENCODINGS else None
    else:  # OpenCV has encoded the channels as they came, and returns them so
        is_unconverted = message.format.strip().endswith("tiff compressed")  # as ROS 2 writes a TIFF
        is_rgb = original.startswith("rgb") if is_unconverted else "compressed rgb" in message.format
        to_rgb = None if is_rgb else cv2.COLOR_BGR2RGB
    return image if to_rgb is None else cv2.cvtColor(image, to_rgb)
