"""Choose a span of a video, and every so many frames or seconds of it."""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TypeVar

from crossfade.core.errors import UserError

Frame = TypeVar("Frame")


@dataclass(frozen=True)
class Selection:
    """The frames that are wanted; by default, all.

    Attributes:
        start, end: seconds from the beginning of a video. A frame at `end` is not among them.
        every: take every so many frames of that span,
        period: or the first one in each so many seconds.

    Raises:
        UserError: no frame could be chosen.
    """

    start: float = 0.0
    end: float = math.inf
    every: int = 1
    period: float = 0.0

    def __post_init__(self) -> None:
        if not 0 <= self.start < self.end:
            raise UserError(f"the span from {self.start:g} s to {self.end:g} s is empty: let it end after its start")
        if self.every < 1 or self.period < 0 or (self.period and self.every > 1):
            raise UserError("frames are taken every so many frames or every so many seconds: give one of both, above 0")

    @property
    def needs_times(self) -> bool:
        """Whether it cannot be applied by the numbers of the frames alone."""
        return self != Selection(every=self.every)

    def rate_of(self, rate: float) -> float:
        """Return the frames per second that are left of a video's."""
        return min(rate / self.every, 1 / self.period if self.period else math.inf)

    def count_of(self, count: int, rate: float | None) -> int:
        """Estimate how many frames are left of a video's."""
        if rate is None:
            return math.ceil(count / self.every)
        return max(0, math.ceil((min(self.end, count / rate) - self.start) * self.rate_of(rate) - 1e-6))

    def among(
        self, frames: Iterable[tuple[float | None, Frame]], rounding: float
    ) -> Iterator[tuple[int, float | None, Frame]]:
        """Yield (index, seconds, frame) of the chosen ones; nothing is read after the end.

        Times may be too early by `rounding` seconds. Frames without a time are chosen by `every` alone.
        """
        due, inside = self.start, 0
        for index, (seconds, frame) in enumerate(frames):
            if seconds is not None:
                if (time := seconds + rounding) >= self.end:
                    return
                if time < due:
                    continue
                if self.period:
                    due = self.start + ((time - self.start) // self.period + 1) * self.period
            if inside % self.every == 0:
                yield index, seconds, frame
            inside += 1


ALL_FRAMES = Selection()
