"""Reads the tables of classes that a simulator writes beside each label, as Isaac Sim's BasicWriter does.

The table of "semantic_segmentation_0007.png" is "semantic_segmentation_labels_0007.json". It lists what that frame
shows, and another frame may have other ids or colors for the same classes.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import final

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.data.label_space import IGNORE
from crossfade.data.spelling import plain
from crossfade.labels.classes.formats.table import Entry, parse_color, whole_number
from crossfade.media.folders import files_with_suffix

Key = int | tuple[int, ...]
"""What a label stores for a class: an id, or a color as (red, green, blue) or (red, green, blue, alpha)."""

_TABLE_WORD = re.compile(r"[_\-. ](?:labels|classes|mapping|legend)(?=[_\-. ]|$)", re.IGNORECASE)
_ISAAC = "semantic_segmentation_labels_*.json"


@final
class FrameTables:
    """The tables beside the labels of a data set.

    Attributes:
        files: {table: its {id or color: class name}}; empty unless the labels have tables of their own.
    """

    def __init__(self, labels: Iterable[Path]) -> None:
        """Read all tables in the folders of the labels, so that any sample of the labels knows the same classes."""
        stems = {label.with_suffix("") for label in labels}
        series = {_series(stem) for stem in stems}
        self.files: dict[Path, Mapping[Key, str]] = {}
        self._of: dict[Path, Path] = {}
        for folder in sorted({stem.parent for stem in stems}):
            for file in files_with_suffix(folder, (".json",)):
                owner = folder / _TABLE_WORD.sub("", file.stem)
                if owner.name != file.stem and _series(owner) in series and (table := read_frame_table(file)):
                    self.files[file], self._of[owner] = table, file
        if len(self.files) < min(2, len(stems)) or not self._of.keys() & stems:  # one table may be the list of all
            self.files, self._of = {}, {}
        meant = _innermost({name: file for file, table in self.files.items() for name in table.values()})
        self.files = {file: {key: meant[name] for key, name in own.items()} for file, own in self.files.items()}

    @cached_property
    def names(self) -> list[str]:
        """The names of all classes, in the order in which they are met."""
        return [*{plain(name): name for table in self.files.values() for name in table.values()}.values()]

    @cached_property
    def common(self) -> Mapping[Key, str] | None:
        """All tables as one; None if they contradict each other."""
        merged: dict[Key, str] = {}
        pairs = (pair for table in self.files.values() for pair in table.items())
        return merged if all(merged.setdefault(key, name) == name for key, name in pairs) else None

    def of(self, label: Path) -> Mapping[Key, str]:
        """Return the table of a label; UserError if it has none, and those of the others contradict each other."""
        if self.common is not None:
            return self.common
        if label.with_suffix("") not in self._of:
            raise UserError(
                f"label image {label} has no table of classes like {min(self.files).name}, and the tables of the "
                "other labels differ: add its table, or remove the label"
            )
        return self.files[self._of[label.with_suffix("")]]


def read_frame_table(file: Path) -> Mapping[Key, str] | None:
    """Read JSON such as {"(25, 255, 82, 255)": {"class": "car"}} or {"2": "car"}; None if it has another form."""
    raw = read_json(file)
    raw = raw.get("idToLabels", raw) if isinstance(raw, dict) else None
    table: dict[Key, str] = {}
    for text, value in raw.items() if isinstance(raw, dict) else ():
        # "class" is the usual type of a semantic label, but a scene may have its own.
        name = value.get("class", next(iter(value.values()), None)) if isinstance(value, dict) else value
        key = (
            tuple(map(int, re.findall("[0-9]+", text))) if parse_color(text) and "#" not in text else whole_number(text)
        )
        if key is None or not isinstance(name, str) or (isinstance(key, tuple) and max(key) > 255):
            return None
        table[key] = name
    return table or None


def first_frame_table(folder: Path) -> Path | None:
    """Find the first of Isaac Sim's tables in a folder, or in those of its cameras."""
    return next(filter(None, (min(folder.glob(above + _ISAAC), default=None) for above in ("", "*/", "*/*/"))), None)


def with_other_frames(entries: Sequence[Entry], file: Path) -> Sequence[Entry]:
    """Complete the `entries` of one of Isaac Sim's tables by the classes of the other frames; other files have none.

    Ids that no label of 8 bits can hold are dropped, as each label is read with its own table.
    """
    if not file.match(_ISAAC):
        return entries
    own = [entry | {"id": None} if (entry.get("id") or 0) > IGNORE else entry for entry in entries]
    tables = {other: read_frame_table(other) or {} for other in sorted(file.parent.glob(_ISAAC))}
    meant = _innermost({name: other for other, table in tables.items() for name in table.values()})
    own = [entry | {"name": meant.get(entry["name"], entry["name"])} for entry in own]
    return [*own, *({"name": name, "id": None} for name in dict.fromkeys(meant.values()))]


def _innermost(names: Mapping[str, Path]) -> dict[str, str]:
    """Map each name, given with a table that has it, to its class.

    Replicator writes "tray,washer" for a washer that inherits the label of its tray, in no telling order. The tray also
    occurs without the washer.
    """
    parts = {name: {*re.split(r",(?! )", name)} for name in names}
    meant = {}
    for name, own in parts.items():
        inner, *others = own.difference(*(each for each in parts.values() if each < own)) or {""}
        if others or not inner:
            raise UserError(
                f"{names[name]} gives an object the labels '{name}', and does not say which is its own: replace that "
                "text by one of them in all tables, or take the label off the parent in the scene"
            )
        meant[name] = inner
    return meant


def _series(stem: Path) -> Path:
    return stem.parent / re.sub("[0-9]+", "0", stem.name)
