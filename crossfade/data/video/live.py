"""Reading of live video: a camera, a network stream or standard input.

A thread decodes every frame as it arrives and keeps only the newest one, so a slow consumer skips frames and does not
fall behind.
"""

import logging
import os
import stat
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import Any, Self, cast, final

import av
import numpy as np
from av.container import InputContainer
from av.format import Flags
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.data.video.addresses import PIPE, is_address, is_camera, scheme, shown
from crossfade.data.video.decoding import RgbConverter, decode
from crossfade.data.video.reader import DEFAULT_FRAME_RATE, Clock
from crossfade.errors import UserError, unknown_name

SCHEMES = ("rtsp", "rtsps", "rtmp", "rtmps", "http", "https", "tcp", "udp")
"""The protocols of the streams that can be read."""
DEFAULT_RECONNECT_SECONDS = 30.0
"""Default time for which reconnecting to an interrupted stream is tried."""
RETRY_INTERVAL = 0.5
"""Seconds between two attempts to open a stream."""
OPEN_TIMEOUT, READ_TIMEOUT = 15.0, 5.0
"""Seconds without an answer, and without data, after which a stream counts as broken."""

_NETWORK_OPTIONS = {
    "protocol_whitelist": ",".join((*SCHEMES, "rtp", "tls", "crypto", "httpproxy")),  # a playlist may not name files
    "rtsp_flags": "prefer_tcp",  # UDP loses packets while the machine is busy
    "overrun_nonfatal": "1",
}
_PROBE_OPTIONS = {"analyzeduration": "500000"}  # microseconds; FFmpeg's default delays the start by 5 s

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
        source: an address, a camera's number or device file, or "-".
        drop_frames: whether to drop the frames that the consumer has no time for. None: yes, unless the source is a
            recording, such as an mp4 on a web server.
        reconnect: seconds during which an interrupted stream or camera is reconnected; may be infinite.

    Attributes:
        title: the source without passwords, for messages.
        size: (H, W) of the first frame; later frames are resized to it.
        rate: frames per second as the source states them, or None.
        recorded: whether the source has a known length.
        drops: whether frames are dropped.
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
        self.title = "standard input" if source == PIPE else f"camera {source}" if is_camera(source) else shown(source)
        self._arguments = _open_arguments(source)
        self._drop_frames, self._reconnect = drop_frames, 0.0 if source == PIPE else reconnect
        self.recorded, self.drops, self.reconnections = source == PIPE and _is_file(sys.stdin.fileno()), True, 0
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
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._newest or self._ended or self._stopped)
                newest, self._newest = self._newest, None
                self._changed.notify_all()
            if newest is None or self._stopped:
                break
            frame, index, seconds, received = newest
            dropped = 0 if previous is None else index - previous - 1
            yield self._to_rgb(frame), Position(index, seconds, received, dropped)
            previous = index
        if self._error is not None:
            raise self._error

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
        reason = self._read_connection()
        if not self._received:
            raise UserError(f"{self.title} cannot be read ({reason}): {self._advice()}")
        while self._reconnect and not self.recorded and not self._stopped:
            _log.warning("%s was interrupted; trying to reconnect for %g s", self.title, self._reconnect)
            received, deadline = self._received, time.monotonic() + self._reconnect
            while self._received == received:
                with self._changed:
                    if self._changed.wait_for(lambda: self._stopped, RETRY_INTERVAL):
                        return
                reason = self._read_connection()
                if self._received == received and time.monotonic() > deadline:
                    _log.warning("%s could not be reconnected (%s), so the video ends here", self.title, reason)
                    return

    def _advice(self) -> str:
        """Say what to check when the source cannot be opened."""
        if self.title == "standard input":
            return "send a format that can be streamed, as with `ffmpeg … -f mpegts -`"
        if "format" in self._arguments:
            return "check that it is connected, that you have permission to use it, and that no other program uses it"
        return "check the address and the password, and that the stream is running"

    def _read_connection(self) -> str:
        """Open the source and read it to its end; return the explanation to show if it delivered no frame."""
        try:
            container = av.open(**self._arguments)
        except av.FFmpegError as error:  # not re-raised, because it contains the address with its password
            return "no answer in time" if isinstance(error, av.ExitError) else str(error.strerror)
        with container:
            if not container.streams.video:
                return "it holds no video"
            self._read_frames(container)
        return "no frame could be decoded"

    def _read_frames(self, container: InputContainer) -> None:
        """Decode the frames of one connection, and hand each one to the thread that iterates over the video."""
        stream = max(container.streams.video, key=lambda stream: stream.width * stream.height)
        stream.thread_type = "SLICE"  # threads for whole frames would each hold one back
        frames = decode(container, stream)
        first = next(frames, None)
        if first is None:
            return
        opened = time.monotonic()
        if self._received:
            self.reconnections += 1
            _log.warning("%s was reconnected after %.1f s", self.title, opened - self._last_received)
        else:
            self._first_received = self._last_received = opened
            self._describe(container, first, float(stream.guessed_rate or stream.average_rate or 0))
        offset, clock = self._seconds + opened - self._last_received, Clock(self.rate)
        untimed = container.format.name == "mpjpeg" or container.format.flags & cast(int, Flags.no_timestamps.value)
        segmented = container.format.name == "hls"
        for frame in chain([first], frames):
            seconds = time.monotonic() - opened if untimed and self.drops else clock.seconds(frame.time)
            with self._changed:
                if not self.drops:
                    self._changed.wait_for(lambda: self._newest is None or self._stopped)
                elif segmented:  # seconds of video arrive at once, and all but the last frame would be dropped
                    self._changed.wait_for(lambda: self._stopped, opened + seconds - time.monotonic())
                if self._stopped:
                    return
                self._seconds, self._last_received = offset + seconds, time.monotonic()
                self._newest = frame, self._received, self._seconds, self._last_received
                self._received += 1
                self._changed.notify_all()
        if self.recorded and frame.time is not None and first.time is not None:
            self._check_length(
                container, stream, frame.time - first.time + float(frame.duration * (stream.time_base or 0))
            )

    def _check_length(self, container: InputContainer, stream: VideoStream, seconds: float) -> None:
        """Raise a UserError if a recording ended before its stated duration; only warn if that may be the audio's."""
        own = float((stream.duration or 0) * (stream.time_base or 0))
        stated = own or (container.duration or 0) / av.time_base
        if stated - seconds > (max(0.1, 3 / (self.rate or DEFAULT_FRAME_RATE)) if own else 1.0):
            ended = f"{self.title} ended after {seconds:.1f} of its {stated:.1f} s"
            if own:
                raise UserError(f"{ended}, so the results are incomplete: copy it to a file, and give that")
            _log.warning("%s: the results are incomplete, unless the rest is audio only", ended)

    def _describe(self, container: InputContainer, first: VideoFrame, rate: float) -> None:
        """Set the frame size, the frame rate, `recorded` and `drops` from the container and its first frame."""
        self._to_rgb = RgbConverter(first, self.title)
        self.size = self._to_rgb.size
        self.rate = rate if 0 < rate <= 1000 else None
        self.recorded = self.recorded or bool(container.duration)
        self.drops = not self.recorded if self._drop_frames is None else self._drop_frames
        for note in self._to_rgb.notes:
            _log.warning("%s", note)


def _open_arguments(source: str) -> dict[str, Any]:
    """Return the arguments with which `av.open` opens a source."""
    timeout = (OPEN_TIMEOUT, READ_TIMEOUT)
    if source == PIPE:
        if sys.stdin is None or sys.stdin.isatty():
            raise UserError("'-' reads a video from standard input, and nothing is piped into it: give a video file")
        options = {"fd": str(sys.stdin.fileno()), "protocol_whitelist": "fd"}
        return {"file": "fd:", "container_options": _PROBE_OPTIONS | options}
    if is_address(source):
        if scheme(source) not in SCHEMES:
            raise unknown_name("protocol", scheme(source), SCHEMES)
        return {"file": source, "container_options": _PROBE_OPTIONS | _NETWORK_OPTIONS, "timeout": timeout}
    if sys.platform == "darwin":  # AVFoundation's default rate, 29.97, is one that few cameras have
        return {"file": source, "format": "avfoundation", "container_options": {"framerate": "30"}, "timeout": timeout}
    return {"file": f"/dev/video{source}" if source.isdigit() else source, "format": "v4l2", "timeout": timeout}


def _is_file(descriptor: int) -> bool:
    return stat.S_ISREG(os.fstat(descriptor).st_mode)
