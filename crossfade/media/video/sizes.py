"""The sizes of frames, of which a video can have several: an adaptive stream, a phone that is turned, some photos."""

from collections import Counter
from collections.abc import Iterable

import cv2
import numpy as np
from av.video.frame import VideoFrame
from av.video.reformatter import VideoReformatter

Size = tuple[int, int]
"""Height and width in pixels."""

MAX_IGNORED_STRETCH = 1.03
"""Aspect ratios that differ by this factor count as the same, because encoders round sizes."""
MIN_FAST_PIXELS, MAX_FAST_FACTOR = 200_000, 16
"""The limits of `shrunk`: smaller frames save no time, and FFmpeg's filters have a limited width."""


def usual_size(sizes: Iterable[Size]) -> Size:
    """Return the most frequent size, and the largest of equally frequent ones."""
    counts = Counter(sizes)
    return max(counts, key=lambda size: (counts[size], size[0] * size[1]))


def usual_shape(sizes: Iterable[Size]) -> Size:
    """Return the first size that is upright if most are, and otherwise the first that is not."""
    upright: dict[bool, list[Size]] = {}
    for size in sizes:
        upright.setdefault(size[0] > size[1], []).append(size)
    return max(upright.values(), key=len)[0]


def shrunk(image: np.ndarray, size: Size) -> np.ndarray:
    """Shrink an (H, W, 3) uint8 image to `size` by area averaging if FFmpeg is faster at it, and else return it.

    It is five times as fast as OpenCV for factors that are no whole numbers, and differs by one level at most.
    """
    factors = [side / wanted for side, wanted in zip(image.shape[:2], size, strict=True)]
    fits = image[..., 0].size >= MIN_FAST_PIXELS and all(1 < factor < MAX_FAST_FACTOR for factor in factors)
    if not fits or all(factor.is_integer() for factor in factors):
        return image
    scaler = VideoReformatter()  # on colors, it would go through YUV
    planes = (VideoFrame.from_numpy_buffer(np.asarray(plane, np.uint8), format="gray") for plane in cv2.split(image))
    smaller = [scaler.reformat(plane, size[1], size[0], interpolation="AREA", threads=1) for plane in planes]
    return cv2.merge([plane.to_ndarray() for plane in smaller])


def letterboxed(image: np.ndarray, size: Size) -> np.ndarray:
    """Resize an (H, W, 3) uint8 image to `size`; one of another shape keeps it, between black bars."""
    if image.shape[:2] == size:
        return image
    low, high = sorted(wanted / side for wanted, side in zip(size, image.shape[:2], strict=True))
    inner = size if high / low <= MAX_IGNORED_STRETCH else [max(1, round(side * low)) for side in image.shape[:2]]
    top, left = (size[0] - inner[0]) // 2, (size[1] - inner[1]) // 2
    result = np.zeros((*size, 3), np.uint8)
    method = cv2.INTER_AREA if low < 1 else cv2.INTER_LINEAR
    result[top : top + inner[0], left : left + inner[1]] = cv2.resize(image, inner[::-1], interpolation=method)
    return result


def size_note(name: object, size: Size, other: Size, own_sizes: bool) -> str:
    """Say that a video of frames of `size` also has `other` ones, and whether these are read at their own size."""
    usual = f"{size[1]}x{size[0]}"
    effect = (
        f"each is segmented at its own size, and an overlay fits them into {usual}"
        if own_sizes
        else f"all are fitted into {usual}"
    )
    return f"the size of the frames of {name} changes between {usual} and {other[1]}x{other[0]}: {effect}"
