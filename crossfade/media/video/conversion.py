"""Conversion of decoded frames to what networks take: upright RGB with 8 bits and SDR colors."""

import re
from collections.abc import Callable, Iterable
from typing import final

import av
import numpy as np
from av.sidedata.sidedata import Type as SideDataType
from av.video.frame import VideoFrame

from crossfade.core.errors import UserError
from crossfade.media.value_range import VideoRange
from crossfade.media.video.hdr import TRANSFERS, tone_map
from crossfade.media.video.sizes import Size

_RARE_MATRICES = {
    8: "YCgCo", 10: "BT.2020 with constant luminance", 11: "SMPTE 2085", 12: "chromaticity-derived",
    13: "chromaticity-derived with constant luminance", 14: "ICtCp", 15: "IPT-C2", 16: "YCgCo-Re", 17: "YCgCo-Ro",
}  # fmt: skip
"""The names of YUV matrices that FFmpeg may not convert, by their tags (ITU-T H.273)."""


@final
class RgbConverter:
    """Converts the frames of one video to upright (H, W, 3) uint8 RGB, each at its own size.

    HDR video is tone-mapped. Gray video with more than 8 bits is stretched if it uses only a narrow band of values,
    as thermal cameras do.

    Args:
        name: the name of the video, for messages.
        note: takes sentences for the user about the conversion, the same ones again and again.
        samples: frames from all over the video, which give that band; without them, it follows the video.
    """

    def __init__(self, name: str, note: Callable[[str], None], samples: Iterable[VideoFrame] = ()) -> None:
        self._name, self._note = name, note
        self._range = VideoRange(name, note, (_gray_values(frame) for frame in samples if gray_bits(frame)))

    def __call__(self, frame: VideoFrame) -> np.ndarray:
        """Convert a frame; UserError if FFmpeg does not know its colors."""
        bits = gray_bits(frame)
        if bits and not self._range.fills(bits):
            image = self._range.to_8_bits(_gray_values(frame), bits)[..., None].repeat(3, 2)
        else:
            image = self._colors(frame)
        transposed, rows, columns = orientation(frame)
        return np.ascontiguousarray((image.transpose(1, 0, 2) if transposed else image)[::rows, ::columns])

    def _colors(self, frame: VideoFrame) -> np.ndarray:
        try:
            image = frame.to_ndarray(format="rgb24", threads=1)
        except av.FFmpegError as error:
            matrix = _RARE_MATRICES.get(frame.colorspace, frame.colorspace)
            raise UserError(
                f"the colors of {self._name} cannot be converted to RGB (color matrix {matrix}, pixel format "
                f"{frame.format.name}): encode it again with the matrix of BT.709"
            ) from error
        if frame.color_trc not in TRANSFERS:
            return image
        self._note(f"{self._name} is HDR video ({TRANSFERS[frame.color_trc]}): its frames are tone-mapped to SDR")
        return tone_map(image, TRANSFERS[frame.color_trc])


def gray_bits(frame: VideoFrame) -> int | None:
    """Return the depth of a gray SDR frame with more than 8 bits, and None for any other frame."""
    depth = re.fullmatch(r"gray(1[0-6])[lb]e", frame.format.name)
    return int(depth[1]) if depth and frame.color_trc not in TRANSFERS else None


def _gray_values(frame: VideoFrame) -> np.ndarray:
    return frame.to_ndarray(format=f"gray{gray_bits(frame)}le", threads=1)


def upright_size(frame: VideoFrame) -> Size:
    """Return the size that a frame has once it is converted."""
    return (frame.width, frame.height) if orientation(frame)[0] else (frame.height, frame.width)


def orientation(frame: VideoFrame) -> tuple[bool, int, int]:
    """Return how to turn a frame upright: whether to transpose it, and the steps (1 or -1) of rows and columns."""
    data = frame.side_data.get(SideDataType.DISPLAYMATRIX)
    if data is None:
        return False, 1, 1
    a, b, _, c, d = np.frombuffer(data, np.int32)[:5].tolist()
    transposed = abs(b) > abs(a)
    rows, columns = (b, c) if transposed else (d, a)
    return transposed, -1 if rows < 0 else 1, -1 if columns < 0 else 1
