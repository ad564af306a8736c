"""Reads a class as it is typed: `fish`, `fish = shark, ray` or `weed: small wild plants`."""

import re
from collections.abc import Sequence

from crossfade.data.spelling import plain
from crossfade.labels.classes.formats.table import SEPARATOR, Entry, synonyms

_NOT_PROSE = re.compile(r"(^|[,;\t|])\W*(id|rgba?)?[\W\d]*\d[\W\d]*($|[,;\t|])|#[0-9a-f]{6}\b", re.IGNORECASE)


def from_typed(text: str) -> Entry:
    """Split a class into its name, synonyms and description."""
    names, _, description = text.partition(":")
    name, _, others = names.partition("=")
    return {"name": name.strip(" ,;"), "also": synonyms(others), "description": description.strip() or None}


def as_typed(name: str, phrases: Sequence[str]) -> str:
    """Write a class as it is typed, given its description or else its name, and then its synonyms."""
    first, *others = phrases
    return name + (f" = {', '.join(others)}" if others else "") + ("" if first == name else f": {first}")


def several(text: str) -> list[str]:
    """Split `water,reef` or `car . bus .` into classes; synonyms or a description make a text one class."""
    return [text] if re.search("[=:]", text) else re.split(rf"{SEPARATOR}|\s\.(?:\s|$)", text)


def split_description(line: str) -> tuple[str, str | None]:
    """Take the description off a line of a file, in which a colon may also stand before an id, a color or the name."""
    names, _, description = line.partition(": ")
    if re.search(r"[^\W\d]", re.sub("#\\w+", "", names)) and plain(description) and not _NOT_PROSE.search(description):
        return names, description.strip(' "')
    return line, None
