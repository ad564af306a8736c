"""Finds the classes of a new project in its labeled source."""

from collections.abc import Sequence
from itertools import count
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_irregularly
from crossfade.core.validation import validated
from crossfade.core.yaml_files import read_text
from crossfade.data.label_space import NO_CLASS
from crossfade.data.rest import BACKGROUND, is_background, rest_name
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import ClassList, OwnClass, check_count, find_classes, list_in, read_classes
from crossfade.labels.exports import EXPORTS, Annotations, read_annotations
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import short
from crossfade.labels.overview import MAX_UNANNOTATED_SHARE, Example, read_examples, share_without_class

HEADER_CHECK_LABELS = 200
"""The last id of a list is looked for in so many labels."""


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
    if given is None and any(map(names_classes, reader.batches.values())):
        return _from_batches(places, reader)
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
    listed = read_classes(file)
    _check_no_header(listed, file, reader)
    return SourceClasses(listed, file)


def _check_no_header(listed: ClassList, file: Path, reader: LabelReader) -> None:
    """Raise a UserError if the first line of a list of names may be a header, which would shift all ids by one.

    The labels then never use the last id. That alone is no sign, since a class may be learned from its name.
    """
    first, *others = (entry.name for entry in listed.classes)
    lines = [plain(line) for line in read_text(file).splitlines() if plain(line)]
    if reader.is_named or len(others) < 2 or lines[0] != plain(first) or rest_name([first, *others]) == first:
        return
    is_set_apart = file.suffix.lower() in (".csv", ".tsv") or (not first.islower() and all(map(str.islower, others)))
    last, sample = max(dict(listed.ids())), spread_irregularly(reader.given, HEADER_CHECK_LABELS)
    if is_set_apart and not any(read_examples([each], reader)[0].counts[last] for each in sample):
        raise UserError(
            f"the first line of {file}, '{first}', may be a header, because no label has the last id, {last}: remove "
            f"that line, or if it is a class, number all lines, as in `0 {first}`"
        )


def names_classes(reader: LabelReader) -> bool:
    """Tell whether some labels come with the names of their classes."""
    return bool(reader.table.listed or reader.exports or reader.frame_tables.files) or any(
        map(names_classes, reader.batches.values())
    )


def _from_batches(places: Sequence[Path], reader: LabelReader) -> SourceClasses:
    """Join the classes of all batches by name, behind those of a list above them."""
    inner = {batch.place.resolve() for batch in reader.batches}
    above = (list_in(place) for place in places if place.resolve() not in inner)
    found = [SourceClasses(read_classes(file), file) for file in above if file]
    for batch, own in reader.batches.items():
        if own.exports or own.frame_tables.files:
            found.append(source_classes([batch.place], own, read_examples(own.given, own), None))
        elif own.table.listed is not None:
            found.append(SourceClasses(own.table.listed, Path(own.table.where)))
    listed, notes = found[0].listed, [note for each in found for note in each.notes]
    for each in found[1:]:
        known, listed = len(listed.classes), _joined(listed, each.listed)
        added = ", ".join(entry.name for entry in listed.classes[known:]) or "no class"
        notes += [f"joined by name with {short(each.where)}, which adds {added}"] * (each.where != found[0].where)
    return SourceClasses(listed, found[0].where, notes)


def _joined(first: ClassList, second: ClassList) -> ClassList:
    """Add the classes and synonyms of the second list that the first lacks, with ids and colors that are free."""
    entries, known, ids = [*first.classes], _names(first), dict(first.ids())
    free = (k for k in count() if k not in ids)
    position = {plain(name): k for k, entry in enumerate(entries) for name in (entry.name, *entry.also)}
    ours, theirs = (rest_name([entry.name for entry in each.classes]) for each in (first, second))
    if ours and theirs and plain(ours) not in _names(second) and plain(theirs) not in known:
        position[plain(theirs)] = position[plain(ours)]
    for entry in second.classes:
        names = entry.name, *entry.also
        new = tuple(name for name in names if plain(name) not in known)
        if same := [position[plain(name)] for name in names if plain(name) in position]:
            entries[same[0]] = entries[same[0]].model_copy(update={"also": entries[same[0]].also + new})
        elif entry.name in new:
            color = None if entry.color in [each.color for each in entries] else entry.color
            entries.append(entry.model_copy(update={"id": next(free), "color": color, "also": new[1:]}))
    if ours and theirs and rest_name([entry.name for entry in entries]) is None:  # as `no_crack` among three classes
        k = position[plain(ours)]
        also = tuple(name for name in (ours, *entries[k].also) if plain(name) != BACKGROUND)
        entries[k] = entries[k].model_copy(update={"name": BACKGROUND, "also": also})
    check_count(len(entries))
    return validated(ClassList, {"classes": entries, "ignored": first.ignored}, "the joined classes")


def _from_export(export: Annotations, file: Path | None, share: float) -> SourceClasses:
    """Take the classes of a list beside an export if it fits, or else the export's own."""
    listed, where, notes = export.class_list(export.has_background() or not export.classes), export.path, []
    if file is not None:
        try:
            listed, where = _covering_list(file, export), file
        except UserError as error:
            notes.append(f"passed over a list of classes, because {error}")
    rest = rest_name([entry.name for entry in listed.classes])
    is_free = rest is not None and plain(rest) not in map(plain, export.used)  # an outlined `other` is an object
    has_background = is_free or any(map(is_background, _names(listed)))
    if has_background or (share <= MAX_UNANNOTATED_SHARE and len(listed.classes) > 1):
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
