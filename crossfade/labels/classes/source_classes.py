"""Finds the classes of a new project in its labeled source."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.data.label_space import NO_CLASS, plain
from crossfade.errors import UserError
from crossfade.labels.classes.class_list import ClassList, OwnClass, find_classes, read_classes
from crossfade.labels.exports import EXPORTS, Annotations, read_annotations
from crossfade.labels.exports.annotations import BACKGROUND
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import short
from crossfade.labels.overview import MAX_UNANNOTATED_SHARE, Example, share_without_class


class SourceClasses(NamedTuple):
    """A list of classes, the file or folder that it is from, and sentences about what was assumed."""

    listed: ClassList
    where: Path
    notes: Sequence[str] = ()


def source_classes(
    places: Sequence[Path], reader: LabelReader, examples: Sequence[Example], given: Path | None
) -> SourceClasses:
    """Return the classes in the file `given`, or else in a class list in one of `places`, or else in the labels.

    Raises:
        UserError: no file lists the classes.
    """
    share = share_without_class(examples, reader)
    file = given or next(filter(None, map(find_classes, places)), None)
    tables = reader.frame_tables.files
    if tables and (file is None or file.name in {table.name for table in tables}):
        return _from_frame_tables(reader, examples, share)
    export = read_annotations(given) if given and given.suffix.lower() in EXPORTS else None
    if export is not None:
        return _from_export(export, None, share)
    if given is None and reader.exports:
        return _from_export(reader.exports[0], file, share)
    if file is None:
        raise UserError(
            f"no file in {places[-1]} lists the classes: give a file with one class per line with --classes"
        )
    return SourceClasses(read_classes(file), file)


def _from_export(export: Annotations, file: Path | None, share: float) -> SourceClasses:
    """Take the classes of a list beside an export if it fits, or else the export's own."""
    listed, where, notes = export.class_list(export.has_background()), export.path, []
    if file is not None:
        try:
            listed, where = _covering_list(file, export), file
        except UserError as error:
            notes.append(f"passed over a list of classes, because {error}")
    if BACKGROUND in _names(listed) or (share <= MAX_UNANNOTATED_SHARE and len(listed.classes) > 1):
        return SourceClasses(listed, where, notes)
    listed = listed.model_copy(update={"classes": (OwnClass(name=BACKGROUND), *listed.classes)})
    return SourceClasses(_numbered(listed), where, [*notes, _assumed_background(share)])


def _covering_list(file: Path, export: Annotations) -> ClassList:
    """Read a class list; UserError if it lacks a class that the export uses."""
    listed = read_classes(file)
    known = _names(listed)
    for region in (region for image in export.images for region in image.regions):
        if plain(region.name) not in known and not NO_CLASS.fullmatch(plain(region.name)):
            raise UserError(f"{short(file)} lacks '{region.name}': add it")
    return listed


def _from_frame_tables(reader: LabelReader, examples: Sequence[Example], share: float) -> SourceClasses:
    """List the classes of all tables. Isaac Sim's names for "nothing" are listed whether or not a frame shows them."""
    tables = reader.frame_tables
    present = np.flatnonzero(np.sum([example.counts for example in examples], 0)).tolist()
    colors = {name: key[:3] for key, name in (tables.common or {}).items() if isinstance(key, tuple)}
    ids = {name: key for key, name in (tables.common or {}).items() if isinstance(key, int) and key < 256}
    names = [name for name in tables.names if not NO_CLASS.fullmatch(plain(name))]
    entries: list[dict[str, object]] = [
        {"name": name, "id": ids.get(name), "color": colors.get(name)} for name in names
    ]
    notes = []
    if share > MAX_UNANNOTATED_SHARE or len(names) < 2:
        others = [name for name in tables.names if name not in names and plain(name) != BACKGROUND]
        entries.insert(0, {"name": BACKGROUND, "id": None, "also": others})
        notes.append(_assumed_background(share))
    elif any(plain(reader.stored_as(k)) == BACKGROUND for k in present):
        entries.insert(0, {"name": BACKGROUND, "id": None})
    listed = ClassList.model_validate({"classes": entries})
    return SourceClasses(listed if ids else _numbered(listed), min(tables.files).parent, notes)


def _names(listed: ClassList) -> set[str]:
    """Return the normalized names that a list gives to a class or ignores."""
    names = [name for entry in listed.classes for name in (entry.name, *entry.also)]
    return {plain(str(name)) for name in (*names, *listed.ignored)}


def _numbered(listed: ClassList) -> ClassList:
    """Give each class its position as its id, for the label images that a target may have."""
    entries = [entry.model_copy(update={"id": k}) for k, entry in enumerate(listed.classes)]
    return ClassList(classes=tuple(entries), ignored=tuple(name for name in listed.ignored if isinstance(name, str)))


def _assumed_background(share: float) -> str:
    return (
        f"assumed: the {share:.0%} of the source's pixels that no label covers are the class '{BACKGROUND}'; to ignore "
        "them, give --classes a list without it"
    )
