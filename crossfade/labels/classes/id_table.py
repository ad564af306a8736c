"""The label mapping: what the ids and colors in the user's label images mean."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.data.label_space import IGNORE, OWN, label_space_names, load_label_space, published_table
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import CLASS_LIST_SUFFIXES, ClassList, find_classes, read_classes
from crossfade.media.images import Palette
from crossfade.media.pictures.array_formats import is_array


@dataclass(frozen=True)
class IdTable:
    """The meaning of the ids in the user's label images.

    Attributes:
        labels: the label mapping for `LabelSpace.table`: the name of a built-in one, or the JSON text of the user's.
        ids: {id in a label image: id in that table}.
        where: the table's origin, for messages.
        palette: the palette of the label images that were read so far, if they have one.
        listed: the list of classes, if the table is a file.
    """

    labels: str
    ids: Mapping[int, int]
    where: str
    palette: Palette = field(default_factory=Palette)
    listed: ClassList | None = None

    @property
    def colors(self) -> dict[bytes, str]:
        """The class names by RGB color (three bytes), for the classes whose color is known."""
        if self.labels in label_space_names():
            space = load_label_space(self.labels)
            return {color.tobytes(): name for color, name in zip(space.colors, space.classes, strict=True)}
        return {bytes(entry.color): entry.name for entry in (self.listed.classes if self.listed else ()) if entry.color}

    def renamed(self, name: str) -> str | None:
        """Return the class to which the user's class list maps a name or a color, or None if the list ignores it."""
        if self.listed is None:
            return name
        names: dict[str, str | None] = {plain(str(other)): None for other in self.listed.ignored}
        names |= {plain(other): entry.name for entry in self.listed.classes for other in entry.also}
        return names.get(plain(name), name)

    def translate(self, label: np.ndarray, file: Path) -> np.ndarray:
        """Replace the ids of a label image, (H, W) uint8, by those of the table `labels`; 255 remains ignored.

        Raises a UserError if the image has an id that is not in `ids`, or a different palette than earlier ones.
        """
        if not is_array(file):
            self.palette.check(file.parent, file.name, label)
        lookup = np.full(256, IGNORE, np.uint8)
        lookup[list(self.ids)] = list(self.ids.values())
        unknown = np.setdiff1d(np.flatnonzero(np.bincount(label.ravel())), [*self.ids, IGNORE])
        if unknown.size:
            raise UserError(
                f"label image {file} has id {unknown[0]}, which is not in {self.where}: correct one of them"
            )
        return lookup[label]


def read_table(table: str) -> IdTable:
    """Load a label mapping: a class list as a file or as JSON, a built-in name or "own"; UserError if that fails."""
    if table.startswith('{"'):
        try:
            return _from_class_list(ClassList.model_validate_json(table), "the classes that the labels were given with")
        except ValueError as error:
            raise UserError(f"the table {table:.60} is no list of classes: correct it, or name a file") from error
    path = expanded(table)
    if path.suffix.lower() in CLASS_LIST_SUFFIXES:
        return _from_class_list(read_classes(path), str(path))
    if table == OWN:  # only the label space knows these ids, and it checks them when it maps a label
        return IdTable(table, {k: k for k in range(256)}, "the label space")
    return IdTable(table, {int(k): int(k) for k in published_table(table)}, f"the label mapping '{table}'")


def is_file_table(table: str) -> bool:
    """Tell whether a label mapping is the path of a class list."""
    return Path(table).suffix.lower() in CLASS_LIST_SUFFIXES


def table_for(labels: Path, table: str | None) -> str:
    """Choose the label mapping: the given one, a class list beside the labels, or else the ids of the classes."""
    if not table:
        return str(find_classes(labels) or OWN)
    return str(expanded(table).absolute()) if is_file_table(table) else table


def binary_table(black: str, white: str) -> IdTable:
    """Create the label mapping for black-and-white masks, given the names of their two classes."""
    classes = [{"name": name, "id": value, "color": [value] * 3} for name, value in ((black, 0), (white, 255))]
    return _from_class_list(ClassList.model_validate(classes), f"the rule that black is {black} and white is {white}")


def _from_class_list(listed: ClassList, where: str) -> IdTable:
    named = dict(listed.ids())
    return IdTable(json.dumps({str(k): name for k, name in named.items()}), {k: k for k in named}, where, listed=listed)
