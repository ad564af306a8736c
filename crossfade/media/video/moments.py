"""Read a second of video around chosen moments of the user's footage."""

import math
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.core.spacing import spread_evenly
from crossfade.media.video.reader import FolderFrames, FrameSource, open_frames

CLIP_RATE = 12.0
"""The frames per second at which `crossfade adapt` reads videos, and so those of its answers."""
TIME_TOLERANCE = 1e-4
"""Timestamps that differ by less than this many seconds count as equal."""


class Moment(NamedTuple):
    """A time in a video file or a folder of frames, which is named by its absolute path."""

    video: str
    seconds: float


@dataclass(frozen=True)
class ClipAround:
    """The frames from half a second before a moment to half a second after it, as far as the video has them.

    Attributes:
        moment: with the exact time of its frame.
        index: the position of that frame in the video, counted from 0.
        frames: (H, W, 3) uint8 RGB.
        center: the position of that frame in `frames`.
    """

    moment: Moment
    index: int
    frames: Sequence[np.ndarray]
    center: int


def spread_moments(videos: Sequence[tuple[Path, FrameSource]], count: int, rate: float) -> list[Moment]:
    """Choose at most `count` moments, evenly spaced over videos that are read at `rate` frames a second."""
    moments = []
    for path, source in videos:
        step = min(rate, source.rate or rate)
        seconds = ((source.count or sum(1 for _ in source)) - 1) / (source.rate or rate)
        moments += [Moment(str(path.absolute()), k / step) for k in range(int(seconds * step + TIME_TOLERANCE) + 1)]
    return spread_evenly(moments, count)


def read_clips(moments: Sequence[Moment], rate: float) -> Iterator[ClipAround]:
    """Yield the clip around the first frame at or after each moment, video by video and in the order of time.

    Each video is decoded once, at `rate` frames a second. Moments after its end are left out.

    Raises:
        UserError: a video is gone or cannot be read.
    """
    reach = math.ceil(rate / 2)
    for video in dict.fromkeys(moment.video for moment in moments):
        times = deque(sorted(moment.seconds for moment in moments if moment.video == video))
        window: deque[tuple[int, float, np.ndarray]] = deque(maxlen=2 * reach + 1)
        for sampled in _sample_frames(open_frames(Path(video), partly=True), times, rate, reach):
            window.append(sampled)
            if len(window) > reach and window[-1 - reach][1] >= times[0] - TIME_TOLERANCE:
                yield _take_clip(video, window, times, reach)
                if not times:
                    break
        while times and window and window[-1][1] >= times[0] - TIME_TOLERANCE:
            yield _take_clip(video, window, times, reach)


def _take_clip(
    video: str, window: Sequence[tuple[int, float, np.ndarray]], times: deque[float], reach: int
) -> ClipAround:
    """Cut the clip around `times[0]` out of the decoded frames in `window`.

    All times that fall on the clip's center frame are removed from `times`.
    """
    center = next(k for k, (_, seconds, _) in enumerate(window) if seconds >= times[0] - TIME_TOLERANCE)
    (index, seconds, _), first = window[center], max(0, center - reach)
    while times and times[0] - TIME_TOLERANCE <= seconds:
        times.popleft()
    frames = [frame for _, _, frame in window][first:]
    return ClipAround(Moment(video, round(seconds, 6)), index, frames, center - first)


def _sample_frames(
    source: FrameSource, times: Sequence[float], rate: float, reach: int
) -> Iterator[tuple[int, float, np.ndarray]]:
    """Yield frames at `rate` per second like `FrameSource.sampled`; in a folder, open only those near `times`."""
    if not isinstance(source, FolderFrames):
        return source.sampled(rate)
    wanted = {round(seconds * rate) + offset for seconds in times for offset in range(-reach, reach + 1)}
    return ((index, index / rate, frame) for index, _, frame in source.picked(wanted))
