"""Checks the videos that CVAT's XML names against those that were given, where no picture can tell."""

import filecmp
from collections import defaultdict
from collections.abc import Collection, Mapping
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.data.spelling import plain
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.exports import AnnotatedImage, Annotations
from crossfade.labels.masks.exif_rotation import border_contrast
from crossfade.media.pictures.likeness import have_same_proportions
from crossfade.media.video.reader import FrameSource
from crossfade.media.video.tracks import file_of, name_of

SAMPLED_LABELS = 8
MIN_BORDER_CONTRAST = 1.2
"""The `border_contrast` of street labels is 1.25 to 1.5 on their frames, 1.1 a second later, and 1 on other scenes."""
LENGTH_TOLERANCE = 2, 0.01
"""Frames, and a share of all frames, by which decoders and the headers of files disagree about a video's length."""


def find_renamed(
    export: Annotations, images: Mapping[str, AnnotatedImage], frames: Frames, labeled: Collection[int]
) -> tuple[dict[str, Place], list[str]]:
    """Find the videos that were renamed since they were annotated, among those that are not `labeled` yet.

    Args:
        images: the annotations that have neither a frame nor a picture.

    Returns:
        The frames of these annotations, by the same keys, and sentences on what was assumed.

    Raises:
        UserError: no video has a label, and none is the one that the export names.
    """
    given = {plain(name_of(frames.paths[v]).name) for v in frames.videos}
    numbers: dict[str, dict[str, int]] = defaultdict(dict)
    for key, image in images.items():
        if image.frame and plain(image.frame[0]) not in given:
            numbers[image.frame[0]][key] = image.frame[1]
    free = [v for v in frames.videos if v not in labeled]
    found: dict[str, Place] = {}
    notes, refusals = [], []
    for name, own in numbers.items():
        file, annotated = export.videos[name].file, {k: images[key] for key, k in own.items()}
        doubts = {v: _doubt(export, name, annotated, frames.paths[v], frames.videos[v]) for v in free}
        if len(fitting := [v for v in free if doubts[v] is None]) == 1:
            free.remove(v := fitting[0])
            found |= {key: (v, k) for key, k in own.items()}
            notes.append(f"assumed: {frames.paths[v].name} is the annotated video {file} under another name")
        elif free:
            reason = f"which {frames.paths[free[0]].name} does not seem to be: {doubts[free[0]]}"
            refusals.append(
                f"{export.path} is of the video {file}, {'and several videos may be it' if fitting else reason}; give "
                f"that video or, if it was renamed, call it {file} again or correct <source> in the export"
            )
    if refusals and not found and not labeled:
        raise UserError(refusals[0])
    return found, notes


def length_warnings(export: Annotations, placed: Mapping[Place, AnnotatedImage], frames: Frames) -> list[str]:
    """Warn of the videos that have annotations, but not the length that the export states."""
    pairs = dict.fromkeys((image.frame[0], v) for (v, _), image in placed.items() if image.frame and v in frames.videos)
    return [
        f"warning: {problem}: check that {frames.paths[v].name} is the video that was annotated"
        for name, v in pairs
        if (problem := _other_length(export.videos[name].length, frames.videos[v]))
    ]


def _doubt(
    export: Annotations, name: str, images: Mapping[int, AnnotatedImage], path: Path, video: FrameSource
) -> str | None:
    """Say why a video is not the one called `name`, of which `images` annotate frames; None if it seems to be."""
    stated, size = export.videos[name], next(iter(images.values())).size
    for other in (folder / stated.file for folder in (path.parent, export.path.parent, Path())):
        if other.is_file():
            return None if filecmp.cmp(other, file_of(path), shallow=False) else f"there is another file {other}"
    if size is not None and not have_same_proportions(size, video.size):
        return f"the annotated frames have {size[1]}x{size[0]} pixels, and its own {video.size[1]}x{video.size[0]}"
    if problem := _other_length(stated.length, video):
        return problem
    if video.count and max(images) >= video.count + LENGTH_TOLERANCE[0]:
        return f"it has no frame {max(images)}"
    sample = video.picked(spread_evenly(sorted(images), SAMPLED_LABELS))
    pairs = ((rgb, export.draw(images[k], images[k].size or video.size)) for k, _, rgb in sample)
    return None if border_contrast(pairs) >= MIN_BORDER_CONTRAST else "the labels do not follow the edges in its frames"


def _other_length(length: int | None, video: FrameSource) -> str | None:
    if not length or not video.count or abs(length - video.count) <= LENGTH_TOLERANCE[0] + LENGTH_TOLERANCE[1] * length:
        return None
    return f"the annotated task has {length} frames, and the video {video.count}"
