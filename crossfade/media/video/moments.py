"""Moments of the user's footage, to which answers refer."""

from typing import NamedTuple

CLIP_RATE = 12.0
"""The frames per second at which `crossfade adapt` reads videos, and so those of its answers."""
TIME_TOLERANCE = 1e-4
"""Timestamps that differ by less than this many seconds count as equal."""


class Moment(NamedTuple):
    """A time in a video file or a folder of frames, which is named by its absolute path."""

    video: str
    seconds: float
