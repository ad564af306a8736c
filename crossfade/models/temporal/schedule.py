"""Schedules: which frames are stored, which of them are read, and which are key frames.

Training unrolls over a clip the same schedule that inference applies to a video. Frames are counted from the start of
the video, from 0.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Literal, final


class Schedule(ABC):
    """Base class of schedules, which have no state: every result depends on the arguments alone."""

    steady: tuple[int, ...]
    """Offsets (negative, oldest first) of the frames that are read once a video has run long enough."""

    @property
    def past(self) -> int:
        """Number of frames before the current one that a training clip has to hold."""
        return -min(self.steady, default=0)

    @abstractmethod
    def reads(self, t: int, stored: Sequence[int], mismatch: Callable[[int], float]) -> list[int]:
        """Return the indices of the `stored` frames whose slots are used at frame `t`, oldest first.

        `mismatch` tells how poorly the slot of a stored frame fits frame `t`.
        """

    @abstractmethod
    def keeps(self, t: int, stored: Sequence[int], read: Sequence[int]) -> list[int]:
        """Return the frames whose slots are kept after frame `t`, where `read` were used; this may include `t`."""


@final
class SlidingMemory(Schedule):
    """Every frame is encoded once, and those at fixed offsets are read. Without offsets nothing is stored."""

    def __init__(self, offsets: Sequence[int], start: Literal["present", "spread"] = "present") -> None:
        """Set the offsets, negative and oldest first, as in (-9, -6, -3).

        At the beginning of a video, the frames that exist are read ("present"), or ("spread") nothing until there are
        as many frames as offsets (T), then frames ⌈k·t/T⌉, k = 0 … T − 1, until the oldest offset exists (DTERN).
        """
        self.steady = tuple(offsets)
        if list(self.steady) != sorted({o for o in self.steady if o < 0}):
            raise ValueError(f"offsets must be negative and ascending, as in [-9, -6, -3], not {list(offsets)}")
        self.start = start

    def reads(self, t: int, stored: Sequence[int], mismatch: Callable[[int], float]) -> list[int]:
        """Return the indices of the earlier frames that frame `t` uses; all frames within the offsets are stored."""
        if t >= self.past or self.start == "present":
            return [t + offset for offset in self.steady if t + offset >= 0]
        count = len(self.steady)
        return [] if t < count else [math.ceil(k * t / count) for k in range(count)]

    def keeps(self, t: int, stored: Sequence[int], read: Sequence[int]) -> list[int]:
        """Return the indices of the newest `past` frames, whose states are kept after frame `t`."""
        return [k for k in [*stored, t] if k > t - self.past]


@final
class KeyFrames(Schedule):
    """A schedule in which key frames are segmented alone, and every other frame uses the last key frame's state."""

    def __init__(self, interval: int, reach: int = 2, threshold: float | None = None) -> None:
        """Set the rule by which key frames are chosen.

        Args:
            interval: frames from one key frame to the next; 1: every frame is one, and nothing is read.
            reach: frames between the key frame and the current one in a training clip, limited to `interval` - 1, the
                largest distance in a video.
            threshold: a frame whose mismatch exceeds this also becomes a key frame.
        """
        if interval < 1 or reach < 1:
            raise ValueError(f"interval and reach must be at least 1, not {interval} and {reach}")
        self.interval, self.reach, self.threshold = interval, reach, threshold
        self.steady = (-min(reach, interval - 1),) if interval > 1 else ()

    def reads(self, t: int, stored: Sequence[int], mismatch: Callable[[int], float]) -> list[int]:
        """Return the index of the last key frame, whose state frame `t` uses, or nothing if `t` is a key frame."""
        if not stored or t - stored[-1] >= self.interval:
            return []
        if self.threshold is not None and mismatch(stored[-1]) > self.threshold:
            return []
        return [stored[-1]]

    def keeps(self, t: int, stored: Sequence[int], read: Sequence[int]) -> list[int]:
        """Return the index of the last key frame, the only frame whose state is kept after frame `t`."""
        return list(read) or [t]
