"""Reads classes from the content of a JSON or YAML file."""

from collections.abc import Mapping
from typing import Any

from crossfade.core.errors import UserError
from crossfade.labels.classes.formats.table import Entry, from_table, is_title, parse_color, whole_number
from crossfade.labels.classes.formats.typed import from_typed, split_description

KEYS = ("id2label", "names", "label2id", "classes", "categories", "labels", "idToLabels")
"""Keys under which tools store their list of classes."""


def from_structure(raw: Any, where: str) -> list[Entry]:
    """Read class entries from parsed JSON or YAML; `where` names the file in error messages.

    The content is a list of names or objects, or a mapping between names and ids or colors. It may be nested under one
    of the keys in `KEYS`.

    Raises:
        UserError: the content has another form.
    """
    if isinstance(raw, Mapping):
        key = next((key for key in KEYS if isinstance(raw.get(key), Mapping | list)), None)
        if key is None:
            return _from_mapping(raw, where)
        entries = from_structure(raw[key], where)
        palette = raw["palette"] if isinstance(raw.get("palette"), list) else []  # as in mmsegmentation
        for entry, color in zip(entries, palette, strict=False):
            entry["color"] = color
        return entries
    if isinstance(raw, list) and all(isinstance(entry, str | None) for entry in raw):
        return [_row(name or "") for name in raw]
    if isinstance(raw, list) and all(isinstance(entry, str | Mapping) for entry in raw):
        return from_table([*map(_row, raw)], where)
    raise UserError(f'{where} should list the names of classes, such as ["road", "car"]')


def _row(entry: str | Mapping[Any, Any]) -> Entry:
    """Read an item of a list. YAML turns the typed form `rov: a small robot` into a mapping with one key."""
    if isinstance(entry, str):
        return from_typed(entry) if " = " in entry or split_description(entry)[1] else {"name": entry.strip()}
    (key, value), *others = entry.items() or [("name", None)]
    is_typed = not others and isinstance(value, str) and not is_title(str(key))
    return from_typed(f"{key}: {value}") if is_typed and split_description(f"{key}: {value}")[1] else dict(entry)


def _from_mapping(raw: Mapping[Any, Any], where: str) -> list[Entry]:
    """Read {id: name}, {color: name}, or {name: id, color or description}; an object may stand for each value."""
    values = [*raw.values()]
    if all(isinstance(value, str | Mapping | None) for value in values):
        rows = [value if isinstance(value, Mapping) else {"name": value} for value in values]
        if all(whole_number(key) is not None for key in raw):
            return from_table([{"index": key, **row} for key, row in zip(raw, rows, strict=True)], where) if raw else []
        if all(map(parse_color, raw)):
            entries = from_table([{**row, "color": key} for key, row in zip(raw, rows, strict=True)], where)
            return [{"id": None, **entry} for entry in entries]
    if all(isinstance(key, str) for key in raw):
        if all(isinstance(value, int) and not isinstance(value, bool) for value in values):
            return [{"name": name.strip(), "id": value} for name, value in raw.items()]
        if all(map(parse_color, values)):
            return [{"name": name.strip(), "color": parse_color(value)} for name, value in raw.items()]
        if all(isinstance(value, Mapping) for value in values):
            return from_table([{"name": name, **value} for name, value in raw.items()], where)
        lines = [f"{name}: {value}" for name, value in raw.items() if value is not None]
        if all(isinstance(value, str | None) for value in values) and all(split_description(line)[1] for line in lines):
            return [from_typed(f"{name}: {value or ''}") for name, value in raw.items()]
    raise UserError(f'{where} should look like {{"0": "road", "1": "car", "2": null}}, with ids from 0 to 255')
