"""Converts the labels of a folder to PNGs of class ids, the only form that a manifest can read."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from os.path import commonpath
from pathlib import Path

from crossfade.core.files import png_bytes, write_zip
from crossfade.data.label_space import LabelSpace
from crossfade.data.manifest import UNLABELED
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.labels.classes.id_table import IdTable, read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label
from crossfade.media.images import image_size

CONVERTED = "labels.zip"
"""The archive of the converted labels, beside the manifest."""


@dataclass(frozen=True)
class Labels:
    """Converted labels: {label file: reference to its PNG of ids}, their label mapping, and notes for the user."""

    refs: dict[Path, str] = field(default_factory=dict)
    table: str = UNLABELED
    notes: Sequence[str] = ()


def read_labels(labels: Sequence[Label], config: OwnFolderConfig, folder: Path) -> Labels:
    """Convert the labels that are not plain PNGs of ids, into an archive in the data set's `folder`.

    Raises:
        UserError: a label cannot be read, or has another size than its photo.
    """
    if not labels:
        return Labels()
    reader = LabelReader(labels, id_table(config))
    sizes = {label.path: image_size(label.photo or label.path) for label in labels}
    converted = [path for path, size in sizes.items() if not reader.is_plain(path, size)]
    place = commonpath([path.parent for path in sizes])
    names = {path: str(path.relative_to(place).with_suffix(".png")) for path in converted}
    if reader.batches:  # whose folders lie differently to each other on another machine
        names = {path: f"{k:06d}-{path.stem}.png" for k, path in enumerate(converted)}
    if names:
        write_zip(
            folder / CONVERTED, ((name, png_bytes(reader.read(path, sizes[path]))) for path, name in names.items())
        )
    refs = {path: f"{CONVERTED}!{names[path]}" if path in names else str(path) for path in sizes}
    return Labels(refs, reader.labels, reader.sentences())


def id_table(config: OwnFolderConfig) -> IdTable:
    """Read the label mapping that `config.table` names."""
    return read_table(str(config.table_file or config.table))


def table_of(config: OwnFolderConfig) -> str:
    """Return the configured label mapping for `LabelSpace.table`: a built-in mapping's name, or a file's as JSON."""
    return config.table if config.table_file is None and not config.table.startswith("{") else id_table(config).labels


def check_classes(config: OwnFolderConfig, space: LabelSpace) -> None:
    """Raise a UserError if the label mapping has a class that the label space lacks; a missing file is not checked."""
    has_labels = config.labels is not False or config.train_labels is not None
    if has_labels and (config.table_file is None or config.table_file.is_file()):
        space.table(table_of(config))
