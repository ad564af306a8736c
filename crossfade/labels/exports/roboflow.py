"""Reads Roboflow's "Semantic Segmentation Masks": `<picture>_mask.png` of ids, which `_classes.csv` names."""

from collections.abc import Mapping
from functools import lru_cache, partial

import numpy as np
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.data.rest import BACKGROUND
from crossfade.data.spelling import plain
from crossfade.labels.classes.formats.text import from_text
from crossfade.labels.exports.annotations import ROBOFLOW_ENDING, Annotations, Collector
from crossfade.labels.exports.shapes import Region
from crossfade.labels.exports.tree import Tree
from crossfade.labels.exports.voc import open_mask, pixels_of

FORMAT = "Roboflow masks"
_ENDING, _CLASSES = "_mask.png", "_classes.csv"


def read(tree: Tree, names: Mapping[int, str | None] | None) -> Annotations | None:
    """Read the masks of all splits; None if there are none. `names`, {id: name}, stands in for a missing class list."""
    files = [name for name in tree.names if name.endswith(_ENDING) and ROBOFLOW_ENDING.search(name[: -len(_ENDING)])]
    found, ids_of = Collector(tree, FORMAT, None, file_each=True), lru_cache(1)(partial(_read_ids, tree))
    classes = {folder: _read_classes(tree, folder) or names for folder in {_folder(file) for file in files}}
    for file in files:
        if not (known := classes[_folder(file)]):
            raise UserError(f"{tree.where(file)} is a mask from Roboflow: put the export's {_CLASSES} beside it")
        for name in filter(None, known.values()):
            found.add_class(name, listed_for=tree.where(_folder(file)))
        ids = ids_of(file)
        present = np.flatnonzero(np.bincount(ids.ravel())).tolist()
        if unknown := [k for k in present if k not in known]:
            raise UserError(f"{tree.where(file)} has the id {unknown[0]}, which its list of classes lacks: add it")
        own = {k: known[k] or "void" for k in present}
        regions = [Region(own[k], partial(pixels_of, ids_of, file, k)) for k in own if plain(own[k]) != BACKGROUND]
        found.add_image(file.removesuffix(_ENDING), (ids.shape[0], ids.shape[1]), regions, file)
    return found.result() if files else None


def _folder(file: str) -> str:
    return file[: file.rfind("/") + 1]


def _read_classes(tree: Tree, folder: str) -> dict[int, str | None]:
    file = next((name for name in (folder + _CLASSES, _CLASSES) if name in tree.names), None)
    entries = from_text(tree.text(file), tree.where(file)) if file else []
    return {entry.get("id", k): entry["name"] or None for k, entry in enumerate(entries)}


def _read_ids(tree: Tree, file: str) -> NDArray[np.uint8]:
    ids = np.atleast_3d(np.asarray(open_mask(tree, file)))[..., :3]
    if ids.dtype != np.uint8 or (ids != ids[..., :1]).any():
        raise UserError(f"{tree.where(file)} does not hold ids as gray values of 8 bits: use the original export")
    return ids[..., 0]
