"""The first pass over a video: finds where shots begin and where something moves, and plans the clips."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

import cv2
import numpy as np

from crossfade.core.spacing import spread_evenly
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.labels import MIN_CLIP_FRAMES
from crossfade.media.video.reader import FrameSource

THUMBNAIL = (64, 36)
"""Width and height at which frames are compared, pixels."""

MIN_CUT_CHANGE = 15.0
"""Smallest mean change of a thumbnail, in gray levels, that counts as a cut."""

CUT_FACTOR = 2.5
"""A cut also changes a frame this many times as much as is usual around it. A false one loses a clip; a missed one
leads to optical flow between unrelated images."""
MIN_MOTION = 1.0
"""The `Survey.motion` below which a part of a video is left out as static, such as a parked car's."""
STILL_CLIPS = 3
"""The clips of a shot in which nothing moves; it is a scene to learn from, but more of it would add little."""

LOCAL_CHANGE_DIVISOR = 5.0
"""Divisor of the largest local change before it counts as motion; noise and compression change every pixel a little."""


@dataclass(frozen=True)
class Survey:
    """The frame differences of one video, from which cuts and static parts are detected.

    Attributes:
        indices: (n,) positions of the sampled frames in the video, counted from 0; `times`: (n,) their seconds.
        change: (n,) mean absolute difference of each thumbnail from the one before, gray levels; the first frame has
            the value of the second.
        motion: (n,) the maximum of `change` and the largest local change divided by `LOCAL_CHANGE_DIVISOR`. With a
            fixed camera, a distant car may be all that moves, which the mean over the frame does not show.
        new_scene: for a folder, (n,) bool: the pictures that are known not to continue the one before.
    """

    indices: np.ndarray
    times: np.ndarray
    change: np.ndarray
    motion: np.ndarray
    new_scene: np.ndarray | None = None

    @property
    def are_photos(self) -> bool:
        """Whether no picture continues the one before."""
        return self.new_scene is not None and bool(self.new_scene[1:].all())


@dataclass(frozen=True)
class Stretch:
    """A candidate clip: `count` consecutive sampled frames, starting at `first`, of the video with index `video`."""

    video: int
    first: int
    count: int


def survey_video(source: FrameSource, rate: float, progress: Callable[[float], None] = lambda _: None) -> Survey:
    """Sample a video at `rate` frames per second, and record each frame's time and difference from the previous one.

    `progress` is called with the seconds of video that were read since the last call.
    """
    indices: list[int] = []
    times: list[float] = []
    change: list[float] = []
    spots: list[float] = []
    before: np.ndarray | None = None
    for index, seconds, frame in source.sampled(rate):
        small = cv2.resize(cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY), THUMBNAIL, interpolation=cv2.INTER_AREA)
        now = small.astype(np.float32)
        difference = np.zeros_like(now) if before is None else now - before
        change.append(float(np.abs(difference).mean()))
        spots.append(float(np.abs(cv2.blur(difference, (3, 3))).max()))
        progress(seconds - times[-1] if times else 0.0)
        indices.append(index)
        times.append(seconds)
        before = now
    if len(change) > 1:
        change[0], spots[0] = change[1], spots[1]  # the first frame has nothing to be compared with
    motion = np.maximum(change, np.array(spots) / LOCAL_CHANGE_DIVISOR)
    new_scene = None
    if source.rate is None:
        are_few = len(indices) < 2 * MIN_CLIP_FRAMES  # for a clip to train on, and one to hold out
        are_photos = are_few or not source.is_video
        new_scene = np.array([k > 0 and (are_photos or source.size_of(k) != source.size_of(k - 1)) for k in indices])
    return Survey(np.array(indices), np.array(times), np.array(change), motion, new_scene)


def find_stretches(video: int, survey: Survey, config: FootageConfig, whole: bool = False) -> list[Stretch]:
    """Divide a video into clips of `clip_frames` frames without a cut: those with motion, or a few of a still shot.

    A photo is a clip of one frame. So is each picture of a folder's shortest shots, which are often its rarest scenes.
    If the video is kept `whole`, the last clip of each shot takes the remainder, however short the shot is.
    """
    # With the median, one repeated frame does not end a clip.
    moving = _running_median(survey.motion, round(config.rate) | 1) >= MIN_MOTION
    length, found = config.clip_frames, []

    def clips_of(frames: np.ndarray) -> list[int]:
        return list(frames[::length][: len(frames) // length].tolist())

    for shot in filter(len, np.split(np.arange(len(moving)), np.flatnonzero(shot_starts(survey, config)))):
        if survey.new_scene is not None and len(shot) < min(length, 2 * MIN_CLIP_FRAMES):
            found += [Stretch(video, k, 1) for k in shot.tolist()]
            continue
        if whole:
            starts = [*(clips_of(shot) or shot[:1].tolist()), int(shot[-1]) + 1]
            found += [Stretch(video, start, end - start) for start, end in pairwise(starts)]
            continue
        parts = np.split(shot, 1 + np.flatnonzero(np.diff(moving[shot])))
        with_motion = [start for part in parts if moving[part].all() for start in clips_of(part)]
        found += [Stretch(video, start, length) for start in with_motion or spread_evenly(clips_of(shot), STILL_CLIPS)]
    return found


def join_stretches(
    clips: Sequence[tuple[Stretch, str]], surveys: Sequence[Survey], config: FootageConfig
) -> list[tuple[Stretch, str]]:
    """Join the clips, given with their splits, that are trained on and continue each other, up to `joined_frames`."""
    joined, cuts = [*clips[:1]], [shot_starts(survey, config) for survey in surveys]
    for clip, split in clips[1:]:
        last, its_split = joined[-1]
        follows = (clip.video, clip.first) == (last.video, last.first + last.count) and not cuts[clip.video][clip.first]
        fits = min(last.count, clip.count) > 1 and last.count + clip.count <= config.joined_frames
        if follows and fits and split == its_split == "train":
            joined[-1] = replace(last, count=last.count + clip.count), split
        else:
            joined.append((clip, split))
    return joined


def shot_starts(survey: Survey, config: FootageConfig) -> np.ndarray:
    """Return an (n,) bool mask of the frames that begin a shot: after a sudden change, or a gap of over two frames."""
    around = _running_median(survey.change, 2 * round(config.rate) | 1)
    sudden = survey.change > np.maximum(MIN_CUT_CHANGE, CUT_FACTOR * around)
    steps = np.diff(survey.times, prepend=survey.times[:1])
    usual = max(1.0 / config.rate, float(np.median(steps[1:])) if len(steps) > 1 else 0.0)
    gap = steps > 2.0 * usual + 1e-6
    return np.asarray(sudden | gap | (survey.new_scene is not None and survey.new_scene))


def _running_median(values: np.ndarray, width: int) -> np.ndarray:
    """Compute the running median of (n,) values over an odd `width`, repeating the values at both ends."""
    half = width // 2
    padded = np.pad(values, half, mode="edge")
    windows = np.lib.stride_tricks.sliding_window_view(padded, 2 * half + 1)
    return np.asarray(np.median(windows, axis=1))
