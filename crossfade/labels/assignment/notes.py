"""Tells the user how labels found their frames, what was assumed, and which labels were left out."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import groupby
from pathlib import Path

from crossfade.labels.assignment.by_picture import Placed
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.exports.tree import PictureFile
from crossfade.labels.files.paths import Picture
from crossfade.labels.matches import Label, counted, left_out, short

MIN_COUNTED_LABELS = 3
"""If this many labels or more are those of the first frames of a longer video, their numbers may only count them."""


def describe_placed(
    placed: Placed, moved: Sequence[str], drawn_on: Mapping[str, PictureFile], frames: Frames
) -> list[str]:
    """Say what the pictures have shown; `moved` are the labels whose names say other frames, or none."""

    def first(paths: Sequence[str]) -> str:
        picture, sighting = drawn_on[paths[0]], placed.found[paths[0]]
        return f"first {short(Path(picture.where))}, which shows {frames.title(sighting.place)}"

    notes = []
    if moved:
        notes.append(f"found the frames of {counted(len(moved), 'label')} by picture, not by name; {first(moved)}")
    elif placed.found:
        notes.append(f"checked the frames of {counted(len(placed.found), 'label')} by picture")
    if changed := [path for path, sighting in placed.found.items() if not sighting.likeness.is_copy]:
        notes.append(
            f"warning: picture and frame differ for {counted(len(changed), 'label')}, although no other frame is "
            f"closer; {first(changed)}: unless it was retouched, give the frames that were labeled"
        )
    return notes


def describe_unchecked(labels: Mapping[Place, Label], frames: Frames) -> list[str]:
    """Say what was assumed about the labels of videos that have no picture."""
    numbered = sorted(frame for frame in labels if frame[0] in frames.videos)
    if not numbered:
        return []
    notes = [
        f"assumed: {labels[numbered[0]].title} is of {frames.title(numbered[0])}, counted from 0, as no picture is "
        "there to check it" + (f"; likewise {len(numbered) - 1} more" if len(numbered) > 1 else "")
    ]
    for v, group in groupby(numbered, lambda frame: frame[0]):
        numbers = [k for _, k in group]
        is_stated = (annotation := labels[v, numbers[0]].annotation) is not None and annotation[1].frame is not None
        is_counted = (
            numbers[-1] <= len(numbers) and MIN_COUNTED_LABELS <= len(numbers) <= (frames.videos[v].count or 0) / 2
        )
        if is_counted and not is_stated:
            notes.append(
                f"warning: only the frames {numbers[0]} to {numbers[-1]} of {frames.paths[v].name} have labels: if "
                "these numbers count pictures that were extracted from it, put those pictures among the labels"
            )
    return notes


def describe_unused(place: Path, pictures: Sequence[Picture], used: Collection[str], placed: Placed) -> list[str]:
    """Count the labels that are not `used`, by the reason."""
    frames, lost = {(p.split, p.folder, p.name) for p in pictures if p.path in used}, {*placed.lost}
    reasons: dict[tuple[str, str], list[Path | str]] = defaultdict(list)
    for picture in (p for p in pictures if p.path not in used):
        if picture.path in placed.found or (picture.split, picture.folder, picture.name) in frames:
            reason = "file", "the frame has another label"
        else:
            reason = "label", "no frame looks like its picture" if picture.path in lost else "no frame has its name"
        reasons[reason].append(picture.origin or place / picture.path)
    return [note for reason, files in sorted(reasons.items()) for note in left_out(files, *reason)]
