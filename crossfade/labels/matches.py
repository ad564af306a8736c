"""Labels that have been matched with their frames, and the phrases in which messages speak of them."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Generic, NamedTuple, TypeVar

from crossfade.labels.assignment.picture_search import Copy
from crossfade.labels.exports import AnnotatedImage, Annotations
from crossfade.media.images import image_range
from crossfade.media.video.reader import FrameSource

Key = TypeVar("Key")
"""The type that identifies a frame, such as a path or (video, frame index)."""


class Batch(NamedTuple):
    """Labels that are read apart from the others: their folder or export, and their label mapping if they have one."""

    place: Path = Path()
    table: str | None = None


@dataclass(frozen=True)
class Label:
    """The label of one frame.

    Attributes:
        path: its image file. An annotation in an export has none, and gets a name below the export.
        photo: the frame's file, unless it belongs to a video.
        frame: that video, and the index of the frame in it.
        annotation: the export and its entry, from which the label is drawn.
        copy: the picture that the label was drawn on, if that is known to be a copy of the frame.
        batch: the batch that it belongs to, if the data set has several.
    """

    path: Path
    photo: Path | None = None
    frame: tuple[FrameSource, int] | None = None
    annotation: tuple[Annotations, AnnotatedImage] | None = field(default=None, compare=False)
    copy: Copy | None = field(default=None, compare=False)
    batch: Batch | None = field(default=None, compare=False, repr=False)

    @property
    def title(self) -> str:
        """How messages name the label: by its file, or by the picture and the export."""
        return f"label image {short(self.path)}" if self.annotation is None else annotation_title(self.annotation[1])


@dataclass(frozen=True)
class Matches(Generic[Key]):
    """The label of each frame that has one, and sentences about what was left out."""

    labels: Mapping[Key, Label]
    notes: Sequence[str] = ()


def counted(count: int, noun: str) -> str:
    """Format a count with its noun, such as "1 label" or "3 labels"."""
    return f"{count} {noun}{'s' * (count != 1)}"


def short(path: Path) -> Path:
    """Return a path relative to the current folder if it lies below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path


def left_out(files: Sequence[Path | str], noun: str, reason: str) -> list[str]:
    """Return a list with one note that says why `files` were skipped, or an empty list if `files` is empty."""
    first = [short(file) if isinstance(file, Path) else file for file in files[:1]]
    return [f"left out {counted(len(files), noun)}, first {first[0]}: {reason}"] if files else []


def places(files: Collection[Path]) -> str:
    """Describe where files are: the names of up to three folders, or else the number of folders and the first one."""
    folders = [str(short(folder)) for folder in dict.fromkeys(file.parent for file in files)]
    return ", ".join(folders) if len(folders) <= 3 else f"{len(folders)} folders such as {folders[0]}"


def label_count(labels: Collection[Label]) -> str:
    """Describe how many labels there are and where, such as "12 labels in masks"."""
    if not labels:
        return "no labels"
    batches: dict[Batch | None, list[Label]] = {}
    for label in labels:
        batches.setdefault(label.batch, []).append(label)
    where = (
        str(short(own[0].annotation[0].path)) if own[0].annotation else places([label.path for label in own])
        for own in batches.values()
    )
    return f"{counted(len(labels), 'label')} in {', '.join(where)}"


def range_notes(photo: Path) -> list[str]:
    """Return a note on how frames of more than 8 bits are converted, or an empty list for an 8-bit frame."""
    values = image_range(photo)
    return [] if values is None else [f"the frames in {short(photo.parent)} have more than 8 bits: {values}"]


def annotation_title(image: AnnotatedImage) -> str:
    """Name an annotation, which has no file of its own, by its picture and its export."""
    name = image.name if image.frame is None else f"frame {image.frame[1]} of '{image.frame[0]}'"
    return f"the annotation of {name} in {image.where}"
