"""How users name one camera of a recording that has several: "drive.bag#/front/image_raw", or "dashcam.mp4#1".

What follows the "#" is a track: the topic of a ROS bag, or the number of a video track. It stays part of the path, so
that whatever takes or stores a path does the same with a track.
"""

import os
import re
from pathlib import Path

from crossfade.media.folders import is_hidden

BAG_SUFFIXES = {".bag", ".db3", ".mcap"}
"""Suffixes of the files in which robots record."""
BAG_SIGNATURES = {b"#ROSBAG V": "ros1", b"SQLite format 3\0": "sqlite", b"\x89MCAP": "mcap"}
"""The kinds of these files, by the bytes with which they begin."""

_TRACK = re.compile(r"(.+)#([\w/.~ -]+)", re.DOTALL)


def split_track(path: Path) -> tuple[Path, str | None]:
    """Split a path into the file or folder, and its track; a name that exists with its "#" has no track."""
    parts = _TRACK.fullmatch(str(path))
    if parts is None or os.path.lexists(path) or not os.path.lexists(parts[1]):
        return path, None
    return Path(parts[1]), parts[2]


def split_pattern(pattern: Path) -> tuple[Path, str | None]:
    """Split a glob pattern into that of the files, and their track."""
    parts = _TRACK.fullmatch(str(pattern))
    return (pattern, None) if parts is None else (Path(parts[1]), parts[2])


def with_track(path: Path, track: str | None) -> Path:
    """Join what `split_track` splits, so that the result has the `parent` of the file, and a `name` that tells all."""
    return path if track is None else Path(f"{path}#{dotted(track)}")


def dotted(track: str) -> str:
    """Spell a track without slashes, which names it too: "front.image_raw" for "/front/image_raw"."""
    return track.strip("/").replace("/", ".")


def file_of(video: Path) -> Path:
    """Return the file or folder that holds a video."""
    return split_track(video)[0]


def name_of(video: Path) -> Path:
    """Return a path that names what is made from a video: "day/drive_front_image" for "day/drive.bag#/front/image"."""
    file, track = split_track(video)
    stem = file if file.is_dir() else file.with_suffix("")
    return stem if track is None else stem.with_name("_".join([stem.name, *re.findall(r"\w+", track)]))


def bag_kind(head: bytes) -> str | None:
    """Return the kind of bag that begins with these bytes, a value of `BAG_SIGNATURES`; None if there is none."""
    return next((kind for signature, kind in BAG_SIGNATURES.items() if head.startswith(signature)), None)


def is_bag_folder(path: Path) -> bool:
    """Tell whether a path is the folder of a ROS 2 bag."""
    metadata = path / "metadata.yaml"
    return metadata.is_file() and b"rosbag2_bagfile_information" in metadata.read_bytes()


def bags_in(folder: Path) -> list[Path]:
    """List the bags in a folder in order, without hidden ones; the folder of a ROS 2 bag is the only bag in it."""
    if is_bag_folder(folder):
        return [folder]
    entries = (path for path in sorted(folder.iterdir()) if not is_hidden(path.name))
    return [path for path in entries if (is_bag_folder(path) if path.is_dir() else path.suffix.lower() in BAG_SUFFIXES)]
