"""The box structure of mp4 and mov files (ISO/IEC 14496-12), by which truncated files are recognized."""

import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from crossfade.errors import UserError

FIRST_BOXES = (b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip")
"""Types of the box that an mp4 or mov file begins with."""

NEEDED_BOXES = (b"moov", b"moof", b"mdat")
"""Types of the boxes without which frames are missing. Cameras append data of other kinds, often not as boxes."""

LARGER = 4
"""The first video track counts as a preview if another one has more than this many times its pixels."""


@dataclass(frozen=True)
class Track:
    """How a video track of a file is shown.

    Attributes:
        seconds: for how long; 0 if the file does not state it. The sound may be longer.
        mirrored: the axis along which frames are reversed after they were rotated, 0 (rows) or 1 (columns); None if
            they are not.
        time_scale: units of its time stamps in a second; 0 if the file does not state it.
        area: of a frame, pixels; 0 if the file does not state it.
    """

    seconds: float = 0.0
    mirrored: int | None = None
    time_scale: int = 0
    area: int = 0


def read_track(path: Path) -> Track | None:
    """Check that an mp4 or mov file is complete and read how its video is shown.

    Returns:
        The first track, which OpenCV reads; None if the file is neither mp4 nor mov.

    Raises:
        UserError: the file is empty, a box with frames or their index reaches past its end, the index is missing, or
            the first track is only a preview.
    """
    length = path.stat().st_size
    if length == 0:
        raise UserError(f"{path} is empty: copy it again")
    kinds: list[bytes] = []
    track = Track()
    with path.open("rb") as file:
        position = 0
        while position + 8 <= length:
            file.seek(position)
            size, kind = struct.unpack(">I4s", file.read(8))
            if not kinds and kind not in FIRST_BOXES:
                return None
            if size == 1:
                size = struct.unpack(">Q", file.read(8).ljust(8, b"\0"))[0]
            if kind == b"moov":
                tracks = _video_tracks(file.read(max(0, min(size, length) - 8)))
                track = tracks[0] if tracks else Track()
                largest = max(range(len(tracks)), key=lambda k: tracks[k].area, default=0)
                if 0 < LARGER * track.area < tracks[largest].area:
                    raise UserError(
                        f"{path} begins with a small preview, and its video, a track behind that, cannot be read: take "
                        f"it out first, for example: ffmpeg -i {path.name} -map 0:v:{largest} -c copy one.mp4"
                    )
            kinds.append(kind)
            ends = size < 8 or position + size > length
            if ends and size != 0 and kind in NEEDED_BOXES:
                raise UserError(f"{path} is truncated (its '{kind.decode('latin-1')}' part is cut off): copy it again")
            if ends:
                break
            position += size
    if b"moov" not in kinds:
        raise UserError(f"{path} is truncated (its index is missing): copy it again")
    return track


def _video_tracks(index: bytes) -> list[Track]:
    """Parse the video tracks from the content of the `moov` box."""
    scale, found = 0, []
    for kind, content in _boxes(index):
        if kind == b"mvhd":  # section 8.2.2
            scale = _time_scale(content)
        parts = dict(_boxes(content)) if kind == b"trak" else {}
        media = dict(_boxes(parts.get(b"mdia", b"")))
        if media.get(b"hdlr", b"")[8:12] == b"vide":  # section 8.4.3
            duration = _shown_duration(dict(_boxes(parts.get(b"edts", b""))).get(b"elst", b""))
            header, units = parts.get(b"tkhd", b""), _time_scale(media.get(b"mdhd", b""))
            width, height = struct.unpack(">2I", header[-8:].rjust(8, b"\0"))  # section 8.3.2, in units of 1 / 65536
            area = (width >> 16) * (height >> 16)
            found.append(Track(duration / scale if scale else 0.0, _mirrored(header), units, area))
    return found


def _time_scale(header: bytes) -> int:
    """Read the time units per second from a movie or media header (sections 8.2.2 and 8.4.2)."""
    return int(struct.unpack_from(">I", header.ljust(24, b"\0"), 20 if header[:1] == b"\1" else 12)[0])


def _shown_duration(edits: bytes) -> int:
    """Sum the durations of an edit list (section 8.6.6) without its empty edits; the result is 0 without a list."""
    entry = ">Qqi" if edits[:1] == b"\1" else ">Iii"
    whole = len(edits[8:]) // struct.calcsize(entry) * struct.calcsize(entry)
    return sum(duration for duration, start, _ in struct.iter_unpack(entry, edits[8 : 8 + whole]) if start >= 0)


def _mirrored(header: bytes) -> int | None:
    """Derive `Track.mirrored` from the matrix of a track header (section 8.3.2)."""
    a, b, _, c, d = struct.unpack_from(">5i", header.ljust(72, b"\0"), 52 if header[:1] == b"\1" else 40)
    return int(b != 0) if a * d < b * c else None


def _boxes(content: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield (type, content) for each of the successive boxes in `content`."""
    position = 0
    while position + 8 <= len(content):
        size, kind = struct.unpack_from(">I4s", content, position)
        yield kind, content[position + 8 : position + size]
        position += max(size, 8)
