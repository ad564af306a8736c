"""Shows the user how frames and labels were interpreted, as a short summary and as a preview image."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError, error_context
from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.data import visualization
from crossfade.data.checks import check_colors
from crossfade.data.label_space import IGNORE, NO_CLASS, OWN, UNPAINTED, LabelSpace
from crossfade.data.rest import is_background
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import list_in, read_classes
from crossfade.labels.exports.annotations import Annotations
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, counted, short
from crossfade.labels.subset import frame_size, shown_classes
from crossfade.media.fonts import drawn_name
from crossfade.media.images import read_image

CHECKED_LABELS = 24
"""Number of labels that are read and checked up front."""
SEARCHED_LABELS = 300
"""Number of labels among which a rare class is sought."""
MAX_EXAMPLE_HEIGHT = 720
"""Height in pixels to which larger examples are downscaled."""
MAX_LISTED_IDS = 32
"""Maximum number of ids in the printed label mapping."""
MAX_UNANNOTATED_SHARE = 0.2
"""Labels that leave more of the pixels without a class are of objects; the gaps of dense labels are smaller."""
SHEET = "labels_preview.png"
"""The default file name of the preview image."""
PREVIEW_FRAMES, PREVIEW_HEIGHT = 4, 240
"""Number of frames in a row of the preview image, and their height in pixels."""


@dataclass(frozen=True)
class Example:
    """A frame with its label.

    Attributes:
        name: the name of the frame.
        path: its label; None if it has none.
        image: (H, W, 3) uint8 RGB.
        ids: (H, W) uint8, as `LabelReader.read` returns them.
        counts: (256,) number of pixels of each id before the label was reduced to the size of `image`.
    """

    name: str
    path: Path | None
    image: np.ndarray
    ids: np.ndarray
    counts: np.ndarray

    @classmethod
    def of(cls, name: str, image: np.ndarray, path: Path | None = None, ids: np.ndarray | None = None) -> "Example":
        """Create an example, downscaled to at most `MAX_EXAMPLE_HEIGHT` rows. Without `ids`, all pixels are ignored."""
        ids = np.full(image.shape[:2], IGNORE, np.uint8) if ids is None else ids
        height, counts = min(MAX_EXAMPLE_HEIGHT, len(image)), np.bincount(ids.ravel(), minlength=256)
        return cls(name, path, visualization.fit(image, height), visualization.fit(ids, height, nearest=True), counts)


def read_examples(labels: Sequence[Label], reader: LabelReader, count: int = CHECKED_LABELS) -> list[Example]:
    """Read a sample of `count` labels with their frames; raises UserError if one of them cannot be used."""
    examples = []
    for label, image in _with_frames(spread_irregularly(labels, count)):
        name = label.photo.name if label.photo else label.path.stem
        examples.append(Example.of(name, image, label.path, reader.read(label.path, (image.shape[0], image.shape[1]))))
    return examples


def read_classes_at_full_size(labels: Sequence[Label], reader: LabelReader, space: LabelSpace) -> list[np.ndarray]:
    """Read some labels as (H, W) uint8 class ids of a label space; those without a class are ignored.

    They are spread over all labels, and one more is sought for each class that these lack.
    """
    classes = len(space.classes)

    def read(label: Label) -> np.ndarray:
        raw = reader.read(label.path, frame_size(label))  # first, because colors get their ids as they are met
        ids = space.table(reader.labels)[raw]
        return np.where(ids < classes, ids, IGNORE).astype(np.uint8)

    found = [*map(read, spread_irregularly(labels, CHECKED_LABELS))]
    lacking = {*range(classes)}.difference(*map(shown_classes, found))
    for label in spread_irregularly(labels, SEARCHED_LABELS) if len(labels) > CHECKED_LABELS else ():
        if not lacking:
            break
        if lacking & (shown := shown_classes(ids := read(label))):
            found.append(ids)
            lacking -= shown
    return found


def _with_frames(labels: Sequence[Label]) -> Iterator[tuple[Label, np.ndarray]]:
    """Yield labels with their frames, reading each video once."""
    for source, group in groupby(labels, lambda label: label.frame and label.frame[0]):
        members = [*group]
        yield from ((label, read_image(label.photo.parent, label.photo.name)) for label in members if label.photo)
        wanted = {label.frame[1]: label for label in members if label.frame}
        for k, _, image in source.picked({*wanted}) if source else ():
            yield wanted.pop(k), image
        for k, label in wanted.items():
            raise UserError(f"{label.title} labels frame {k}, which its video does not have: rename it")


def classes_of(example: Example, reader: LabelReader, space: LabelSpace) -> np.ndarray:
    """Map an example's label to the class ids of a label space; raises UserError for an id without a mapping."""
    space.map(np.flatnonzero(example.counts).astype(np.uint8), reader.labels, str(example.path))
    return np.asarray(space.table(reader.labels)[example.ids])


