"""Recognize a video by its content, and find it again after it was moved, copied or renamed."""

import hashlib
import logging
import os
from collections.abc import Callable, Iterator
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.spacing import evenly_spaced
from crossfade.media.folders import files_with_suffix, is_hidden, real_path
from crossfade.media.images import IMAGE_SUFFIXES
from crossfade.media.video.folder import photo_folder
from crossfade.media.video.tracks import BAG_SUFFIXES, split_track, with_track

SAMPLES, SAMPLE_BYTES = 16, 16384
"""How many frames of a folder are read for its id, and how many parts of a file, of how many bytes."""

_log = logging.getLogger(__name__)


def content_id(video: Path) -> str:
    """Identify a video by its size and samples of its bytes, however long it is, and by its track after a "#"."""
    place, track = split_track(video)
    files, digest = _files(place), hashlib.sha256()
    for k in evenly_spaced(len(files), SAMPLES):
        size = files[k].stat().st_size
        with files[k].open("rb") as file:
            for part in evenly_spaced(-(-size // SAMPLE_BYTES), SAMPLES):
                file.seek(part * SAMPLE_BYTES)
                digest.update(file.read(SAMPLE_BYTES))
    return str(with_track(Path(f"{_size(place)}-{digest.hexdigest()[:16]}"), track))


def possible_paths(former: Path, result: Path) -> list[Path]:
    """List where something may be that was at an absolute path, if it has stayed or has moved along with a result.

    Each ending of the path, the longest first, is joined to the result's folder, to those above it, and to the current.
    """
    bases = [real_path(result), *real_path(result).parents, Path.cwd()]
    endings = (Path(*former.parts[k:]) for k in range(1, len(former.parts)))
    return list(dict.fromkeys([former, *(base / ending for ending in endings for base in bases)]))


def find_video(former: Path, content: str | None, result: Path, fits: Callable[[Path], bool]) -> Path:
    """Find the video of a result, and say so if it is not where it was.

    Args:
        former: its absolute path when the result was made.
        content: its `content_id`, if that is known. A video with this id is also found under another name.
        result: the result's folder.
        fits: tells whether a video shows the right frames; it decides among several that lack the id.

    Returns:
        The likeliest path, whose frames the caller still has to check.

    Raises:
        UserError: there is none.
    """
    if content is not None and "#" in content:
        content, _, track = content.partition("#")
        place = find_video(Path(str(former).rpartition("#")[0]), content, result, lambda p: fits(with_track(p, track)))
        return with_track(place, track)
    possible = possible_paths(former, result)
    named = [*filter(os.path.exists, possible)]
    found = None if content is None else next((p for p in _with_neighbors(named, possible) if _has(p, content)), None)
    if found is None and named:
        found = named[0] if len(named) == 1 else next(filter(fits, named), named[0])
    if found is None:
        raise UserError(
            f"{result} needs {former}, which is missing: put it back, or put it or a link to it beside {result}"
        )
    if found != former:
        _log.warning("%s is read in place of %s", found, former)
    return found


def likeness(first: str, second: str) -> int:
    """Count the components in which the ends of two paths agree."""
    one, other = Path(first).parts[::-1], Path(second).parts[::-1]
    return next((k for k, (a, b) in enumerate(zip(one, other, strict=False)) if a != b), min(len(one), len(other)))


def _with_neighbors(named: list[Path], possible: list[Path]) -> Iterator[Path]:
    """Yield the paths `named`, and then what else with their suffix lies in the folders of the `possible` paths."""
    yield from named
    for folder in dict.fromkeys(path.parent for path in possible):
        if os.access(folder, os.R_OK | os.X_OK) and folder.is_dir():
            entries = (entry for entry in sorted(folder.iterdir()) if not is_hidden(entry.name))
            yield from (entry for entry in entries if entry.suffix.lower() == possible[0].suffix.lower())


def _has(video: Path, content: str) -> bool:
    try:
        return content.startswith(f"{_size(video)}-") and content_id(video) == content
    except OSError:  # a broken link or another user's file, which is then not the one
        return False


def _files(video: Path) -> list[Path]:
    """List the files of a video: itself, the frames in a folder or in its folder of photos, or a ROS 2 bag's parts."""
    if not video.is_dir():
        return [video]
    files = files_with_suffix(video, IMAGE_SUFFIXES | BAG_SUFFIXES)
    return _files(inner) if not files and (inner := photo_folder(video)) else [*filter(Path.is_file, files)]


def _size(video: Path) -> int:
    return sum(file.stat().st_size for file in _files(video))
