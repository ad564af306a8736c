"""Derives increasing frame times from a video's time stamps, even if these are missing or irregular."""

from typing import final

USUAL_RATE = 25.0
"""Frames per second of a file that states neither its rate nor the times of its frames."""

JOINT = 1.0
"""A backward jump of more seconds than this marks the start of another recording, and not reordered frames."""

REORDERED = 8
"""The largest number of frames between a frame and the neighbor whose time stamp it has."""


@final
class Clock:
    """Converts the time stamps of successive frames to times that begin at 0 and increase.

    Some files begin with a later time stamp. Time stamps start again where recordings were joined byte by byte. In some
    containers, frames have none (0), or those of their neighbors. A frame without a time stamp of its own is taken to
    be one frame interval after the one before.
    """

    def __init__(self, rate: float | None) -> None:
        self._interval = 1 / (rate or USUAL_RATE)
        self._last: float | None = None
        self._offset = 0.0  # what is added to a time stamp
        self._joined: float | None = None  # the same, if a second recording began with the last frame
        self._reordered = False  # whether time stamps were seen to belong to neighbors

    def seconds(self, stamp: float) -> float:
        """Return the time of the next frame, given its time stamp in seconds."""
        if self._last is None:
            self._offset, self._last = -stamp, 0.0
            return 0.0
        far_back = self._last - stamp - self._offset > JOINT
        if far_back and self._joined is not None and stamp + self._joined > self._last:
            self._offset, far_back = self._joined, False
        following, known = self._last + self._interval, stamp + self._offset
        self._joined = following - stamp if far_back else None
        self._reordered |= known < self._last and not far_back
        near = abs(known - following) <= REORDERED * self._interval
        self._last = following if known <= self._last or (self._reordered and near) else known
        return self._last
