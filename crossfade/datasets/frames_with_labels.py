"""Opens frames with their labels, whether the frames are videos, folders of frames or any folder of images."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, write_png
from crossfade.data.label_space import LabelSpace
from crossfade.data.manifest import Frame, Manifest, Origin, Video
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, find_files
from crossfade.datasets.folder.splits import Files
from crossfade.datasets.footage.config import FootageLabels
from crossfade.datasets.footage.files import open_videos, origin_of
from crossfade.datasets.footage.labels import by_video, match_footage
from crossfade.datasets.footage.survey import MIN_CUT_CHANGE, THUMBNAIL
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, counted
from crossfade.media.folders import files_with_suffix
from crossfade.media.images import image_size
from crossfade.media.video.moments import CLIP_RATE
from crossfade.media.video.reader import VIDEO_SUFFIXES, FolderFrames, FrameSource
from crossfade.media.video.tracks import bags_in

SPLIT = "labeled"
"""The split of the frames that `Opened.write` copies."""


@dataclass(frozen=True)
class Opened:
    """Frames and their labels.

    Attributes:
        sources: the videos and folders of frames.
        by_source: {index of a frame: path of its label} for each of them.
        labels: all of these labels.
        notes: sentences about what was found and what was left out.
        paths: the file or folder of each source.
    """

    sources: Sequence[FrameSource]
    by_source: Sequence[Mapping[int, Path]]
    labels: Sequence[Label]
    notes: Sequence[str]
    paths: Sequence[Path]

    def write(
        self,
        folder: Path,
        reader: LabelReader,
        context: int = 0,
        keeps_cuts: bool = False,
        space: LabelSpace | None = None,
    ) -> Manifest:
        """Copy the labeled frames into a folder without loss, each preceded by up to `context` earlier ones.

        A gap begins a new clip, and so does a cut, unless it `keeps_cuts`.

        Raises:
            UserError: a frame or a label cannot be read, a label has an id that the label `space` lacks, or it belongs
                to a frame that its video lacks.
        """
        clips: list[Video] = []
        for v, (source, labels) in enumerate(zip(self.sources, self.by_source, strict=True)):
            last, before, origin = -2, np.empty(0, np.float32), origin_of(self.paths[v], source)
            earlier = range(1 + context * source.is_video)
            for k, seconds, image in source.picked({k - back for k in labels for back in earlier}):
                small = np.asarray(cv2.resize(image, THUMBNAIL, interpolation=cv2.INTER_AREA), np.float32)
                name, size = f"{v:03d}-{k:06d}", source.size_of(k)
                follows = k == last + 1 and source.is_video and size == clips[-1].size
                if not follows or (not keeps_cuts and np.abs(small - before).mean() > MIN_CUT_CHANGE):
                    title = source.files[k].name if isinstance(source, FolderFrames) else ""
                    clips.append(
                        Video(name, SPLIT, size, (), origin=origin if source.is_video else Origin("", 0, title))
                    )
                label = f"{name}-label.png" if k in labels else None
                write_png(folder / f"{name}.png", image)
                if label is not None:
                    ids = reader.read(labels[k], size)
                    if space is not None:
                        space.map(np.unique(ids), reader.labels, str(labels[k]))  # an error names the user's file
                    write_png(folder / label, ids)
                frame = Frame(f"{name}.png", label, k / CLIP_RATE if seconds is None else seconds)
                clips[-1], last, before = replace(clips[-1], frames=(*clips[-1].frames, frame)), k, small
            if last < max(labels, default=-2):
                raise UserError(
                    f"{labels[max(labels)]} labels frame {max(labels)}, which its video does not have: rename it"
                )
        return Manifest(folder.name, reader.labels, folder, tuple(clips))


def open_labeled(frames: Sequence[str], labels: Path | None, table: str) -> Opened:
    """Open frames, and match them with their labels.

    Args:
        frames: videos, folders or patterns. A single folder is read like a data set of `kind: folder`.
        labels: a folder of label images or an export; None: the labels are below that single folder.
        table: what their ids mean, as in `FootageLabels`.

    Raises:
        UserError: frames cannot be read, there are no labels, or they do not fit the frames.
    """
    root = expanded(frames[0])
    if len(frames) == 1 and root.is_dir():
        file = expanded(table)
        config = OwnFolderConfig(
            root=root, labels=labels and labels.absolute(), table=str(file.absolute()) if file.suffix else table
        )
        files = None if files_with_suffix(root, VIDEO_SUFFIXES) else find_files(config)
        if files is not None and not files.images and bags_in(root) and labels is not None:
            return open_footage(frames, FootageLabels(folder=labels, table=table))
        if files is not None and files.labels:
            return _open_images(files)
        if files is not None and files.images:
            reasons = "".join(f" ({note})" for note in files.notes[1:])
            raise UserError(f"there are no labels in {root}{reasons}: give their folder or export file with --labels")
        footage = as_footage(config)
        frames, labels = footage.patterns, None if footage.labels is None else footage.labels.folder
    if labels is None:
        raise UserError(f"there are no labels in {frames[0]}: give their folder or export file with --labels")
    return open_footage(frames, FootageLabels(folder=labels, table=table))


def open_footage(patterns: Sequence[str], labels: FootageLabels | None) -> Opened:
    """Open videos and folders of frames, and match them with their labels, if there are any."""
    videos, notes = open_videos(patterns)
    sources = [*videos.values()]
    notes += [note for source in sources for note in source.notes]
    are_folders = all(isinstance(source, FolderFrames) for source in sources)
    count = f"{counted(len(sources), 'folder')} of frames" if are_folders else counted(len(sources), "video")
    count = counted(len(sources), "photo") if all(source.count == 1 for source in sources) else count
    if not are_folders and (pictures := [len(source.files) for source in sources if isinstance(source, FolderFrames)]):
        count = f"{counted(len(sources) - len(pictures), 'video')} and {counted(sum(pictures), 'image')}"
    if labels is None:
        return Opened(sources, [{} for _ in sources], [], [f"{count}; no labels", *notes], [*videos])
    matches = match_footage(labels, [*videos], sources)
    notes = [f"{count}; {matches.notes[0]}", *notes, *matches.notes[1:]]
    return Opened(sources, by_video(matches, len(sources)), [*matches.labels.values()], notes, [*videos])


def _open_images(files: Files) -> Opened:
    """Group the images by folder and size, and open each group that has a label as a frame source."""
    labels = {files.root / image: label for image, label in files.labels.items()}
    folders = {photo.parent for photo in labels}
    groups: dict[tuple[Path, tuple[int, int]], list[Path]] = defaultdict(list)
    notes = [*files.notes]
    for photo in (files.root / image.path for image in files.images):
        try:
            if photo.parent in folders:
                groups[photo.parent, image_size(photo)].append(photo)
        except UserError as error:
            if photo in labels:
                raise
            notes.append(f"left out a frame without a label: {error}")
    sources = [FolderFrames(folder, photos) for (folder, _), photos in groups.items() if labels.keys() & {*photos}]
    by_source = [{k: labels[photo] for k, photo in enumerate(source.files) if photo in labels} for source in sources]
    matched = [files.matched[path] for own in by_source for path in own.values()]
    return Opened(sources, by_source, matched, notes, [source.files[0].parent for source in sources])
