"""Finds a list of classes beside labels that gives their ids or colors another meaning than a project does."""

import logging
from collections.abc import Iterable
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE, OWN, LabelSpace
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import find_classes, read_classes
from crossfade.labels.matches import short

_log = logging.getLogger(__name__)


def other_list(places: Iterable[Path], space: LabelSpace, by_color: bool = False) -> Path | None:
    """Return the first list in some places, if it has a class of the label space under another id, or color."""
    try:
        file = next(filter(None, map(find_classes, places)), None)
        listed = read_classes(file) if file else None
    except UserError as error:
        _log.warning("passed over a list of classes, because %s", error)
        return None
    if listed is None or len(listed.classes) < 2:  # a single class gets a background before it
        return None
    known = {each.name: k for each in listed.classes if (k := space.names.get(plain(each.name))) not in (None, IGNORE)}
    if by_color:
        colored = ((each.color, known[each.name]) for each in listed.classes if each.color and each.name in known)
        return file if any(bytes(color) != space.colors[k].tobytes() for color, k in colored) else None
    table = space.table(OWN)
    return file if any(table[raw] != known[name] for raw, name in listed.ids() if name in known) else None


def describe_other_list(data_set: str, places: Iterable[Path], space: LabelSpace) -> list[str]:
    """Warn of an `other_list` beside labels that are read by the ids of the label space."""
    if (file := other_list(places, space)) is None:
        return []
    return [
        f"warning: {short(file)} gives the classes other ids than params.yaml, by which the labels are read: if that "
        f"file is right, set data_sets.{data_set}.table to its path from the data set's folder"
    ]
