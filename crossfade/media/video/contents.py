"""What a folder holds at any depth: videos, bags and folders of pictures, and what is none of these."""

import os
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import final

from crossfade.core.spacing import spread_evenly
from crossfade.media.folders import is_hidden, real_path
from crossfade.media.images import HEIC_SUFFIXES, IMAGE_SUFFIXES
from crossfade.media.pictures.content import content_of, is_jpeg, views_among
from crossfade.media.pictures.names import LABEL, OTHER, PASS, WORD
from crossfade.media.pictures.pass_names import names_photos
from crossfade.media.video.folder import is_view
from crossfade.media.video.own_outputs import is_own_output
from crossfade.media.video.reader import VIDEO_SUFFIXES
from crossfade.media.video.tracks import bags_in, is_bag_folder

HIDDEN, UNKNOWN = "hidden files", "files that are not known as videos"
HEIC, RESULTS = "HEIC files (convert them to JPEG)", "results of crossfade"
BELOW_VIDEOS = "folders of pictures that may be made from the videos (name them too if not)"
MASKS, UNREADABLE = "folders with masks or other views of the frames", "folders that cannot be read"
"""The kinds of entries that are left out."""

_names_view = re.compile(f"{OTHER}|{LABEL}|{PASS}").fullmatch
_names_kind = re.compile(f"{WORD}|{PASS}").fullmatch


@final
class Contents:
    """The footage below a folder.

    Attributes:
        videos: the video files, and then the folders of frames or photos. Bags count only in a folder without either,
            because these may be made from them.
        pictures: the files of every folder of pictures.
        left_out: all other entries, by their kind.
    """

    def __init__(self, folder: Path) -> None:
        self.videos: list[Path] = []
        self.pictures: dict[Path, list[Path]] = {}
        self.left_out: dict[str, list[Path]] = defaultdict(list)
        self._visited: set[Path] = set()  # links may form a circle
        self._visit(folder)
        views, homes = self._views(folder), {video.parent for video in self.videos}
        for each in self.pictures:
            if each in views:
                self.left_out[MASKS].append(each)
            elif each not in homes and not homes.isdisjoint(each.parents):
                self.left_out[BELOW_VIDEOS].append(each)
            else:
                self.videos.append(each)

    def _visit(self, folder: Path) -> None:
        self._visited.add(real_path(folder))
        entries: list[Path] = []
        for entry in sorted(folder.iterdir()):
            kind = HIDDEN if is_hidden(entry.name) else RESULTS if is_own_output(entry) else None
            (entries if kind is None else self.left_out[kind]).append(entry)
        videos = [entry for entry in entries if entry.suffix.lower() in VIDEO_SUFFIXES]
        if pictures := [entry for entry in entries if entry.suffix.lower() in IMAGE_SUFFIXES]:
            self.pictures[folder] = pictures
        videos = videos if videos or pictures else bags_in(folder)
        self.videos += videos
        for entry in sorted({*entries} - {*videos, *pictures}) if videos != [folder] else ():
            try:
                if not entry.is_dir() or is_bag_folder(entry):
                    self.left_out[HEIC if entry.suffix.lower() in HEIC_SUFFIXES else UNKNOWN].append(entry)
                elif real_path(entry) not in self._visited:
                    self._visit(entry)
            except PermissionError:
                self.left_out[UNREADABLE].append(entry)

    def _views(self, root: Path) -> set[Path]:
        """Find the `named_views`, and the folders of masks that belong to videos or to other folders."""
        if len(self.pictures) + len(self.videos) < 2:
            return set()
        views = named_views(self.pictures)
        paths = {
            each: {file.relative_to(root) for file in self.pictures[each]} for each in self.pictures.keys() - views
        }
        flat = {each for each in paths if _are_flat(self.pictures[each], each.relative_to(root))}
        photos = [file for each in paths.keys() - flat for file in paths[each]]
        masks = views_among({file for each in flat for file in paths[each]}, photos)
        return views | {each for each in flat if self.videos or paths[each] & masks}


def named_views(pictures: Mapping[Path, Sequence[Path]]) -> set[Path]:
    """Find the folders that are named like `depth` or lie beside `rgb`, and that repeat the frames of another one.

    JPEGs are more likely from a camera, so these need both, or else their content has to agree.
    """
    if len(pictures) < 2:
        return set()
    root = os.path.commonpath([each.absolute() for each in pictures])
    named = {each for each in pictures if any(map(_names_view, _words(str(each.absolute().relative_to(root)))))}
    of_photos = {each for each in pictures if names_photos(each.name.lower())}
    homes = {each.parent for each in of_photos}
    beside = {each for each in pictures if each.parent in homes} - of_photos
    frames = {_frame(file): file for each in sorted(pictures.keys() - named - beside) for file in pictures[each]}
    return {
        each
        for each in named | beside
        if (photo := frames.get(_frame(first := pictures[each][0])))
        and (not is_jpeg(first) or (each in named and each in beside) or is_view(first, photo))
    }


def _words(name: str) -> list[str]:
    return re.split(r"[\W_]+", name.lower())


def _frame(file: Path) -> tuple[str, ...]:
    """Return the parts of a name that say which frame a picture shows, and not what of it."""
    parts = (part for word in _words(file.stem) if word != "leftimg8bit" for part in re.findall(r"\d+|\D+", word))
    return tuple(part for part in parts if not _names_kind(part))


def _are_flat(files: Sequence[Path], folder: Path) -> bool:
    """Tell whether pictures look like masks. Blank ones may be those of a night, so their folder's name decides."""
    seen = {"photo"} if any(map(is_jpeg, files)) else {*map(content_of, spread_evenly(files, 5))}
    return "photo" not in seen and ("mask" in seen or any(map(_names_view, _words(str(folder)))))
