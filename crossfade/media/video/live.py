"""Reading of live video: a camera, a network stream or standard input.

A thread decodes every frame as it arrives and keeps only the newest one, so a slow consumer skips frames and does not
fall behind.
"""

import logging
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Self, final

import av
import numpy as np
from av.container import InputContainer
from av.format import Flags
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.core.errors import UserError
from crossfade.media.video.addresses import PIPE
from crossfade.media.video.connection import Connector, NotOpenedError
from crossfade.media.video.conversion import RgbConverter, upright_size
from crossfade.media.video.decoding import Decoder, choose_track, has_flag, is_mp4, seconds_before, stated_rate
from crossfade.media.video.sizes import size_note
from crossfade.media.video.source import DEFAULT_FRAME_RATE, Clock

DEFAULT_RECONNECT_SECONDS = 30.0
"""Default time for which reconnecting to an interrupted stream is tried."""
RETRY_INTERVAL = 0.5
"""Seconds between two attempts to open a stream."""
OPEN_TIMEOUT, READ_TIMEOUT = 15.0, 5.0
"""Seconds without an answer, and without data, after which a stream counts as broken."""
FRAGMENT_PATIENCE = 0.75
"""Share of its duration for which a frame of a fragmented mp4 waits to be taken; below 1, so that a backlog shrinks."""

_PLAYLISTS = ("hls", "dash")  # their size is that of the list, which live video has too

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Position:
    """The place of a frame in live video.

    Attributes:
        index: the frame's number among all frames that were received, from 0.
        seconds: its time in the video, which goes on while the stream is broken.
        received: `time.monotonic()` when it was decoded.
        dropped: how many frames were dropped since the previous one that was yielded; 0 for the first.
    """

    index: int
    seconds: float
    received: float
    dropped: int


