"""Opening of live video with FFmpeg, and what to tell the user when that fails."""

import os
import re
import stat
import sys
from typing import Any, final

import av
from av.container import InputContainer

from crossfade.core.errors import UserError, unknown_name
from crossfade.media.video import playlists
from crossfade.media.video.addresses import PIPE, is_address, is_camera, scheme, shown
from crossfade.media.video.certificates import CERTIFICATE_ADVICE, TLS_SCHEMES, check_authorities, tls_options
from crossfade.media.video.decoding import open_container
from crossfade.media.video.tracks import BAG_SUFFIXES

SCHEMES = ("rtsp", "rtsps", "rtmp", "rtmps", "http", "https", "tcp", "udp")
"""The protocols of the streams that can be read."""

_WHITELIST = ",".join((*SCHEMES, "rtp", "tls", "crypto", "httpproxy"))  # a playlist may not name files
_PROBE_OPTIONS = {"analyzeduration": "500000"}  # microseconds; FFmpeg's default delays the start by 5 s
_PROTOCOL_OPTIONS = {
    **{name: {"rtsp_flags": "prefer_tcp"} for name in ("rtsp", "rtsps")},  # UDP loses packets while the machine is busy
    "udp": {"overrun_nonfatal": "1"},
}


class NotOpenedError(Exception):
    """A source has delivered no frame; the message is the reason, without the address and its password."""


@final
class Connector:
    """Opens a source of live video, as often as necessary.

    Args:
        source: an address, which may end in the number of a track as in "#1"; a camera's number or device file; or "-".
        timeout: seconds without an answer, and without data, after which a stream counts as broken.

    Attributes:
        title: the source without passwords, for messages.
        track: the number of the track that the address names, or None.
        is_file: whether the source is standard input, and that is a file.
        verifies_playlists: whether the certificates of the servers that a playlist names are verified.

    Raises:
        UserError: the protocol is unknown, nothing is piped in, the address is that of a ROS bag, or SSL_CERT_FILE is
            wrong.
    """

    def __init__(self, source: str, timeout: tuple[float, float]) -> None:
        named = re.fullmatch(r"(.+://.+)#(\d\d?)", source)
        self._source: str = named[1] if named else source
        self.track: str | None = named[2] if named else None
        self._timeout, self._scheme = timeout, scheme(source) if is_address(source) else None
        self.title = (
            "standard input" if source == PIPE else f"camera {source}" if is_camera(source) else shown(self._source)
        )
        if source == PIPE and (sys.stdin is None or sys.stdin.isatty()):
            raise UserError("'-' reads a video from standard input, and nothing is piped into it: give a video file")
        if self._scheme is not None and self._scheme not in SCHEMES:
            raise unknown_name("protocol", self._scheme, SCHEMES)
        if self._scheme in ("http", "https") and re.split("[?#]", source)[0].lower().endswith(tuple(BAG_SUFFIXES)):
            raise self.bag_error()
        if self._scheme in TLS_SCHEMES:
            check_authorities()
        self.is_file = source == PIPE and stat.S_ISREG(os.fstat(sys.stdin.fileno()).st_mode)
        self.verifies_playlists = playlists.is_secure_playlist(self._source)
        self._arguments = self._open_arguments()

    def _open_arguments(self) -> dict[str, Any]:
        source = self._source
        if source == PIPE:
            options = {"fd": str(sys.stdin.fileno()), "protocol_whitelist": "fd"}
            return {"file": "fd:", "container_options": _PROBE_OPTIONS | options}
        if self._scheme is not None:
            options = _PROBE_OPTIONS | {"protocol_whitelist": _WHITELIST} | _PROTOCOL_OPTIONS.get(self._scheme, {})
            if self._scheme in (*TLS_SCHEMES, "http", "rtsp"):  # the last two may redirect to one of the others
                options |= tls_options()
            return {"file": source, "container_options": options, "timeout": self._timeout}
        if sys.platform == "darwin":  # AVFoundation's default rate, 29.97, is one that few cameras have
            options = {"framerate": "30"}
            return {"file": source, "format": "avfoundation", "container_options": options, "timeout": self._timeout}
        device = f"/dev/video{source}" if source.isdigit() else source
        return {"file": device, "format": "v4l2", "timeout": self._timeout}

    def open(self) -> InputContainer:
        """Open the source, or raise a `NotOpenedError`."""
        arguments, downloads = self._arguments, None
        if self.verifies_playlists:
            downloads = playlists.PlaylistDownloads(self._source, self._timeout[1])
            if (address := downloads.locate()) is None:
                raise NotOpenedError(downloads.failure)
            options = _PROBE_OPTIONS | playlists.OPTIONS
            arguments = arguments | {"file": address, "io_open": downloads, "container_options": options}
        try:
            return open_container(**arguments)
        except av.FFmpegError as error:
            reason = "no answer in time" if isinstance(error, av.ExitError) else error.strerror
        raise NotOpenedError((downloads and downloads.failure) or reason)  # the error itself holds the password

    def error(self, reason: str, is_download: bool = False) -> UserError:
        """Return the error for a source that has delivered no frame; `is_download`: it is a file on a server."""
        if self._source == PIPE:
            advice = "send a format that can be streamed, as with `ffmpeg … -f mpegts -`"
        elif self._scheme is None:
            advice = "check that it is connected, that you have permission to use it, and that no other program uses it"
        elif is_download:
            advice = "download it and give the file; an mp4 whose index is at its end needs a server that can seek"
        else:
            advice = "check the address and the password, and that the stream is running"
            advice += f"; {CERTIFICATE_ADVICE}" if self._scheme in TLS_SCHEMES else ""
        return UserError(f"{self.title} cannot be read ({reason}): {advice}")

    def bag_error(self) -> UserError:
        """Return the error for a source that is a ROS bag."""
        return UserError(f"{self.title} is a ROS bag, which cannot be read as a stream: save it, and give the file")
