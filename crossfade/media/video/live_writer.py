"""Writing of live video, in which every frame has its own time: to a growing mp4, a stream or standard output."""

import logging
import os
import sys
import time
from contextlib import suppress
from fractions import Fraction
from itertools import count
from pathlib import Path
from typing import Self, final

import av
import numpy as np
from av.video.stream import VideoStream

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import writing
from crossfade.media.video.addresses import PIPE, scheme, shown
from crossfade.media.video.certificates import CERTIFICATE_ADVICE, TLS_SCHEMES, check_authorities, tls_options
from crossfade.media.video.live import DEFAULT_RECONNECT_SECONDS, READ_TIMEOUT, RETRY_INTERVAL
from crossfade.media.video.writer import (
    ENCODERS,
    FAST_CODEC,
    add_video_stream,
    check_mp4,
    check_rate,
    close_video,
    with_even_size,
    write_frame,
)

CONTAINERS = {"udp": "mpegts", "tcp": "mpegts", "rtmp": "flv", "rtmps": "flv", "rtsp": "rtsp", "rtsps": "rtsp"}
"""The container format for each protocol that can be written."""
STREAM_ENCODER = ("libx264", {"preset": "ultrafast", "tune": "zerolatency", "crf": "23"})
"""H.264 is the codec that every streaming server takes; these options hold no frame back."""
TIME_BASE = Fraction(1, 1000)
"""Seconds to which the times of frames are rounded."""
KEY_FRAME_INTERVAL = 1.0
"""Seconds between key frames. A viewer can join at each one, and a file is complete up to the last one."""

_log = logging.getLogger(__name__)


class _TimedVideo:
    """An open video whose frames carry their own times, counted from the first one."""

    def __init__(self, stream: VideoStream, start: float) -> None:
        self.stream, self._start = stream, start
        self._stamp, self._next_key_frame = -1, start

    def add(self, frame: np.ndarray, seconds: float) -> None:
        """Encode a frame of even size."""
        self._stamp = max(self._stamp + 1, round((seconds - self._start) / TIME_BASE))
        is_key = seconds >= self._next_key_frame
        if is_key:
            self._next_key_frame = seconds + KEY_FRAME_INTERVAL
        write_frame(self.stream, frame, self._stamp, is_key)


@final
class LiveFileWriter:
    """Records live video as a fragmented mp4; a context manager.

    Live video cannot be replayed, so the file is written in place and kept whatever happens. After a crash it plays
    up to its last key frame. For the same reason, a file that is in its place is renamed and not replaced. The
    arguments and errors are those of `VideoWriter`.
    """

    def __init__(self, path: Path, rate: float, codec: str = FAST_CODEC) -> None:
        check_mp4(path)
        self._path, self._rate, self._codec = path, check_rate(rate), codec
        self._video: _TimedVideo | None = None

    def __enter__(self) -> Self:
        return self

    def add(self, frame: np.ndarray, seconds: float) -> None:
        """Append a frame, (H, W, 3) uint8 RGB, with its time in the video."""
        frame = with_even_size(frame)
        with writing(self._path):
            if self._video is None:
                self._keep_earlier_file()
                self._file = self._path.open("wb", buffering=0)
                options = {"movflags": "frag_keyframe+empty_moov+default_base_moof", "flush_packets": "1"}
                container = av.open(self._file, "w", format="mp4", container_options=options)
                stream = add_video_stream(container, ENCODERS[self._codec], self._rate, frame, TIME_BASE)
                self._video = _TimedVideo(stream, seconds)
            self._video.add(frame, seconds)

    def _keep_earlier_file(self) -> None:
        if self._path.exists() and self._path.stat().st_size:
            names = (self._path.with_stem(f"{self._path.stem}-{k}") for k in count(1))
            kept = self._path.rename(next(name for name in names if not os.path.lexists(name)))
            _log.warning("%s exists already: the earlier recording is kept as %s", self._path, kept)

    def __exit__(self, *error: object) -> None:
        if self._video is not None:
            with writing(self._path), self._file:
                close_video(self._video.stream)
                os.fsync(self._file.fileno())


