"""Reads the layout of Pascal VOC, which CVAT exports as "Segmentation mask 1.1".

`labelmap.txt` gives each class a color, and `SegmentationClass/` holds a PNG in these colors for each image
(https://docs.cvat.ai/docs/dataset_management/formats/format-smask/).
"""

import io
from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE
from crossfade.data.rest import BACKGROUND
from crossfade.data.spelling import plain
from crossfade.labels.exports.annotations import Annotations, Collector, Color
from crossfade.labels.exports.shapes import Patch, Region, Size
from crossfade.labels.exports.tree import Tree, understanding

FORMAT = "CVAT segmentation masks"
ALL_IS_LABELED = (
    "CVAT's segmentation masks fill boxes, and call all that is not painted background: for strokes or unfinished "
    'pictures, export as "CVAT for images 1.1"'
)


def is_mask(file: Path) -> bool:
    """Tell whether a label image is a mask of an unpacked export, which can also be read as it is."""
    folders = (each for each in file.absolute().parents if each.name == "SegmentationClass")
    return any(each.with_name("labelmap.txt").is_file() for each in folders)


def read_masks(tree: Tree) -> Annotations | None:
    """Read the masks of an export, or of several exports in one folder; None if there are none."""
    found, any_mask = Collector(tree, FORMAT, None, file_each=True), False
    for labelmap in (name for name in tree.names if name.rpartition("/")[2] == "labelmap.txt"):
        folder = labelmap.removesuffix("labelmap.txt") + "SegmentationClass/"
        files = [name for name in tree.names if name.startswith(folder) and name.lower().endswith(".png")]
        if not files:
            continue
        any_mask, classes = True, _read_labelmap(tree, labelmap)
        for name, color in classes.items():
            found.add_class(name, color, tree.where(folder))
        names = dict(enumerate(classes)) | {IGNORE: "void"}
        ids_of = lru_cache(maxsize=1)(partial(_read_ids, tree, classes))  # an image's regions are drawn in a row
        for file in files:
            ids = ids_of(file)
            present = [k for k in np.flatnonzero(np.bincount(ids.ravel())).tolist() if plain(names[k]) != BACKGROUND]
            regions = [Region(names[k], partial(pixels_of, ids_of, file, k)) for k in present]
            found.add_image(file.removeprefix(folder), (ids.shape[0], ids.shape[1]), regions, file)
    found.warnings.append(ALL_IS_LABELED)
    return found.result() if any_mask else None


def refuse_boxes(tree: Tree) -> None:
    """Raise a UserError if the labels are VOC's bounding boxes, and there is no PNG that could be a label image."""
    if not any(name.lower().endswith(".png") for name in tree.names) and tree.matching(".xml", rb"<bndbox>"):
        raise UserError(f"{tree.path} has bounding boxes in the format Pascal VOC: use labels with polygons or masks")


def open_mask(tree: Tree, file: str) -> Image.Image:
    """Decode a mask image; UserError if it is damaged."""
    try:
        image = Image.open(io.BytesIO(tree.read(file)))
        image.load()
    except (OSError, SyntaxError, ValueError, Image.DecompressionBombError) as error:
        raise UserError(f"{tree.where(file)} is not an image that can be decoded: export it again") from error
    return image


def _read_labelmap(tree: Tree, file: str) -> Mapping[str, Color | None]:
    """Read lines of the form `name:red,green,blue:parts:actions`."""
    classes: dict[str, Color | None] = {}
    with understanding(tree.where(file), FORMAT):
        for line in map(str.strip, tree.text(file).splitlines()):
            if line and not line.startswith("#"):
                name, color, *_ = *line.rsplit(":", 3), ""
                classes[name] = None
                if color:
                    red, green, blue = bytes(map(int, color.split(",")))
                    classes[name] = red, green, blue
    return classes if any(classes.values()) else {name: _voc_color(k) for k, name in enumerate(classes)}


def _voc_color(index: int) -> Color:
    """Compute Pascal VOC's standard color for a class index, whose bits are spread over the three channels."""
    red, green, blue = (sum((index >> 3 * k + channel & 1) << 7 - k for k in range(3)) for channel in range(3))
    return red, green, blue


def _read_ids(tree: Tree, classes: Mapping[str, Color | None], file: str) -> NDArray[np.uint8]:
    """Decode a mask image to class indices in labelmap.txt. A single-channel gray mask holds these indices already."""
    image = open_mask(tree, file)
    if image.mode == "L":
        ids = np.asarray(image)
        if (unknown := ids[(ids >= len(classes)) & (ids != IGNORE)]).size:
            raise UserError(f"{tree.where(file)} has the id {unknown[0]}, which labelmap.txt lacks: add its class")
        return ids
    colors = list(classes.values())
    packed = np.asarray(image.convert("RGB").convert("RGBX")).view("<u4")[..., 0] & 0xFFFFFF
    ids = np.full(packed.shape, IGNORE, np.uint8)
    for value in np.unique(packed).tolist():
        color = tuple(value.to_bytes(3, "little"))
        owners = [k for k, own in enumerate(colors) if own == color]
        if len(owners) == 1:
            ids[packed == value] = owners[0]
        elif owners:
            first, second = (list(classes)[k] for k in owners[:2])
            raise UserError(
                f"'{first}' and '{second}' have the same color in {tree.where(file)}: give them different colors, or "
                'export as "CVAT for images 1.1"'
            )
        elif color != _voc_color(IGNORE):
            raise UserError(f"{tree.where(file)} has the color {color}, which labelmap.txt lacks: add its class")
    return ids


def pixels_of(ids_of: Callable[[str], NDArray[np.uint8]], file: str, id_: int, _size: Size) -> Patch:
    """Compute the pixels of one id of a mask image, which `ids_of` decodes; with its first arguments, a `Shape`."""
    return Patch(ids_of(file) == id_)
