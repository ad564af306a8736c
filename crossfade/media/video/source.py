"""What all recorded videos have in common: frames in order, each with its time."""

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Generic, TypeVar

import numpy as np

from crossfade.core.errors import UserError
from crossfade.media.video.sizes import letterboxed, size_note

DEFAULT_FRAME_RATE = 25.0
"""Frames per second of a file that states neither its rate nor the times of its frames."""

MIN_REWIND_SECONDS = 0.5
"""Seconds by which time stamps go back where another recording begins; those of reordered frames differ by less."""

LONGEST_PAUSE = 3600.0
"""Seconds by which a frame may be later than the one before; more means that the recorder's clock was set."""

KEPT_TIMES = 1000
"""The number of frames whose times are remembered, which is far more than are read ahead."""

Stored = TypeVar("Stored")
"""A frame before it is converted to RGB."""

_log = logging.getLogger(__name__)


class FrameSource(ABC):
    """The frames of one video in order. Each iteration starts at the first frame.

    Attributes:
        rate: frames per second; None if the source does not state it (a folder of images).
        count: how many frames there should be; None if unknown.
        size: (H, W) of every frame; of most frames if the source was opened with `own_sizes`.
        pixel_width: width of a pixel relative to its height when the video is displayed.
        notes: sentences for the user about frames that are missing, left out or converted.
        drift: largest distance, in seconds and over the frames read so far, between a frame's time and the time that a
            constant `rate` would give it.
        are_photos: whether each picture is known to stand alone, however alike they are.
    """

    rate: float | None
    count: int | None
    size: tuple[int, int]
    pixel_width = 1.0
    drift = 0.0
    are_photos = False

    def __init__(self) -> None:
        self.notes: list[str] = []
        self._said: set[str] = set()

    @property
    def is_video(self) -> bool:
        """Whether each picture continues the one before, as far as their times or their content show that."""
        return not self.are_photos

    @property
    def rounding(self) -> float:
        """The seconds by which a frame's time may be too early."""
        return 1e-6

    def unsaid_notes(self) -> list[str]:
        """Return the notes that no earlier call has returned."""
        notes = [note for note in self.notes if note not in self._said]
        self._said.update(notes)
        return notes

    @abstractmethod
    def __iter__(self) -> Iterator[np.ndarray]:
        """Yield each frame, (H, W, 3) uint8 RGB; UserError if one is damaged, or the file ends too early."""

    def unread(self) -> Iterator[tuple[float | None, Callable[[], np.ndarray]]]:
        """Yield the time of each frame, and a function that reads it, to be called before the next one or never."""
        return ((self.seconds(k), frame.view) for k, frame in enumerate(self))

    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """Yield (index, seconds, frame) of the first frame at or after every 1 / `rate` of a second, each frame once.

        Seconds are the file's time stamps, so that a variable frame rate is respected. Frames without these are taken
        to be 1 / `rate` apart. Errors as in iteration.
        """
        return ((k, k / rate, frame) for k, frame in enumerate(self))

    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """Yield (index, seconds, frame) of the wanted indices, counted from 0, in order, as far as they exist.

        Seconds are the file's time stamps; None for a folder of frames. Nothing is read after the last wanted frame.
        A recording is read from its beginning, as seeking in compressed video is not exact. Errors as in iteration.
        """
        wanted = {*wanted}
        frames = enumerate(islice(self.unread(), max([-1, *wanted]) + 1))
        return ((k, seconds, read()) for k, (seconds, read) in frames if k in wanted)

    @abstractmethod
    def name(self, index: int) -> str:
        """Return a unique file name, without suffix, for what is made from frame `index`, counted from 0."""

    def size_of(self, index: int) -> tuple[int, int]:
        """Return the (H, W) of a frame, as far as that is known without reading it."""
        return self.size

    def seconds(self, index: int) -> float | None:
        """Return the time of one of the latest `KEPT_TIMES` frames that were read; None if frames have no times."""
        return None


