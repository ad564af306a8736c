"""Classifies the image files below a folder as frames, labels or other files, first by name and then by content."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from crossfade.labels.exports import read_annotations
from crossfade.labels.files.arrays import sort_arrays
from crossfade.labels.files.passes import Passes, find_passes
from crossfade.labels.files.paths import Picture, describe, is_named_by_chance, list_pictures, sort_out
from crossfade.media.images import IMAGE_SUFFIXES
from crossfade.media.pictures.array_formats import ARRAY_SUFFIXES, is_array
from crossfade.media.pictures.content import contents_of, is_jpeg, views_among


@dataclass(frozen=True)
class Sorted:
    """The image files below a folder, grouped by kind; each group is in the order of `list_pictures`.

    Attributes:
        images: the frames.
        labels: the files whose paths mark them as labels.
        masks: the files that look like labels, although their paths do not say so.
        others: the rest, such as depth maps.
        are_flat: whether all frames consist of a few flat colors, like label images or untextured renderings.
        passes: other pictures of the frames that only their numbers give away, such as normals.
        owners: {path of a mask: the frame whose number it has}, where their names differ otherwise.
        arrays: {reason: files of arrays that are not read}.
    """

    images: Sequence[Picture]
    labels: Sequence[Picture]
    masks: Sequence[Picture]
    others: Sequence[Picture]
    are_flat: bool
    passes: Sequence[Picture] = ()
    owners: Mapping[str, Picture] = field(default_factory=dict)
    arrays: Mapping[str, Sequence[Picture]] = field(default_factory=dict)


def sort_pictures(root: Path, chosen: str | None = None, without: Path | None = None) -> Sorted:
    """Classify the image files below `root`, except for those below `without`.

    Names decide first, and the content corrects them: an image of a few flat colors is not a frame if it is a view of
    a photo and has no label itself, and a photo is not a label unless it shares its name with a frame. `chosen`, a
    folder or a glob pattern, selects the frames explicitly.
    """
    paths = list_pictures(root, (*IMAGE_SUFFIXES, *ARRAY_SUFFIXES))
    if without is not None and without.is_relative_to(root):
        paths = [path for path in paths if not path.startswith(f"{without.relative_to(root).as_posix()}/")]
    found = _sort_images(root, [path for path in paths if not is_array(path)], chosen)
    paths = [path for path in paths if is_array(path)]
    if found.images and found.labels:  # label images come first, because arrays beside them may be anything
        return replace(found, arrays={"the labels are images, and it is an array": [*map(describe, paths)]})
    arrays = sort_arrays(root, paths)
    frames = arrays.images if chosen is None else sort_out([p.path for p in arrays.images], chosen)[0]
    return replace(found, images=found.images or frames, labels=found.labels or arrays.labels, arrays=arrays.unused)


def _sort_images(root: Path, paths: Sequence[str], chosen: str | None) -> Sorted:
    pictures = [describe(path) for path in paths]
    images, labels = map(set, sort_out(paths, chosen))
    masks: set[Picture] = set()
    are_flat, passes = False, Passes(set(), {})
    if chosen is None:
        found = contents_of(root / p.path for p in pictures if not (p in images and is_jpeg(p.path)))
        content = {p: found.get(root / p.path, "photo") for p in pictures}
        passes = find_passes([p for p in pictures if p in images or p.kind != "image"], content)
        pictures, images = [p for p in pictures if p not in passes.others], images - passes.others
        photos = {p for p in pictures if content[p] == "photo" or (is_jpeg(p.path) and content[p] != "mask")}
        frames = {(p.split, p.folder, p.bare_name) for p in images if content[p] != "mask"}
        alone = {p for p in photos if not {(p.split, p.folder, p.bare_name), (p.split, "", p.bare_name)} & frames}
        images |= {p for p in alone if (p.kind == "label" and not p.colored) or is_named_by_chance(p.path)}
        images = images or alone
        flat = {p for p in images if content[p] == "mask"}
        labeled = {(p.split, p.folder, p.bare_name) for p in labels} - frames
        doubtful = {Path(p.path): p for p in flat if (p.split, p.folder, p.bare_name) not in labeled}
        masks = {doubtful[path] for path in views_among(doubtful, [Path(p.path) for p in images & photos])}
        masks |= flat & passes.masks.keys() if images & photos else set()
        are_flat = bool(images) and flat == images
        images, labels = images - masks, labels - images
    return Sorted(
        [p for p in pictures if p in images],
        [p for p in pictures if p in labels],
        [replace(p, kind="label") for p in pictures if p in masks],
        [p for p in pictures if p not in images and p not in labels and p not in masks],
        are_flat,
        sorted(passes.others, key=lambda p: p.path),
        {mask.path: frame for mask, frame in passes.masks.items()},
    )


def label_pictures(place: Path, frames: Sequence[Path] = ()) -> list[Picture]:
    """List the image files in the user's label folder, leaving out the `frames` and other photos.

    If all files look like photos or are JPEGs, all are listed, so that `LabelReader` can report what is wrong with
    them. Photos that a labeling tool has exported with its annotations are never listed. Arrays are listed if no
    image looks like a label.
    """
    folders = {folder: folder.resolve() for folder in {frame.parent for frame in frames}}
    taken, real = {folders[frame.parent] / frame.name for frame in frames}, place.resolve()
    paths = [path for path in list_pictures(place, IMAGE_SUFFIXES) if real / path not in taken]
    contents = contents_of(place / path for path in paths if not is_jpeg(path))
    pictures = [describe(path) for path in paths]
    kept = [p for p in pictures if contents.get(place / p.path, "photo") != "photo" or _is_called_label(p)]
    arrays = [] if any(p.kind != "other" for p in kept) else list_pictures(place, ARRAY_SUFFIXES)
    if kept and not arrays:
        return kept
    if (pictures or arrays) and read_annotations(place) is not None:
        return []
    return sort_arrays(place, arrays).labels or kept or [*map(describe, arrays)] or pictures


def _is_called_label(picture: Picture) -> bool:
    return picture.kind == "label" and not is_jpeg(picture.path)
