"""What a folder holds at any depth: videos, bags and folders of pictures, and what is none of these."""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import final

from crossfade.data.folders import files_with_suffix, is_hidden, real_path
from crossfade.data.images import HEIC_SUFFIXES, IMAGE_SUFFIXES
from crossfade.data.spacing import spread_evenly
from crossfade.data.video.folder import names_no_photo, photo_folder
from crossfade.data.video.reader import VIDEO_SUFFIXES
from crossfade.data.video.tracks import bags_in, is_bag_folder
from crossfade.labels.pictures.content import content_of, is_jpeg

RESULT_MARKS = (".work", ".crossfade.json", "model.json", "predictions.npz", "labels_preview.png")
"""The entries by which crossfade knows its own results and projects, whose pictures are no footage."""
HIDDEN, UNKNOWN = "hidden files", "files that are not known as videos"
HEIC, RESULTS = "HEIC files (convert them to JPEG)", "folders with results of crossfade"
BELOW_VIDEOS = "folders of pictures that may be made from the videos (name them too if not)"
MASKS, UNREADABLE = "folders with masks or other views of the frames", "folders that cannot be read"
"""The kinds of entries that are left out."""


@final
class Contents:
    """The footage below a folder.

    Attributes:
        videos: the video files, and then the folders of frames or photos. Bags count only in a folder without either,
            because these may be made from them.
        left_out: all other entries, by their kind.
    """

    def __init__(self, folder: Path) -> None:
        self.videos: list[Path] = []
        self.left_out: dict[str, list[Path]] = defaultdict(list)
        self._pictures: dict[Path, list[Path]] = {}
        self._visited: set[Path] = set()  # links may form a circle
        self._visit(folder)
        if views := self._other_views(folder):
            self.left_out[MASKS] = sorted(views)
        homes = {video.parent for video in self.videos}
        for each in (each for each in self._pictures if each not in views):
            is_derived = each not in homes and not homes.isdisjoint(each.parents)
            (self.left_out[BELOW_VIDEOS] if is_derived else self.videos).append(each)

    def _visit(self, folder: Path) -> None:
        self._visited.add(real_path(folder))
        videos, pictures = (files_with_suffix(folder, each) for each in (VIDEO_SUFFIXES, IMAGE_SUFFIXES))
        if inner := None if pictures else photo_folder(folder):
            pictures = files_with_suffix(inner, IMAGE_SUFFIXES)
        if pictures:
            self._pictures[folder] = pictures
        self.videos += (videos := videos if videos or pictures else bags_in(folder))
        for entry in sorted({*folder.iterdir()} - {*videos, *pictures}) if videos != [folder] else ():
            try:
                if is_hidden(entry.name):
                    self.left_out[HIDDEN].append(entry)
                elif not entry.is_dir() or is_bag_folder(entry):
                    self.left_out[HEIC if entry.suffix.lower() in HEIC_SUFFIXES else UNKNOWN].append(entry)
                elif any((entry / name).exists() for name in RESULT_MARKS):
                    self.left_out[RESULTS].append(entry)
                elif inner and files_with_suffix(entry, IMAGE_SUFFIXES):
                    continue  # the reader of the frames counts these
                elif real_path(entry) not in self._visited:
                    self._visit(entry)
            except PermissionError:
                self.left_out[UNREADABLE].append(entry)

    def _other_views(self, root: Path) -> set[Path]:
        """Find the folders that look like masks, or repeat the names of frames, below them or as `depth` does."""
        if len(self._pictures) + len(self.videos) < 2:
            return set()
        named = {each for each in self._pictures if names_no_photo(str(each.relative_to(root)))}
        stems = {file.stem for each, files in self._pictures.items() if each not in named for file in files}
        views = {each for each in named if self._pictures[each][0].stem in stems}
        own = {each: {file.stem for file in files} for each, files in self._pictures.items()}
        views |= {each for each in own if any(own[each] <= own.get(above, set()) for above in each.parents)}
        masks = {each for each, files in self._pictures.items() if each not in views and _are_flat(files)}
        # With nothing else, pictures in flat colors are a simulator's frames.
        return views | masks if self.videos or self._pictures.keys() - views - masks else views


def _are_flat(files: Sequence[Path]) -> bool:
    return not any(map(is_jpeg, files)) and all(content_of(file) != "photo" for file in spread_evenly(files, 5))