@final
class StreamWriter:
    """Sends H.264 video to an address or to standard output; a context manager.

    Args:
        address: with a protocol of `CONTAINERS`, or "-" for MPEG-TS on standard output.
        rate: nominal frames per second.
        reconnect: seconds during which a broken connection is opened again; frames are discarded meanwhile.
        paced: send no frame before its time, for video that is segmented faster than it plays.

    Raises:
        UserError: the protocol is unknown, standard output is a terminal, or SSL_CERT_FILE is wrong.
    """

    def __init__(
        self, address: str, rate: float, reconnect: float = DEFAULT_RECONNECT_SECONDS, paced: bool = False
    ) -> None:
        if address == PIPE and sys.stdout.isatty():
            raise UserError(
                "'-' writes the video to standard output, which is a terminal: pipe it into a program such as "
                "`ffplay -`"
            )
        if address != PIPE and scheme(address) not in CONTAINERS:
            raise unknown_name("protocol for writing", scheme(address), CONTAINERS)
        self._address, self._rate, self._reconnect = address, check_rate(rate), reconnect
        self._tls = tls_options() if scheme(address) in TLS_SCHEMES else {}
        if self._tls:
            check_authorities()
        self._paced = paced and address != PIPE
        self._video: _TimedVideo | None = None
        self._origin: float | None = None  # `time.monotonic()` at second 0 of the video; None until a frame was sent
        self._broken_since: float | None = None
        self._next_attempt = 0.0

    def __enter__(self) -> Self:
        return self

    def add(self, frame: np.ndarray, seconds: float) -> None:
        """Send a frame, (H, W, 3) uint8 RGB, with its time in the video.

        Raises:
            UserError: the first frame cannot be sent, or the connection stays broken for longer than `reconnect`.
            BrokenPipeError: the reader of standard output has ended.
        """
        if self._paced and self._origin is not None:
            time.sleep(max(0.0, self._origin + seconds - time.monotonic()))
        if time.monotonic() < self._next_attempt:
            return
        reason, name = self._send(with_even_size(frame), seconds), shown(self._address)
        now = time.monotonic()
        if reason is None:
            if self._broken_since is not None:
                _log.warning("%s was reconnected after %.1f s", name, now - self._broken_since)
            self._origin, self._broken_since = self._origin or now - seconds, None
            return
        if self._origin is not None and self._broken_since is None:
            self._broken_since = now
            _log.warning("%s was interrupted; trying to reconnect for %g s", name, self._reconnect)
        if self._broken_since is None or now - self._broken_since >= self._reconnect:
            raise UserError(
                f"{name} cannot be written ({reason}): check the address and the password, and that the receiver is "
                f"running{f'; {CERTIFICATE_ADVICE}' if self._tls else ''}"
            )
        self._next_attempt = now + RETRY_INTERVAL

    def _send(self, frame: np.ndarray, seconds: float) -> str | None:
        """Send a frame, connecting first if necessary; return the reason if that fails."""
        try:
            self._video = self._video or _TimedVideo(self._open(frame), seconds)
            self._video.add(frame, seconds)
        except av.FFmpegError as error:  # not re-raised, because it contains the address with its password
            self._close()
            if self._address == PIPE:
                raise OSError(error.errno, error.strerror) from None
            return str(error.strerror)
        return None

    def _open(self, frame: np.ndarray) -> VideoStream:
        if STREAM_ENCODER[0] not in av.codecs_available:
            raise UserError("this build of PyAV cannot encode H.264 for a stream: install it with `pip install av`")
        microseconds = str(round(READ_TIMEOUT * 1e6))
        options = {"flush_packets": "1", "rw_timeout": microseconds} | self._tls
        if self._address == PIPE:
            address, form = f"pipe:{sys.stdout.fileno()}", "mpegts"
        else:
            address, form = self._address, CONTAINERS[scheme(self._address)]
        if form == "mpegts":  # with the length of a frame, a receiver need not wait for the next one
            options |= {"omit_video_pes_length": "0", "pkt_size": "1316"}
        elif form == "rtsp":  # it opens its own socket, with its own limit
            options |= {"rtsp_transport": "tcp", "timeout": microseconds}
        container = av.open(address, "w", format=form, container_options=options)
        return add_video_stream(container, STREAM_ENCODER, self._rate, frame, TIME_BASE)

    def _close(self) -> None:
        video, self._video = self._video, None
        if video is not None:
            with suppress(av.FFmpegError):  # the receiver is gone, and every frame was sent when it was added
                video.stream.container.close()

    def __exit__(self, *error: object) -> None:
        self._close()