def share_without_class(examples: Sequence[Example], reader: LabelReader, space: LabelSpace | None = None) -> float:
    """Return the fraction of the pixels that labels with named classes leave as background or unlabeled.

    With a label space, only those count that it ignores.
    """
    counts = np.sum([example.counts for example in examples], 0)
    names = {k: reader.stored_as(k) for k in np.flatnonzero(counts).tolist()}
    bare = [k for k, name in names.items() if NO_CLASS.fullmatch(plain(name)) or name.startswith(UNPAINTED)]
    bare = [k for k in bare if space is None or space.table(reader.labels)[k] == IGNORE]
    return float(counts[bare].sum() / counts.sum()) if reader.exports or reader.frame_tables.files else 0.0


def is_black_and_white(examples: Sequence[Example], reader: LabelReader, space: LabelSpace | None = None) -> bool:
    """Return whether the labels are black-and-white masks.

    If `space` is given, the result is True only if it also has two classes and maps white to the ignore label.
    """
    present = np.flatnonzero(np.sum([example.counts for example in examples], 0)).tolist()
    is_binary = {*map(reader.stored_as, present)} in ({"0", "255"}, {"#000000", "#ffffff"})
    if space is None or not is_binary:
        return is_binary
    return len(space.classes) == 2 and IGNORE in present and space.table(reader.labels)[IGNORE] == IGNORE


def mapping_lines(examples: Sequence[Example], reader: LabelReader, space: LabelSpace) -> list[str]:
    """Describe which class each id, color or name in the examples maps to, and its fraction of the pixels.

    Raises:
        UserError: an id means no class, or the palette of the labels contradicts the colors of the classes.
    """
    if reader.batches:
        return [*_lines_of_batches(reader, space)]
    for example in examples:
        classes_of(example, reader, space)
    _check_palette(reader, space)
    counts, table = np.sum([example.counts for example in examples], 0), space.table(reader.labels)
    present = np.flatnonzero(counts)
    entries = []
    for k in sorted(present[np.argsort(-counts[present], kind="stable")[:MAX_LISTED_IDS]].tolist()):
        stored, name = reader.stored_as(k), "ignored" if table[k] == IGNORE else space.classes[table[k]]
        share = 100 * counts[k] / counts.sum()
        meaning = name if plain(stored) == plain(name) else f"{stored} = {name}"
        entries.append(f"{meaning} ({f'{share:.0f}' if share >= 1 else '<1'}%)")
    more = f", and {len(present) - MAX_LISTED_IDS} more" if len(present) > MAX_LISTED_IDS else ""
    has_background = space.background != IGNORE
    said = [sentence for export in reader.exports for sentence in export.sentences(has_background)]
    said += reader.assumptions
    colors = {reader.stored_as(k): table[k] for k in present.tolist() if reader.stored_as(k).startswith("#")}
    mapping = json.loads(reader.labels).values() if colors else ()
    said += [
        f"assumed: {color} is the color of {space.classes[k]}, from which it differs very little"
        for color, k in colors.items()
        if k != IGNORE and color in mapping and plain(color) not in space.names
    ]
    said.append(f"classes in {counted(len(examples), 'checked label')}: {', '.join(entries)}{more}")
    bare = share_without_class(examples, reader, space)
    if bare > MAX_UNANNOTATED_SHARE and (reader.frame_tables.files or not has_background):
        entry = "background = unlabelled" if reader.frame_tables.files else "background"
        said.append(
            f"warning: no label covers {bare:.0%} of the pixels, so mistakes there are neither trained on nor scored: "
            f"if only objects are labeled, the classes need the entry `{entry}`, as in --classes of init and adapt"
        )
    elif (ignored := _ignored_background(counts, reader, space)) > MAX_UNANNOTATED_SHARE:
        said.append(
            f"warning: the labels' background ({ignored:.0%} of the pixels) is no class of '{space.name}', so objects "
            "that are wrongly found there are neither trained away nor scored: use a model or classes with `background`"
        )
    if has_background and counts[table == space.background].any():
        said += _warn_of_unlisted(reader, space)
    if is_black_and_white(examples, reader, space):
        said.append(f"warning: {white_is_ignored(space)}")
    return said


