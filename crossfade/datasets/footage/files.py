"""Finds the files of the user's footage."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.data.folders import files_with_suffix, is_hidden, real_path
from crossfade.data.video.addresses import is_address, shown
from crossfade.data.video.folder import IMAGE_SUFFIXES, frame_files, photo_folder
from crossfade.data.video.reader import VIDEO_SUFFIXES, FrameSource, open_frames
from crossfade.data.video.tracks import BAG_SUFFIXES, bags_in, file_of, split_pattern, split_track, with_track
from crossfade.datasets.footage.config import FootageConfig, input_paths
from crossfade.errors import UserError
from crossfade.io.files import expanded


def find_videos(patterns: Sequence[str]) -> list[Path]:
    """List the videos and frame folders that the patterns match, each once; raises UserError if one matches nothing."""
    found: dict[Path, Path] = {}
    for path in (path for pattern in patterns for path in _expand_pattern(pattern)):
        found.setdefault(real_path(path), path)
    return list(found.values())


def open_videos(patterns: Sequence[str], most: int | None = None) -> tuple[dict[Path, FrameSource], list[str]]:
    """Open up to `most` of the videos that the patterns match, skipping those that cannot be read.

    Returns {path: frame source} and a note for each skipped video; a damaged video yields its readable frames. Raises a
    UserError if a pattern matches nothing, an explicitly named video is damaged, or no video can be read.
    """
    named = {real_path(with_track(*split_track(expanded(pattern)))) for pattern in patterns}
    found: dict[Path, FrameSource] = {}
    errors: list[UserError] = []
    for path in find_videos(patterns):
        if len(found) == most:
            break
        try:
            found[path] = open_frames(path, partly=real_path(path) not in named or path.is_dir())
        except UserError as error:
            if real_path(path) in named:
                raise
            errors.append(error)
    if not found:
        raise errors[0]
    return found, [f"left out a video: {error}" for error in errors]


def listing(raw: Mapping[str, Any]) -> str:
    """Return a fingerprint of the footage: the number of videos, and a hash of file names, sizes and change times."""
    config = FootageConfig.model_validate(raw)
    paths = find_videos(config.patterns)
    labels = [path for key, path in input_paths(config) if key != "videos"]
    read, suffixes = [*map(file_of, paths), *labels], IMAGE_SUFFIXES | BAG_SUFFIXES
    files = [f for path in read for f in (files_with_suffix(path, suffixes) if path.is_dir() else [path])]
    known = [(str(f), f.stat().st_size, f.stat().st_mtime_ns) for f in files if f.exists()]
    return f"{len(paths)} videos, {hashlib.sha256(repr(known).encode()).hexdigest()[:12]}"


def left_out(patterns: Sequence[str]) -> dict[str, list[Path]]:
    """List the entries of the given folders that are not read, as {kind of entry: paths}."""
    found: dict[str, list[Path]] = defaultdict(list)
    for folder in (path for path in map(expanded, patterns) if path.is_dir()):
        videos = _videos_in(folder)
        if videos == [folder]:  # a ROS 2 bag
            continue
        read, others = (videos, []) if videos else frame_files(folder)
        for path in sorted({*folder.iterdir()} - {*read, *others} - {file.parent for file in (*read, *others)}):
            unknown = "folders within the named one" if path.is_dir() else "files that are not known as videos"
            found["hidden files" if is_hidden(path.name) else unknown].append(path)
    return found


def _videos_in(folder: Path) -> list[Path]:
    """List the videos in a folder. Bags count only where there are no videos or frames, which may be made from them."""
    videos = files_with_suffix(folder, VIDEO_SUFFIXES)
    return videos if videos or files_with_suffix(folder, IMAGE_SUFFIXES) else bags_in(folder)


def _expand_pattern(pattern: str) -> list[Path]:
    """List the videos that one pattern matches, in order; a folder without videos counts as a folder of frames.

    A track at the end of the pattern applies to each of them.
    """
    path, track = split_track(expanded(pattern))
    if not path.exists() and is_address(address := re.sub(":/+", "://", pattern, count=1)):  # a Path drops a slash
        raise UserError(f"{shown(address)} is a stream, and a file is needed here: record it first")
    if path.is_dir():
        videos = _videos_in(path)
        if not videos and not files_with_suffix(path, IMAGE_SUFFIXES) and not photo_folder(path):
            raise UserError(
                f"the folder {path} contains neither videos ({', '.join(sorted(VIDEO_SUFFIXES))}) nor frames "
                f"({', '.join(sorted(IMAGE_SUFFIXES))}): name another folder, or the files themselves"
            )
        return [with_track(video, track) for video in videos or [path]]
    if path.exists():
        return [with_track(path, track)]
    files, track = split_pattern(path)
    found = _glob(path) or [with_track(file, track) for file in _glob(files)]
    if not found:
        raise UserError(f"there is nothing at {pattern}: give videos, a pattern in quotes, or a folder of frames")
    return found


def _glob(path: Path) -> list[Path]:
    """List what a pattern matches, in order and without hidden files."""
    base, parts = Path(path.anchor), list(path.parts[len(Path(path.anchor).parts) :])
    # A folder that exists is meant literally, even if its name has brackets.
    while parts and (base / parts[0]).exists():
        base /= parts.pop(0)
    parts = [part if part == "**" else re.sub(r"\*+", "*", part) for part in parts]  # as shells do
    return sorted(match for match in base.glob("/".join(parts)) if not is_hidden(match.name)) if parts else []
