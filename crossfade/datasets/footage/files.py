"""Finds and opens the user's videos and photos, for every command that reads them."""

import hashlib
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.data.manifest import Origin
from crossfade.datasets.footage.config import FootageConfig, input_paths
from crossfade.media.folders import files_with_suffix, is_hidden, real_path
from crossfade.media.images import HEIC_SUFFIXES, IMAGE_SUFFIXES
from crossfade.media.video.addresses import is_address, shown
from crossfade.media.video.contents import MASKS, Contents, named_views
from crossfade.media.video.folder import frame_files
from crossfade.media.video.identity import content_id
from crossfade.media.video.reader import VIDEO_SUFFIXES, FolderFrames, FrameSource, open_frames
from crossfade.media.video.tracks import BAG_SUFFIXES, file_of, is_bag_folder, split_pattern, split_track, with_track


def find_videos(patterns: Sequence[str]) -> list[Path]:
    """List the videos, folders of pictures and single photos that the patterns match, each once.

    Raises:
        UserError: a pattern matches nothing.
    """
    return _find(patterns)[0]


def find_noted(patterns: Sequence[str]) -> tuple[dict[Path, bool], list[str]]:
    """Return {path: whether the user has named it} of `find_videos`, and notes on what is left out.

    A photo does not count as named, since photos are named by a shell's pattern.
    """
    named = {real_path(with_track(*split_track(expanded(pattern)))) for pattern in patterns}
    paths, unread = _find(patterns)
    return {path: real_path(path) in named and not _is_picture(path) for path in paths}, _describe(unread)


def open_videos(patterns: Sequence[str]) -> tuple[dict[Path, FrameSource], list[str]]:
    """Open the videos that the patterns match, skipping those that cannot be read.

    Returns {path: frame source} and notes on all that was left out; a damaged video yields its readable frames. Raises
    a UserError if a pattern matches nothing, an explicitly named video is damaged, or no video can be read.
    """
    paths, left = find_noted(patterns)
    found: dict[Path, FrameSource] = {}
    errors: dict[Path, UserError] = {}
    for path, is_named in paths.items():
        try:
            found[path] = open_frames(path, partly=not is_named or path.is_dir())
        except UserError as error:
            if is_named:
                raise
            errors[path] = error
    if not found:
        raise next(iter(errors.values()))
    notes = [f"left out a {'photo' if _is_picture(path) else 'video'}: {error}" for path, error in errors.items()]
    return found, notes + left


def origin_of(path: Path, source: FrameSource) -> Origin:
    """Identify what `open_videos` has opened; a folder by its first frame, as when its images are read in place."""
    first = source.files[0] if isinstance(source, FolderFrames) else path
    return Origin(content_id(first) if source.is_video else "", title=path.name)


def listing(raw: Mapping[str, Any]) -> str:
    """Return a fingerprint of the footage: the number of videos, and a hash of file names, sizes and change times."""
    config = FootageConfig.model_validate(raw)
    paths = find_videos(config.patterns)
    labels = [path for key, path in input_paths(config) if key != "videos"]
    read, suffixes = [*map(file_of, paths), *labels], IMAGE_SUFFIXES | BAG_SUFFIXES
    files = [f for path in read for f in (files_with_suffix(path, suffixes) if path.is_dir() else [path])]
    known = [(str(f), f.stat().st_size, f.stat().st_mtime_ns) for f in files if f.exists()]
    return f"{len(paths)} videos, {hashlib.sha256(repr(known).encode()).hexdigest()[:12]}"


def _is_picture(path: Path) -> bool:
    return path.suffix.lower() in IMAGE_SUFFIXES | HEIC_SUFFIXES and not path.is_dir()


def is_recording(pattern: str) -> bool:
    """Tell whether a pattern names one file or bag."""
    file = file_of(expanded(pattern))
    return file.is_file() or is_bag_folder(file)


def _describe(unread: Mapping[str, Sequence[Path]]) -> list[str]:
    """Return a note for each kind of entries that are left out."""

    def singular(kind: str) -> str:
        words = {"files": "file", "folders": "folder", "are": "is", "them": "it", "results": "result"}
        text = " ".join(words.get(word, word) for word in kind.split())
        return text.replace("as videos", "as a video")

    return [
        f"left out {len(paths)} {singular(kind) if len(paths) == 1 else kind}, first {paths[0]}"
        for kind, paths in unread.items()
    ]


