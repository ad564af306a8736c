"""Find the labels and the classes of the folders that `--source` names."""

from collections.abc import Sequence
from pathlib import Path

from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.index import as_footage, find_files
from crossfade.datasets.folder.labels import id_table
from crossfade.datasets.folder.several import keys_for, no_labels_error
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.labels.classes.id_table import table_for
from crossfade.labels.classes.source_classes import SourceClasses, names_classes, source_classes
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label
from crossfade.labels.overview import read_examples
from crossfade.media.folders import existing_folder


def source_config(folders: Sequence[Path], table: str | None = None) -> OwnFolderConfig:
    """Configure a source of which all is trained on; raises UserError if a folder is missing."""
    root, *more = dict.fromkeys(existing_folder(each, "--source") for each in folders)
    keys = keys_for(more) | {"more_roots": more} if more else {"splits": {"train": 1.0}}
    return OwnFolderConfig.model_validate({"root": root, "table": table_for(root, table), **keys})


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
        raise no_labels_error(source.root, notes)
    return found, notes


def stated_classes(folders: Sequence[Path]) -> SourceClasses | None:
    """Read the classes from a list, an export or a renderer's tables, as `init` does; None if nothing names them."""
    source = source_config(folders)
    labels, _ = find_labels(source)
    reader = LabelReader(labels, id_table(source))
    if not names_classes(reader):
        return None
    return source_classes(folders[:1], reader, read_examples(labels, reader), None)