def _warn_of_unlisted(reader: LabelReader, space: LabelSpace) -> list[str]:
    """Warn of the classes that the labels' own list lacks, and that may therefore be a part of their background."""
    place, listed = reader.given[0].path.parent, reader.table.listed
    way = "call the background `unlabeled` in their list" if listed else "give them an ignored id, such as 255"
    if listed is None and (file := list_in(place) or list_in(place.parent)):
        with suppress(UserError):
            listed = read_classes(file)
    names = [*reader.frame_tables.names] or [entry.name for entry in (listed.classes if listed else ())]
    lists = {place: names}
    if reader.exports:
        lists, way = dict(_lists_of_exports(reader.exports)), "draw boxes around them, which are ignored"
    places: dict[str, list[str]] = {}
    for place, names in lists.items():
        known = {space.names.get(plain(reader.table.renamed(name) or "")) for name in names} - {None, space.background}
        lacking = ", ".join(name for k, name in enumerate(space.classes) if k not in {*known, space.background})
        if known and lacking:
            places.setdefault(lacking, []).append(str(short(place)))
    return [
        f"warning: the labels in {first}{f' and {len(more)} more' if more else ''} do not list {lacking}, so such "
        f"things count as background there: if the pictures show any, label them, or {way}"
        for lacking, (first, *more) in places.items()
    ]


def _lists_of_exports(exports: Sequence[Annotations]) -> Iterator[tuple[Path, list[str]]]:
    """Yield each export with the classes that it lists or has boxes of; a later round may list more than the first."""
    for each in exports:
        boxed = list({region.name for image in each.images for region in image.rough})
        lists = each.lists if len(each.lists) > 1 else {str(each.path): {*each.classes}}
        yield from ((Path(where), [*names, *boxed]) for where, names in lists.items())


def _lines_of_batches(reader: LabelReader, space: LabelSpace) -> Iterator[str]:
    for batch, own in reader.batches.items():
        with error_context(where := str(short(batch.place))):
            lines = mapping_lines(read_examples(own.given, own), own, space)
        if batch.table is None and not own.is_named:
            yield f"assumed: labels in {where} without a list of classes use the ids of {own.table.where}"
        yield from (f"{where}: {line}" for line in lines)


def _ignored_background(counts: np.ndarray, reader: LabelReader, space: LabelSpace) -> float:
    """Return the fraction of the pixels, by their `counts` (256,), that are named background and yet are ignored."""
    names = json.loads(reader.labels) if reader.labels.startswith("{") else {}
    ids = [int(k) for k, name in names.items() if is_background(name or "")]
    return float(counts[ids][space.table(reader.labels)[ids] == IGNORE].sum() / counts.sum())


def white_is_ignored(space: LabelSpace) -> str:
    """Return the warning that white pixels of binary masks are ignored, with advice on how to make them a class."""
    lines = f"`0 {space.classes[0]}` and `255 {space.classes[1]}`"
    return f"the labels are black and white, and white is ignored: if it is a class, list the classes as {lines}"


def _check_palette(reader: LabelReader, space: LabelSpace) -> None:
    """Raise a UserError if the palette of the labels contradicts the colors in the user's class list."""
    colors, listed, own = reader.table.palette.colors, reader.table.listed, None
    if listed is not None and any(entry.color for entry in listed.classes):
        with suppress(UserError):  # A list of one class is not a valid label space, and has no colors to confuse.
            own = listed.label_space(OWN)
    elif reader.table.labels == OWN:
        own = space
    if colors and own is not None:
        check_colors(colors, own, "the label images")


def sheet_rows(title: str, examples: Sequence[Example], reader: LabelReader | None, space: LabelSpace) -> np.ndarray:
    """Draw the preview: a row of frames and, unless `reader` is None, a row with label overlays and a legend."""
    shown = spread_evenly(examples, PREVIEW_FRAMES)
    images = [visualization.fit(example.image, PREVIEW_HEIGHT) for example in shown]
    rows = [visualization.strip(images, [f"{title}: {example.name}" for example in shown])]
    if reader is not None:
        labels = [visualization.fit(classes_of(e, reader, space), PREVIEW_HEIGHT, nearest=True) for e in shown]
        painted = [visualization.overlay(*both, space.overlay_colors, 0.6) for both in zip(images, labels, strict=True)]
        rows.append(visualization.strip(painted, ["label (no color: ignored)"] * len(shown)))
        present = sorted({k for label in labels for k in np.unique(label).tolist()} - {IGNORE})
        names = [drawn_name(space.classes[k], int(k)) for k in present]
        rows += visualization.legend(names, space.overlay_colors[present], rows[0].shape[1])
    return visualization.stacked(rows, gap=4)
