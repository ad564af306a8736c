"""How users name live video: the address of a stream, a camera, or "-" for standard input and output."""

import re
from pathlib import Path

from crossfade.core.files import expanded

PIPE = "-"
"""Names standard input or standard output."""

_ADDRESS = re.compile(r"(?P<scheme>[A-Za-z][A-Za-z0-9+]+)://(?P<authority>[^/?#]*)(?P<rest>.*)", re.DOTALL)
_HOST = re.compile(r"([\w.-]*|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?")
_CAMERA = re.compile(r"[0-9]{1,2}|/dev/(video[0-9]+|v4l/.+)")


def is_address(text: str) -> bool:
    """Tell whether a text has the form `scheme://…`."""
    return _ADDRESS.fullmatch(text) is not None


def scheme(address: str) -> str:
    """Return the part of an address before `://`."""
    return address.partition("://")[0]


def is_camera(text: str) -> bool:
    """Tell whether a text is a camera's number or device file."""
    return _CAMERA.fullmatch(text) is not None


def parse_input(video: str | int | Path) -> str | Path:
    """Return a str for live video, and a Path for a file or folder.

    A number is a camera. Written as a str, it is a camera unless a file or folder has that name.
    """
    if isinstance(video, Path):
        return expanded(video)
    text = str(video)
    names_file = isinstance(video, str) and text.isdigit() and Path(text).exists()
    return text if text == PIPE or is_address(text) or (is_camera(text) and not names_file) else expanded(text)


def parse_output(out: str | Path) -> str | Path:
    """Return a str for a stream or standard output, and a Path for a file."""
    return out if isinstance(out, str) and (out == PIPE or is_address(out)) else expanded(out)


def shown(address: str) -> str:
    """Shorten an address to its scheme, host and port, for messages.

    Cameras and servers take passwords in every other part of an address, including its path.

    >>> shown("rtsp://ann:secret@camera:554/live?token=secret")
    'rtsp://camera:554/…'
    """
    parts = _ADDRESS.fullmatch(address)
    if parts is None:
        return address
    host = parts["authority"].rpartition("@")[2]
    if "@" in parts["rest"] or not _HOST.fullmatch(host):  # a password with a slash looks like a host
        return f"{parts['scheme']}://…"
    return f"{parts['scheme']}://{host}{'/…' if parts['rest'].strip('/') else ''}"