@final
class LiveVideo:
    """A camera, a stream or standard input; a context manager that waits for the first frame. Iterate over it once.

    Args:
        source: as in `Connector`.
        drop_frames: whether to drop the frames that the consumer has no time for. None: yes, unless the source is a
            recording, such as an mp4 on a web server.
        reconnect: seconds during which an interrupted stream or camera is reconnected; may be infinite.

    Attributes:
        title: the source without passwords, for messages.
        size: (H, W) of the first frame; later ones may have another.
        rate: frames per second as the source states them, or None.
        recorded: whether the source has a known length, in bytes or in seconds.
        reconnections: how often the source was opened again.

    Raises:
        UserError: the source cannot be opened or delivers no video; at the end, a recording was incomplete.
    """

    size: tuple[int, int]
    rate: float | None

    def __init__(
        self, source: str, drop_frames: bool | None = None, reconnect: float = DEFAULT_RECONNECT_SECONDS
    ) -> None:
        if not reconnect >= 0:
            raise UserError(f"reconnect is {reconnect}: give a number of seconds, 0 or more")
        self._connector = Connector(source, (OPEN_TIMEOUT, READ_TIMEOUT))
        self.title = self._connector.title
        self._drop_frames, self._reconnect = drop_frames, 0.0 if source == PIPE else reconnect
        self.recorded, self.reconnections = self._connector.is_file, 0
        self._notes: set[str] = set()
        self._to_rgb = RgbConverter(self.title, self._note)
        self._changed = threading.Condition()
        self._newest: tuple[VideoFrame, int, float, float] | None = None  # with index, seconds and time received
        self._received, self._seconds, self._first_received, self._last_received = 0, 0.0, 0.0, 0.0
        self._ended = self._stopped = False
        self._error: Exception | None = None
        # A daemon, because a read from a silent pipe cannot be interrupted.
        self._thread = threading.Thread(target=self._run, name="live video", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        try:
            with self._changed:
                self._changed.wait_for(lambda: self._received or self._ended)
            if not self._received and self._error is not None:
                raise self._error
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        self.stop()
        self._thread.join(1.0)  # frees a camera for the next user

    def stop(self) -> None:
        """End the iteration; may be called from any thread and from a signal handler."""
        with self._changed:
            self._stopped = True
            self._changed.notify_all()

    @property
    def drops(self) -> bool:
        """Whether frames are dropped."""
        return not self.recorded if self._drop_frames is None else self._drop_frames

    @property
    def too_fast(self) -> bool:
        """Whether the video has arrived more than twice as fast as it plays, as a piped recording does."""
        return self._seconds > 2 * (self._last_received - self._first_received) + 0.5

    @staticmethod
    def name(index: int) -> str:
        """Return a frame's index padded to ten digits, as the stem of output file names that sort in order."""
        return f"{index:010d}"

    def __iter__(self) -> Iterator[tuple[np.ndarray, Position]]:
        """Yield the newest frame, (H, W, 3) uint8 RGB, whenever there is one, until the source ends or `stop`."""
        previous: int | None = None
        has_other_size = False
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._newest or self._ended or self._stopped)
                newest, self._newest = self._newest, None
                self._changed.notify_all()
            if newest is None or self._stopped:
                break
            frame, index, seconds, received = newest
            dropped = 0 if previous is None else index - previous - 1
            if upright_size(frame) != self.size and not has_other_size:
                has_other_size = True
                self._note(size_note(self.title, self.size, upright_size(frame), own_sizes=True))
            yield self._to_rgb(frame), Position(index, seconds, received, dropped)
            previous = index
        if self._error is not None:
            raise self._error

    def _note(self, sentence: str) -> None:
        if sentence not in self._notes:
            self._notes.add(sentence)
            _log.warning("%s", sentence)

    def _run(self) -> None:
        """Read the source in the thread, and hand an error over to the consumer."""
        try:
            self._read_and_reconnect()
        except Exception as error:
            self._error = error
        with self._changed:
            self._ended = True
            self._changed.notify_all()

    def _read_and_reconnect(self) -> None:
        """Read until the source ends, and then open it again for as long as `reconnect` allows."""
        reason, is_download = self._read_connection()
        if not self._received:
            raise self._connector.error(reason, is_download)
        while self._reconnect and not self.recorded and not self._stopped:
            _log.warning("%s was interrupted; trying to reconnect for %g s", self.title, self._reconnect)
            received, deadline = self._received, time.monotonic() + self._reconnect
            while self._received == received:
                with self._changed:
                    if self._changed.wait_for(lambda: self._stopped, RETRY_INTERVAL):
                        return
                reason, _ = self._read_connection()
                if self._received == received and time.monotonic() > deadline:
                    _log.warning("%s could not be reconnected (%s), so the video ends here", self.title, reason)
                    return

    def _read_connection(self) -> tuple[str, bool]:
        """Open the source and read it to its end.

        Returns the explanation to show if it delivered no frame, and whether it is a file on a server.
        """
        try:
            container = self._connector.open()
        except NotOpenedError as error:
            return str(error), False
        with container:
            if not container.streams.video:
                return "it holds no video", False
            is_download = _has_size(container)
            self._read_frames(container)
        return "no frame could be decoded", is_download

    def _read_frames(self, container: InputContainer) -> None:
        """Decode the frames of one connection, and hand each one to the thread that iterates over the video."""
        track, notes = choose_track(container, self.title, self._connector.track)
        stream = container.streams.video[track]
        stream.codec_context.thread_type = "SLICE"  # threads for whole frames would each hold one back
        decoder = Decoder(container, stream)
        frames = iter(decoder)
        first = next(frames, None)
        if decoder.is_bag:
            raise self._connector.bag_error()
        if first is None:
            return
        opened = time.monotonic()
        if self._received:
            self.reconnections += 1
            _log.warning("%s was reconnected after %.1f s", self.title, opened - self._last_received)
        else:
            self._first_received = self._last_received = opened
            self._describe(container, stream, first)
            for note in (*notes, *decoder.notes(self.title)):
                self._note(note)
        offset, clock = self._seconds + opened - self._last_received, Clock(self.rate)
        untimed = container.format.name == "mpjpeg" or has_flag(container, Flags.no_timestamps)
        segmented = container.format.name == "hls"
        # An mp4 of unknown size may go on in fragments, after the frames that its index lists.
        listed = stream.frames if is_mp4(container) and not _has_size(container) else None
        for k, frame in enumerate(chain([first], frames)):
            seconds = time.monotonic() - opened if untimed and self.drops else clock.seconds(frame.time)
            fragmented = listed is not None and k >= listed
            with self._changed:
                self.recorded = self.recorded and not fragmented
                if not self.drops:
                    self._changed.wait_for(lambda: self._newest is None or self._stopped)
                elif segmented:  # seconds of video arrive at once, and all but the last frame would be dropped
                    self._changed.wait_for(lambda: self._stopped, opened + seconds - time.monotonic())
                elif fragmented:  # so may those of a fragment
                    due = self._last_received + FRAGMENT_PATIENCE * min(offset + seconds - self._seconds, 1.0)
                    self._changed.wait_for(lambda: self._newest is None or self._stopped, due - time.monotonic())
                if self._stopped:
                    return
                self._seconds, self._last_received = offset + seconds, time.monotonic()
                self._newest = frame, self._received, self._seconds, self._last_received
                self._received += 1
                self._changed.notify_all()
        if self.recorded:
            self._check_length(container, stream, first, frame, decoder.broken)

    def _check_length(
        self, container: InputContainer, stream: VideoStream, first: VideoFrame, last: VideoFrame, broken: bool
    ) -> None:
        """Raise a UserError if a recording broke off or ended before its duration; only warn if that is the audio's."""
        incomplete = "so the results are incomplete: copy it to a file, and give that"
        if first.time is not None and last.time is not None:
            unit = float(stream.time_base or 0)
            seconds = seconds_before(container, first) + last.time - first.time + last.duration * unit
            own = (stream.duration or 0) * unit
            stated = own or (container.duration or 0) / av.time_base
            if stated - seconds > (max(0.1, 3 / (self.rate or DEFAULT_FRAME_RATE)) if own else 1.0):
                ended = f"{self.title} ended after {seconds:.1f} of its {stated:.1f} s"
                if own or broken:
                    raise UserError(f"{ended}, {incomplete}")
                _log.warning("%s: the results are incomplete, unless the rest is audio only", ended)
        if broken and _has_size(container) and self._received != stream.frames:
            raise UserError(f"{self.title} broke off after {self._seconds:.1f} s, {incomplete}")

    def _describe(self, container: InputContainer, stream: VideoStream, first: VideoFrame) -> None:
        """Set the frame size, the frame rate and `recorded` from the container and its first frame."""
        self.size, self.rate = upright_size(first), stated_rate(container, stream, live=True)
        self.recorded = self.recorded or _has_size(container) or bool(container.duration)
        if self.rate is None and not self.drops:  # otherwise frames have the times at which they arrive
            self._note(f"{self.title} states no frame rate: {DEFAULT_FRAME_RATE:g} frames per second are assumed")
        is_secure = self.title.startswith("https:")
        if is_secure and container.format.name in _PLAYLISTS and not self._connector.verifies_playlists:
            self._note(f"certificates are not verified for the parts of {self.title}, unless its name ends in .m3u8")


def _has_size(container: InputContainer) -> bool:
    """Tell whether a source states its number of bytes, as a web server does for a file.

    Some cameras state a huge number for their endless series of JPEGs.
    """
    return bool(container.size) and container.format.name not in (*_PLAYLISTS, "mpjpeg")