class Clock:
    """Converts the time stamps of successive frames to times that begin at 0 and increase, as FFmpeg's player does.

    A frame whose time stamp is missing, or no later than the one before, follows that by one frame interval. So does
    one whose time stamp jumps, because another recording was joined or the recorder's clock was set.
    """

    def __init__(self, rate: float | None) -> None:
        self._interval = 1 / (rate or DEFAULT_FRAME_RATE)
        self._last = -self._interval
        self._stamp: float | None = None
        self._offset = 0.0  # what is added to a time stamp

    def seconds(self, stamp: float | None) -> float:
        """Return the time of the next frame, given its time stamp in seconds."""
        following = known = self._last + self._interval
        if stamp is not None:
            if self._stamp is None or not -MIN_REWIND_SECONDS < stamp - self._stamp < LONGEST_PAUSE:
                self._offset = following - stamp
            self._stamp, known = stamp, stamp + self._offset
        self._last = known if known > self._last else following
        return self._last


class TimedFrames(FrameSource, Generic[Stored]):
    """A recording whose frames have time stamps, and are read one after another; arguments as in `open_frames`."""

    _stamp_unit = 0.0  # seconds to which time stamps are rounded

    def __init__(self, path: Path, partly: bool, own_sizes: bool) -> None:
        super().__init__()
        self._path, self._partly, self._own_sizes = path, partly, own_sizes
        self._damage: str | None = None
        self._is_read = self._has_other_size = False
        self._times: dict[int, float] = {}

    @abstractmethod
    def _stamped(self) -> Iterator[tuple[Stored, float | None]]:
        """Yield each frame with its time stamp in seconds."""

    @abstractmethod
    def _to_rgb(self, frame: Stored) -> np.ndarray:
        """Convert a frame to (H, W, 3) uint8 RGB at its own size."""

    @abstractmethod
    def _check_end(self, frames: int, seconds: float) -> None:
        """Report damage unless the recording is meant to end after so many frames, the last one at this time."""

    def _note(self, sentence: str) -> None:
        """Add a note once. `open_frames` shows those that are there at the start; later ones are shown here."""
        if sentence not in self.notes:
            self.notes.append(sentence)
            if self._is_read and not self._partly:
                _log.warning("%s", sentence)
                self._said.add(sentence)

    def _report_damage(self, damage: str) -> None:
        """Raise a UserError, unless the recording is read partly: then the latest damage is the first note."""
        if not self._partly:
            raise UserError(f"{damage}: copy it again, or trim it to the undamaged part")
        self.notes = [damage, *(note for note in self.notes if note != self._damage)]
        self._damage = damage

    def __iter__(self) -> Iterator[np.ndarray]:
        for frame, _ in self._timed():
            yield self._image(frame)

    @property
    def rounding(self) -> float:
        """Time stamps may be rounded to milliseconds, and to the file's own unit unless that is about a frame."""
        return max(1e-3, self._stamp_unit if 3 * self._stamp_unit * (self.rate or DEFAULT_FRAME_RATE) < 1 else 0.0)

    def unread(self) -> Iterator[tuple[float, Callable[[], np.ndarray]]]:
        """See `FrameSource.unread`. All frames are decoded, but not converted."""
        return ((seconds, partial(self._image, frame)) for frame, seconds in self._timed())

    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """See `FrameSource.sampled`."""
        due = 0.0
        for k, (seconds, read) in enumerate(self.unread()):
            if seconds >= due - self.rounding:
                yield k, seconds, read()
                due = (int((seconds + self.rounding) * rate) + 1) / rate

    def name(self, index: int) -> str:
        """Return the frame's number."""
        return f"{index:06d}"

    def seconds(self, index: int) -> float | None:
        """See `FrameSource.seconds`."""
        return self._times[index % KEPT_TIMES]

    def _timed(self) -> Iterator[tuple[Stored, float]]:
        """Yield each frame with its time in seconds, from 0 on."""
        self._is_read = True
        clock = Clock(self.rate)
        done, seconds = 0, 0.0
        for frame, stamp in self._stamped():
            seconds = self._times[done % KEPT_TIMES] = clock.seconds(stamp)
            self.drift = max(self.drift, abs(seconds - done / self.rate) if self.rate else 0.0)
            done += 1
            yield frame, seconds
        self._check_end(done, seconds)

    def _image(self, frame: Stored) -> np.ndarray:
        image = self._to_rgb(frame)
        if image.shape[:2] != self.size and not self._has_other_size:
            self._has_other_size = True
            self._note(size_note(self._path, self.size, (image.shape[0], image.shape[1]), self._own_sizes))
        return image if self._own_sizes else letterboxed(image, self.size)
