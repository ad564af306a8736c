"""Extraction of numbered frames from a video, and the check that published stills belong to those frames.

A published still has a number, such as "frame 390 of this sequence". In the decoded file, the frame's index differs
from that number by a shift that no file states. The shift is known from publications, and it is checked: a still must
be more similar to its own frame than to the frames around it.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import jpeg_bytes, write_zip
from crossfade.media.video.reader import FrameSource

SEARCH_RADIUS = 3
"""Number of frames before and after the expected one that a still is compared with."""

COMPARED_SIZE = (120, 90)
"""Width and height at which stills and frames are compared, pixels."""

LARGEST_DIFFERENCE = 12.0
"""Mean absolute difference, in gray levels, above which a frame and a still do not show the same scene."""


def extract_frames(
    source: FrameSource,
    wanted: Collection[int],
    path: Path,
    transform: Callable[[np.ndarray], np.ndarray] = lambda image: image,
) -> set[int]:
    """Write the wanted frames of a video into a zip file as "000123.jpg", in one pass and with one frame in memory.

    Indices count from 0; those that the video has are returned. Each frame, (H, W, 3) uint8 RGB, is transformed first.
    """
    written = set()

    def members() -> Iterator[tuple[str, bytes]]:
        for k, _, frame in source.picked(wanted):
            yield f"{k:06d}.jpg", jpeg_bytes(transform(frame))
            written.add(k)

    write_zip(path, members())
    return written


def check_shift(
    video: Path, source: FrameSource, stills: Mapping[int, np.ndarray], remedy: Callable[[int], str]
) -> None:
    """Check that a data set's published still images match the video frames with which they are paired.

    A UserError is raised if the stills are, on average, more similar to nearby frames than to those frames.

    Args:
        video: the video file, for the error; `source`: its frames.
        stills: {index of the frame it belongs to: (H, W, 3) uint8 RGB}; a few are enough.
        remedy: a function that takes the offset to be added to the indices, and returns advice for the error message.
    """
    thumbnails = {k: thumbnail(still) for k, still in stills.items()}
    shifts = range(-SEARCH_RADIUS, SEARCH_RADIUS + 1)
    wanted = {k + s for k in thumbnails for s in shifts if k + s >= 0}
    frames = {k: thumbnail(frame) for k, _, frame in source.picked(wanted)}
    difference = {
        s: float(np.mean([np.abs(frames[k + s] - still).mean() for k, still in thumbnails.items() if k + s in frames]))
        for s in shifts
        if any(k + s in frames for k in thumbnails)
    }
    if not difference:
        raise UserError(f"{video} ends before the first of its stills (frame {min(stills)}): is it the right video?")
    best = min(difference, key=lambda s: (difference[s], abs(s)))
    if difference[best] > LARGEST_DIFFERENCE:
        raise UserError(
            f"{video}: no frame near frame {min(stills)} looks like the still of that frame (the nearest differs by "
            f"{difference[best]:.0f} gray levels): is it the right video, and complete?"
        )
    if best != 0 and difference.get(0, np.inf) > 1.2 * difference[best]:
        raise UserError(
            f"{video}: its stills best match the frames at an offset of {best:+d} from the expected ones: "
            f"{remedy(best)}"
        )


def thumbnail(image: np.ndarray) -> np.ndarray:
    """Shrink an (H, W, 3) uint8 image to `COMPARED_SIZE`, float32 gray levels, to compare it with others."""
    small = cv2.resize(cv2.cvtColor(image, cv2.COLOR_RGB2GRAY), COMPARED_SIZE, interpolation=cv2.INTER_AREA)
    return small.astype(np.float32)
