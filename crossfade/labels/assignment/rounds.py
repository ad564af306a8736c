"""Joins the rounds of labeling in one folder, each of which may have another format, and may be zipped."""

from collections.abc import Callable, Iterator
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.labels.batches import in_batch
from crossfade.labels.exports import EXPORTS
from crossfade.labels.matches import Batch, Key, Matches, short
from crossfade.media.folders import is_hidden

MAX_ROUNDS = 30
"""More files of one type in a folder describe a picture each, as Cityscapes' polygons do."""


def with_other_exports(place: Path, found: Matches[Key], match: Callable[[Path], Matches[Key]]) -> Matches[Key]:
    """Add to the labels that were `found` in a folder those of its other exports, or say why one is not read."""
    labels, notes = dict(found.labels), [*found.notes]
    read = "".join(f"{each.annotation[1].where if each.annotation else each.path}/\n" for each in labels.values())
    for entry in _unread(place, read) if place.is_dir() else ():
        try:
            more = match(entry)
            if not more.labels and entry.suffix.lower() == ".zip":
                raise UserError("it is no export of a labeling tool: if it holds further label images, unpack it")
            if more.labels.keys() & labels.keys():  # it may be an outdated original as well as a correction
                raise UserError("its frames have other labels there, or some do: keep only the right ones")
        except UserError as error:
            notes.append(f"warning: {short(entry)} is not read, because {error}")
            continue
        labels |= {frame: in_batch(label, Batch(entry)) for frame, label in more.labels.items()}
        notes += more.notes
    return Matches(labels, notes)


def _unread(folder: Path, read: str) -> Iterator[Path]:
    """Yield the folders and possible exports below a folder that are no part of the paths in the text `read`."""
    entries = sorted(each for each in folder.iterdir() if not is_hidden(each.name))
    rare = {suffix for suffix in EXPORTS if sum(each.suffix.lower() == suffix for each in entries) <= MAX_ROUNDS}
    for entry in (each for each in entries if each.suffix.lower() in rare or each.is_dir()):
        if f"{entry}/" not in read:
            yield entry
        elif entry.is_dir():
            yield from _unread(entry, read)
