"""Finds the labels of frames: label images, or else the export of a labeling tool.

Names suggest the frames. Where the pictures that the labels were drawn on are at hand, these decide.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.labels.assignment.annotated_pictures import is_image, pictures_of_export, pictures_of_images
from crossfade.labels.assignment.by_picture import Placed, place_by_pictures
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.assignment.notes import describe_placed, describe_unchecked, describe_unused
from crossfade.labels.assignment.stated_videos import find_renamed, length_warnings
from crossfade.labels.batches import with_own_lists
from crossfade.labels.classes.id_table import IdTable
from crossfade.labels.exports import Annotations, read_annotations
from crossfade.labels.exports.annotations import ROBOFLOW_ENDING
from crossfade.labels.exports.tree import PictureFile, without_suffix
from crossfade.labels.exports.voc import ALL_IS_LABELED, is_mask
from crossfade.labels.files.paths import Picture, describe
from crossfade.labels.files.versions import one_version
from crossfade.labels.matches import Label, Matches, annotation_title, counted, short

Assign = Callable[[Sequence[Picture]], Mapping[Place, str]]
"""Returns {frame: path of its label} for some labels by their names, or raises a UserError if these do not fit."""


def match_at(
    place: Path,
    pictures: Sequence[Picture],
    assign: Assign,
    frames: Frames,
    table: IdTable | None = None,
    required: bool = True,
    is_finished: bool = False,
) -> Matches[Place]:
    """Match frames with the label images at a path or, if these do not match, with a labeling tool's export there.

    Args:
        place: a folder, or the file of an export.
        pictures: the label images below it.
        table: names the classes of an export that has only numbers.
        required: whether labels that cannot be used are an error. Otherwise they are left out with a note.
        is_finished: as in `read_annotations`.
    """
    pictures, others = one_version(place, pictures, table)
    named, problem = _by_name(assign, pictures)
    classes = dict(table.listed.ids()) if table and table.listed else None
    try:
        if not named and (export := read_annotations(place, classes, is_finished)) is not None:
            return _match_export(place, export, assign, frames)
        if not pictures:
            return Matches({})
        is_own_folder = [*frames.paths] == [place] and not frames.videos  # all photos in it are frames
        drawn_on = {} if is_own_folder else pictures_of_images(place, pictures, look_beside=not frames.photos)
        labels = {picture: Label(place / picture.path) for picture in pictures}
        found = _match(place, labels, named, problem, drawn_on, frames)
        warnings = [f"warning: {ALL_IS_LABELED}" for each in [*found.labels.values()][:1] if is_mask(each.path)]
        return Matches(with_own_lists(found.labels, place), [*found.notes, *others, *warnings])
    except UserError as error:
        if required:
            raise
        what = f"what looks like labels ({counted(len(pictures), 'file')})" if pictures else "the annotations"
        return Matches({}, [f"left out {what} in {short(place)}, because {error}"])


def _by_name(assign: Assign, pictures: Sequence[Picture]) -> tuple[dict[str, Place], UserError | None]:
    """Return {path of a label: the frame that its name says}, or else why the names do not fit."""
    try:
        return {path: frame for frame, path in assign(pictures).items()} if pictures else {}, None
    except UserError as error:
        return {}, error


def _match_export(place: Path, export: Annotations, assign: Assign, frames: Frames) -> Matches[Place]:
    images = {f"{without_suffix(image.name)}.png": image for image in export.images}
    pictures = [replace(describe(path), origin=annotation_title(own), frame=own.frame) for path, own in images.items()]
    labels = {picture: Label(place / picture.path, annotation=(export, images[picture.path])) for picture in pictures}
    (named, problem), drawn_on = _by_name(assign, pictures), pictures_of_export(place, images)
    if problem is not None:
        _refuse_augmented(export)
    strays = {path: image for path, image in images.items() if path not in named and path not in drawn_on}
    renamed, notes = find_renamed(export, strays, frames, {v for v, _ in named.values()})
    found = _match(place, labels, named | renamed, None if renamed else problem, drawn_on, frames)
    unchecked = {key: each.annotation[1] for key, each in found.labels.items() if each.annotation and not each.copy}
    return Matches(found.labels, [*notes, *found.notes, *length_warnings(export, unchecked, frames)])


def _match(
    place: Path,
    labels: Mapping[Picture, Label],
    named: Mapping[str, Place],
    problem: UserError | None,
    drawn_on: Mapping[str, PictureFile],
    frames: Frames,
) -> Matches[Place]:
    """Give labels the frames that the pictures they were `drawn_on` show, or else those that are `named`.

    Raises:
        UserError: pictures show none of the frames, or there is a `problem` with the names that they do not solve.
    """
    drawn_on = {path: picture for path, picture in drawn_on.items() if is_image(picture)}
    if problem and any(p.path not in drawn_on and p.kind != "other" and not p.colored for p in labels):
        raise problem
    placed = place_by_pictures([*labels], named, drawn_on, frames)
    _refuse_lost(place, placed, named, drawn_on, frames)
    by_path = {picture.path: label for picture, label in labels.items()}
    moved = [path for path, each in placed.found.items() if each.place != named.get(path)]
    unchecked = {path: frame for path, frame in named.items() if path not in placed.found}
    if (wrong := [path for path in moved if path in named]) and (bare := [p for p in unchecked if p not in drawn_on]):
        raise UserError(
            f"{drawn_on[wrong[0]].where} shows {frames.title(placed.found[wrong[0]].place)}, and not the frame that "
            f"its name says, so the names of {counted(len(bare), 'label')} without a picture cannot be trusted, first "
            f"{by_path[bare[0]].title}: add the pictures, or remove these labels"
        )
    chosen = {frame: path for path, frame in unchecked.items()}
    for path, sighting in sorted(placed.found.items(), key=lambda item: (item[1].likeness, item[0])):
        if chosen.setdefault(sighting.place, path) != path and problem:
            raise problem
        by_path[path] = replace(by_path[path], copy=sighting.copy)
    if problem and not chosen:
        raise problem
    notes = describe_placed(placed, moved, drawn_on, frames)
    notes += describe_unchecked({frame: by_path[path] for path, frame in unchecked.items()}, frames)
    notes += describe_unused(place, [*labels], {*chosen.values()}, placed)
    return Matches({frame: by_path[path] for frame, path in chosen.items()}, notes)


def _refuse_augmented(export: Annotations) -> None:
    """Raise a UserError if Roboflow has made several pictures of one, which cannot all be the frame itself."""
    if any(ROBOFLOW_ENDING.search(image.name) for image in export.images):
        raise UserError(
            f"{export.path} has several copies of the same pictures, which Roboflow may have flipped or cropped: "
            "export a version without augmentations, or use the export's own pictures as the frames"
        )


def _refuse_lost(
    place: Path, placed: Placed, named: Collection[str], drawn_on: Mapping[str, PictureFile], frames: Frames
) -> None:
    """Raise a UserError for pictures that show none of the frames, unless they may be of footage that was not given."""
    if lost := [path for path in placed.lost if path in named or not (named or placed.found)]:
        others = f" and {len(frames.paths) - 1} more" if len(frames.paths) > 1 else ""
        raise UserError(
            f"no frame of {short(frames.paths[0])}{others} looks like the picture of {len(lost)} of the "
            f"{counted(len(drawn_on), 'label')} in {short(place)}, first {short(Path(drawn_on[lost[0]].where))}: give "
            "the frames that were labeled or, if the labels fit these all the same, a copy without the pictures"
        )
