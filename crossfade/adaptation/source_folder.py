"""Find the labels and the classes of the folder that `--source` names."""

from collections.abc import Sequence
from pathlib import Path

from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, find_files
from crossfade.datasets.folder.labels import id_table
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.errors import UserError
from crossfade.labels.classes.class_list import find_classes
from crossfade.labels.classes.source_classes import SourceClasses, source_classes
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label
from crossfade.labels.overview import read_examples


def find_labels(source: OwnFolderConfig) -> tuple[Sequence[Label], Sequence[str]]:
    """Return the labels of images or videos, and notes on how they found their frames; UserError if there are none."""
    files = find_files(source)
    found: Sequence[Label] = [*files.matched.values()]
    notes = files.notes[1:]
    if not files.images:
        footage = as_footage(source)
        opened = open_footage(footage.patterns, footage.labels)
        found, notes = opened.labels, opened.notes[1:]
    if not found:
        reasons = "".join(f" ({note})" for note in notes)
        raise UserError(f"there are no labels in {source.root}{reasons}: put PNGs into labels/ there")
    return found, notes


def stated_classes(root: Path) -> SourceClasses | None:
    """Read the classes from a list, an export or a renderer's tables, as `init` does; None if nothing names them."""
    file, source = find_classes(root), OwnFolderConfig(root=root.absolute())
    if file is not None:
        source = source.model_copy(update={"table": str(file.absolute())})
    labels, _ = find_labels(source)
    reader = LabelReader(labels, id_table(source))
    if file is None and not reader.exports and not reader.frame_tables.files:
        return None
    return source_classes([root], reader, read_examples(labels, reader), None)