def _find(patterns: Sequence[str]) -> tuple[list[Path], dict[str, list[Path]]]:
    """Return what `find_videos` does, and the entries that are not read, as {kind of entry: paths}."""
    found: list[Path] = []
    unread: dict[str, list[Path]] = defaultdict(list)
    pictures: dict[Path, list[Path]] = {}
    for pattern in patterns:
        known = len(found)
        for path, track in _matches(pattern):
            if not path.is_dir():
                found.append(with_track(path, track))
                continue
            contents = Contents(path)
            found += [with_track(video, track) for video in contents.videos]
            pictures |= contents.pictures
            for kind, entries in contents.left_out.items():
                unread[kind] += entries
        if len(found) == known:
            raise UserError(
                f"the folder {path} contains neither videos ({', '.join(sorted(VIDEO_SUFFIXES))}) nor frames "
                f"({', '.join(sorted(IMAGE_SUFFIXES))}): {'; '.join(['name another folder', *_describe(unread)])}"
            )
    found, others = _with_whole_folders(found)
    pictures |= {path: files for path in {*found} - {*pictures} if (files := _pictures_in(path))}
    views = named_views(pictures)  # a shell's pattern names the folders of masks too
    unread[MASKS] += sorted(views)
    unread["files with other views of the same frames"] += others
    distinct: dict[Path, Path] = {}
    for path in (path for path in found if path not in views):
        distinct.setdefault(real_path(path), path)
    unread = {kind: [each for each in paths if real_path(each) not in distinct] for kind, paths in unread.items()}
    return [*distinct.values()], {kind: [*dict.fromkeys(paths)] for kind, paths in unread.items() if paths}


def _pictures_in(path: Path) -> list[Path]:
    return files_with_suffix(path, IMAGE_SUFFIXES) if path.is_dir() else []


def _with_whole_folders(paths: Sequence[Path]) -> tuple[list[Path], list[Path]]:
    """Replace pictures by their folder where that holds no other footage, since they may be the frames of a video.

    The second list has the masks that were named beside single photos.
    """
    named: dict[Path, set[Path]] = defaultdict(set)
    for path in paths:
        if path.suffix.lower() in IMAGE_SUFFIXES:
            named[path.parent].add(path)
    given, replaced, others = {*paths}, set[Path](), set[Path]()
    for folder, files in named.items():
        frames = {*frame_files(folder)[0]} if len(files) > 1 else set()
        if folder in given or (frames and files >= frames and Contents(folder).videos == [folder]):
            replaced |= files
        elif files & frames:
            others |= files - frames
    return [path.parent if path in replaced else path for path in paths if path not in others], sorted(others)


def _matches(pattern: str) -> list[tuple[Path, str | None]]:
    """List the files and folders that one pattern matches, in order, each with the track at its end."""
    path, track = split_track(expanded(pattern))
    if not path.exists() and is_address(address := re.sub(":/+", "://", pattern, count=1)):  # a Path drops a slash
        raise UserError(f"{shown(address)} is a stream, and a file is needed here: record it first")
    if path.exists():
        return [(path, track)]
    for files, its_track in ((path, None), split_pattern(path)):
        if found := _glob(files):
            return [(file, its_track) for file in found]
    raise UserError(f"there is nothing at {pattern}: give videos, photos, a folder, or a pattern in quotes")


def _glob(path: Path) -> list[Path]:
    """List what a pattern matches, in order and without hidden files."""
    base, parts = Path(path.anchor), list(path.parts[len(Path(path.anchor).parts) :])
    # A folder that exists is meant literally, even if its name has brackets.
    while parts and (base / parts[0]).exists():
        base /= parts.pop(0)
    parts = [part if part == "**" else re.sub(r"\*+", "*", part) for part in parts]  # as shells do
    found = base.glob("/".join(parts)) if parts else ()
    return sorted(match for match in found if not any(map(is_hidden, match.relative_to(base).parts)))
