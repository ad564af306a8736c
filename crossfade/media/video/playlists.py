"""Downloads for HLS over https. FFmpeg opens the parts of a playlist without the options that verify their server."""

import io
import logging
import ssl
import urllib.request
from collections.abc import Mapping
from http.client import HTTPException
from typing import final
from urllib.parse import unquote, urlsplit

from crossfade.media.video.addresses import shown
from crossfade.media.video.certificates import authorities_file

OPTIONS = {"http_persistent": "0", "http_multiple": "0"}
"""FFmpeg can reuse only connections that it has opened itself."""
MAX_PART_BYTES = 2**28
"""Bytes after which a part is cut off; one holds a few seconds of video."""

_log = logging.getLogger(__name__)


def is_secure_playlist(address: str) -> bool:
    """Tell whether an address names an HLS playlist on https."""
    return address.startswith("https://") and address.partition("?")[0].lower().endswith(".m3u8")


@final
class PlaylistDownloads:
    """Downloads a playlist and its parts from verified servers, as the `io_open` of `av.open`.

    Attributes:
        failure: why the latest download has failed, without any address; None if none has.
    """

    def __init__(self, address: str, timeout: float) -> None:
        parts = urlsplit(address)
        self._address, self._timeout = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl(), timeout
        passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
        if parts.username is not None:
            server = f"https://{urlsplit(self._address).netloc}/"
            passwords.add_password(None, server, unquote(parts.username), unquote(parts.password or ""))
        self._opener = urllib.request.build_opener(
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=authorities_file())),
            urllib.request.HTTPBasicAuthHandler(passwords),
            urllib.request.HTTPDigestAuthHandler(passwords),
            urllib.request.HTTPCookieProcessor(),
        )
        self.failure: str | None = None

    def locate(self) -> str | None:
        """Return the playlist's address after redirections, to which its parts are relative; None after a failure."""
        found = self._download(self._address, {})
        return found and found[0]

    def __call__(self, address: str, flags: int, options: Mapping[str, str]) -> io.BytesIO:
        """Download a part. One that fails is empty, so that FFmpeg goes on with the next one, as it does by itself."""
        end = int(options.get("end_offset", 0))
        found = self._download(address, {"Range": f"bytes={options.get('offset', 0)}-{end - 1}"} if end else {})
        if found is None:
            _log.warning("left out a part of %s (%s)", shown(self._address), self.failure)
        return io.BytesIO(b"" if found is None else found[1])

    def _download(self, address: str, headers: dict[str, str]) -> tuple[str, bytes] | None:
        if not address.startswith(("https://", "http://")):  # a playlist may not name files
            self.failure = "it is encrypted or not on a web server; pipe it in with `ffmpeg -i … -f mpegts -`"
            return None
        try:
            with self._opener.open(urllib.request.Request(address, headers=headers), timeout=self._timeout) as answer:
                return answer.url, answer.read(MAX_PART_BYTES)
        except (OSError, HTTPException, ValueError) as error:  # the last two may quote the address
            self.failure = str(getattr(error, "reason", error)) if isinstance(error, OSError) else type(error).__name__
            return None
