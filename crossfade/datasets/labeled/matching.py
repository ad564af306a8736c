"""Finds the labels of frames: label images, or else the export of a labeling tool."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Generic, TypeVar

from crossfade.data.annotations import AnnotatedImage, Annotations, read_annotations
from crossfade.data.annotations.export import ROBOFLOW_ENDING
from crossfade.data.annotations.tree import without_suffix
from crossfade.data.images import image_range
from crossfade.data.video.reader import FrameSource
from crossfade.datasets.folder.pictures import Picture, describe
from crossfade.datasets.labeled.table import IdTable
from crossfade.errors import UserError

Key = TypeVar("Key")
"""The type that identifies a frame, such as a path or (video, frame index)."""


@dataclass(frozen=True)
class Label:
    """The label of one frame.

    Attributes:
        path: its image file. An annotation in an export has none, and gets a name below the export.
        photo: the frame's file, unless it belongs to a video.
        frame: that video, and the index of the frame in it.
        annotation: the export and its entry, from which the label is drawn.
    """

    path: Path
    photo: Path | None = None
    frame: tuple[FrameSource, int] | None = None
    annotation: tuple[Annotations, AnnotatedImage] | None = field(default=None, compare=False)

    @property
    def title(self) -> str:
        """How messages name the label: by its file, or by the picture and the export."""
        return f"label image {self.path}" if self.annotation is None else _title(self.annotation[1])


@dataclass(frozen=True)
class Matches(Generic[Key]):
    """The label of each frame that has one, and sentences about what was left out."""

    labels: Mapping[Key, Label]
    notes: Sequence[str] = ()


def match_at(
    place: Path,
    pictures: Sequence[Picture],
    assign: Callable[[Sequence[Picture]], Mapping[Key, str]],
    table: IdTable | None = None,
    required: bool = True,
) -> Matches[Key]:
    """Match frames with the label images at a path or, if these do not match, with a labeling tool's export there.

    Args:
        place: a folder, or the file of an export.
        pictures: the label images below it.
        assign: returns {frame: path of its label} for some labels, or raises a UserError if they do not fit.
        table: names the classes of an export that has only numbers.
        required: whether labels that cannot be used are an error. Otherwise they are left out with a note.
    """
    problem: UserError | None = None
    if pictures:
        try:
            assigned = assign(pictures)
            labels = {key: Label(place / path) for key, path in assigned.items()}
            return Matches(labels, _describe_unused(place, pictures, {*assigned.values()}))
        except UserError as error:
            problem = error
    try:
        export = read_annotations(place, dict(table.listed.ids()) if table and table.listed else None)
        if export is not None:
            entries = {f"{without_suffix(image.name)}.png": image for image in export.images}
            pictures = [replace(describe(name), origin=_title(own), frame=own.frame) for name, own in entries.items()]
            try:
                assigned = assign(pictures)
            except UserError:
                _refuse_augmented(export)
                raise
            labels = {key: Label(place / path, annotation=(export, entries[path])) for key, path in assigned.items()}
            return Matches(labels, _describe_unused(place, pictures, {*assigned.values()}))
    except UserError as error:
        problem = error
    if problem is not None and required:
        raise problem
    what = f"what looks like labels ({counted(len(pictures), 'file')})" if pictures else "the annotations"
    return Matches({}, [] if problem is None else [f"left out {what} in {short(place)}, because {problem}"])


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
    annotation = next(iter(labels)).annotation
    where = places([label.path for label in labels]) if annotation is None else short(annotation[0].path)
    return f"{counted(len(labels), 'label')} in {where}"


def range_notes(photo: Path) -> list[str]:
    """Return a note on how frames of more than 8 bits are converted, or an empty list for an 8-bit frame."""
    values = image_range(photo)
    return [] if values is None else [f"the frames in {short(photo.parent)} have more than 8 bits: {values}"]


def _title(image: AnnotatedImage) -> str:
    name = image.name if image.frame is None else f"frame {image.frame[1]} of '{image.frame[0]}'"
    return f"the annotation of {name} in {image.where}"


def _refuse_augmented(export: Annotations) -> None:
    """Raise a UserError if Roboflow has made several pictures of one, which cannot all be the frame itself."""
    if any(ROBOFLOW_ENDING.search(image.name) for image in export.images):
        raise UserError(
            f"{export.path} has several copies of the same pictures, which Roboflow may have flipped or cropped: "
            "export a version without augmentations, or use the export's own pictures as the frames"
        )


def _describe_unused(place: Path, pictures: Sequence[Picture], used: Collection[str]) -> list[str]:
    frames = {(p.split, p.folder, p.name) for p in pictures if p.path in used}
    unused = [p for p in pictures if p.path not in used]
    doubles = [p.origin or place / p.path for p in unused if (p.split, p.folder, p.name) in frames]
    strays = [p.origin or place / p.path for p in unused if (p.split, p.folder, p.name) not in frames]
    return left_out(doubles, "file", "the frame has another label") + left_out(strays, "label", "no frame has its name")
