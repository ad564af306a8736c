"""Labeled frames of a target that are stored apart from its others, as a data set of their own within its folder.

Whatever is made from the target without labels then stays up to date when labels are added.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path

from crossfade.core.files import read_json, write_json
from crossfade.data.manifest import Manifest, Video

APART = "labels_apart"
"""The subfolder with their manifest."""
PLACES = "places.json"
"""The file there that says where the target has the same frames without labels, as [name of a clip, position]."""


def save_apart(folder: Path, table: str, clips: Sequence[Video], places: Iterable[tuple[Video, int]]) -> None:
    """Index the clips that were written into `APART` of a data set's folder; `table` is their label mapping."""
    write_json(folder / APART / PLACES, {"places": [[clip.name, k] for clip, k in places]})
    Manifest(folder.name, table, folder / APART, tuple(clips)).save(folder / APART)


def labeled_elsewhere(folder: Path, clips: Iterable[Video]) -> list[tuple[Video, int]]:
    """Find the frames among some clips of the data set in a folder whose labels are stored apart."""
    if not (folder / APART).is_dir():
        return []
    known = {clip.name: clip for clip in clips}
    return [(known[name], k) for name, k in read_json(folder / APART / PLACES)["places"] if name in known]
