"""Choose the frames of the user's videos on which an int8 graph is calibrated and compared with its original."""

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import fitted_size, resize_frame
from crossfade.media.video.reader import FrameSource
from crossfade.media.video.sizes import usual_shape

SAMPLED_FRAMES = 32
"""Frames that are taken from the videos, unless that is less than two of each."""
MIN_CONTRAST = 1.0
"""Standard deviation, in levels of 255, that some color channel of a frame must reach for it not to count as blank."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Samples:
    """Frames (H, W, 3) uint8 at the network's input `size`: half for the calibration, and half held out."""

    size: tuple[int, int]
    calibration: list[np.ndarray]
    held_out: list[np.ndarray]


def sample_videos(videos: Sequence[Path], nominal: tuple[int, int], size: tuple[int, int] | None) -> Samples:
    """Take frames from all over some videos, folders of videos or folders of frames, and leave out blank ones.

    Without `size`, the network's `nominal` input size is fitted to the first video.

    Raises:
        UserError: a named video cannot be read, or fewer than two frames show anything.
    """
    from crossfade.datasets.footage.files import open_videos  # so that `predict` loads no data set

    sources, notes = open_videos([str(video) for video in videos])
    size = size or fitted_size(usual_shape(each.size for each in sources.values()), nominal)
    images: list[np.ndarray] = []
    for k, (path, source) in enumerate(spread_evenly([*sources.items()], SAMPLED_FRAMES)):
        sampled = _spread_frames(source, max(2, SAMPLED_FRAMES // len(sources)), size)
        shown = [image for image in sampled if image.std((0, 1)).max() >= MIN_CONTRAST]
        if len(shown) < len(sampled):
            notes.append(f"left out {len(sampled) - len(shown)} of {len(sampled)} frames of {path}, which are blank")
        images += shown[::-1] if k % 2 else shown  # or the calibration would get the earlier frame of every video
        notes += source.unsaid_notes()
    for note in notes:
        _log.warning("%s", note)
    if len(images) < 2:
        raise UserError(
            f"--int8 needs several frames that are not blank, and found {len(images)} in "
            f"{', '.join(map(str, videos[:3]))}: give videos of what the model is going to see"
        )
    return Samples(size, images[::2], images[1::2])


def _spread_frames(video: FrameSource, wanted: int, size: tuple[int, int]) -> list[np.ndarray]:
    """Read the middle frame of each of `wanted` equal parts of a video, whose ends are often dark."""

    def read(count: int) -> list[np.ndarray]:
        return [resize_frame(frame, size) for _, _, frame in video.picked(spread_evenly(range(count), wanted))]

    found = read(video.count or 0)
    is_complete = video.count and len(found) == min(wanted, video.count)  # a file may state no length, or a wrong one
    return found if is_complete else read(sum(1 for _ in video))
