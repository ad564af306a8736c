"""Reads classes from a table with titled columns: a CSV file with a header, or a list of JSON objects."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from crossfade.core.errors import UserError
from crossfade.data.spelling import plain

Entry = dict[str, Any]
"""One class: "name", and optionally "id" (by default its position), "color", "also" and "description"."""

NAME_HEADERS = (
    "name", "classname", "labelname", "categoryname", "class", "label", "names", "classnames", "classes", "labels",
    "category", "title",
)  # fmt: skip
"""Accepted headers for the column of class names, in order of preference."""
SEPARATOR = "[,;|\N{FULLWIDTH COMMA}\N{FULLWIDTH SEMICOLON}\N{IDEOGRAPHIC COMMA}]"
"""Matches what stands between two names."""
_ID = re.compile(
    r"(class|label|pixel|train|semantic|mask|gr[ae]y|category)?(id|idx|index|value|number|no|nr|tag)|class|label|gr[ae]y"
)
_NO_ID = re.compile(r".*(count|pixels|freq|weight|ratio|share|instances|images|level|parent).*|a|alpha")
_COLOR = re.compile(r"(label|class)?(colou?r(rgb|hex|code)?|rgba?(value|code|colou?r)?|hex(code)?|pixelvalue)")
_SYNONYMS, _DESCRIPTIONS = ("also", "synonyms", "synonym", "aliases", "alias"), ("description", "desc", "prompt")
_CHANNELS = (("r", "g", "b"), ("red", "green", "blue"))


def whole_number(value: Any) -> int | None:
    """Parse an integer such as 7, "7" or "7.0", as spreadsheets write it; returns None for anything else."""
    found = re.fullmatch(r"([-+]?\d{1,18})(\.0*)?", str(value).strip())
    return int(found[1]) if found else None


def parse_color(value: Any) -> list[int] | None:
    """Read "#804080", "(128, 64, 128)", [128, 64, 128] or {"r": 128, …}, without alpha; None for anything else."""
    if isinstance(value, Mapping):
        value = [value.get(channel) for channel in "rgb"]
    text = str(value).strip()
    if found := re.fullmatch(r"#([0-9a-f]{6})([0-9a-f]{2})?", text, re.IGNORECASE):
        return [*bytes.fromhex(found[1])]
    numbers = re.split(r"[,;\s]+", re.sub(r"^rgba?", "", text).strip("()[] "))
    is_color = len(numbers) in (3, 4) and all(re.fullmatch("[0-9]{1,3}", number) for number in numbers)
    return [int(number) for number in numbers[:3]] if is_color else None


def synonyms(value: Any) -> list[str]:
    """Read "shark, ray" or ["shark", "ray"]."""
    names = map(str, value) if isinstance(value, list) else re.split(SEPARATOR, str(value or ""))
    return [name.strip() for name in names if plain(name)]


def is_title(cell: str) -> bool:
    """Return whether a cell is a common column header, such as "name", "id" or "color"."""
    key = plain(cell)
    return key in (*NAME_HEADERS, *_CHANNELS[0], *_CHANNELS[1]) or any(p.fullmatch(key) for p in (_ID, _NO_ID, _COLOR))


def from_table(rows: Sequence[Mapping[str, Any]], where: str) -> list[Entry]:
    """Read one class from each row, given as {column header: value}; columns that an `Entry` lacks are skipped.

    Raises:
        UserError: no column has the names, or it is not clear which column has the ids.
    """
    titles = {plain(str(title)): title for row in rows for title in row}
    columns = {key: [row.get(title) for row in rows] for key, title in titles.items()}
    filled = {key: [value for value in values if value not in (None, "")] for key, values in columns.items()}
    numeric = [key for key, values in filled.items() if values and None not in map(whole_number, values)]
    name = next((key for key in NAME_HEADERS if key in columns and key not in numeric), None)
    if name is None or not all(isinstance(value, str) for value in filled[name]):
        raise UserError(f"{where} has no column or key with the names of the classes: call it `name`")
    entries: list[Entry] = [{"name": (value or "").strip()} for value in columns[name]]
    for k, entry in enumerate(entries):
        entry["also"] = [other for key in _SYNONYMS if key in columns for other in synonyms(columns[key][k])]
        described = (str(columns[key][k] or "").strip() for key in _DESCRIPTIONS if key in columns)
        entry["description"] = next(filter(None, described), None)

    channels = next((keys for keys in _CHANNELS if {*keys} <= {*numeric}), ())
    texts = next((columns[key] for key in columns if _COLOR.fullmatch(key) and key not in numeric), [])
    colors = [*zip(*(map(whole_number, columns[key]) for key in channels), strict=True)] if channels else texts
    for entry, value in zip(entries, colors, strict=False):
        entry["color"] = parse_color(value) or parse_color(f"#{value}")
        if entry["color"] is None and value not in (None, "", (None,) * 3):
            raise UserError(f"{where} gives '{entry['name']}' the color {value}: write it as #804080 or 128, 64, 128")

    for key in columns.keys() - numeric - {name}:
        if _ID.fullmatch(key) and key not in NAME_HEADERS and not _COLOR.fullmatch(key) and filled[key]:
            odd = next(value for value in filled[key] if whole_number(value) is None)
            raise UserError(f"{where} has '{odd}' as `{titles[key]}`, which is not an id: write a number from 0 to 255")
    ids = _id_column({titles[key]: columns[key] for key in numeric if key not in channels}, where)
    for entry, value in zip(entries, ids, strict=False):
        entry["id"] = whole_number(value)
        if entry["id"] is None and entry["name"]:
            raise UserError(f"{where} gives ids to other classes, but none to '{entry['name']}': add it")
    return entries


def _id_column(numbers: Mapping[str, Sequence[Any]], where: str) -> Sequence[Any]:
    """Return the integer column that holds the class ids, or () if none does; raises UserError if that is ambiguous."""
    named = [title for title in numbers if _ID.fullmatch(plain(title))]
    named = named or [title for title in numbers if not plain(title)]  # the index that pandas writes
    rival = next((t for t in named if [*map(whole_number, numbers[t])] != [*map(whole_number, numbers[named[0]])]), "")
    if rival:
        raise UserError(
            f"{where} has two columns of ids, `{named[0]}` and `{rival}`: remove the one that your label images do not "
            "use"
        )
    unknown = [title for title in numbers if not _NO_ID.fullmatch(plain(title))]
    if unknown and not named:
        raise UserError(
            f"{where} has numbers in the column `{unknown[0]}`: call it `id` if they are the ids in your label images, "
            "or remove it"
        )
    return numbers[named[0]] if named else ()
