"""Reads LabelMe's JSON, of which there is one file for each image. AnyLabeling and X-AnyLabeling write it, too."""

import base64
import io
import math
from functools import partial
from typing import Any

import numpy as np
from PIL import Image

from crossfade.labels.exports.annotations import Annotations, Collector, stated_size
from crossfade.labels.exports.shapes import Patch, Region, Shape, box_around, ellipse, line, polygon
from crossfade.labels.exports.tree import PictureFile, Tree, understanding


def read(tree: Tree) -> Annotations | None:
    """Read all LabelMe files of an export; None if there is none."""
    likely = tree.matching(".json", rb'"(shapes|shape_type|imagePath|imageData|imageHeight)"\s*:')
    found, any_file = Collector(tree, "LabelMe", "the later one wins", file_each=True), False
    for file in likely:
        content, regions = tree.json(file), []
        if not (isinstance(content, dict) and "shapes" in content and content.keys() & {"imagePath", "imageHeight"}):
            continue
        any_file = True
        with understanding(tree.where(file), "LabelMe"):
            for entry in content["shapes"]:
                kind = entry.get("shape_type") or "polygon"
                if (shape := _shape(kind, entry)) is None:
                    found.left_out["bounding boxes" if kind == "rectangle" else f"shapes of the type {kind}"] += 1
                    rough = line if kind.startswith(("line", "point")) else box_around
                    regions.append(Region(str(entry.get("label", "")), rough(entry["points"]), is_rough=True))
                else:
                    regions.append(Region(str(entry["label"]), shape))
            size = stated_size(content.get("imageHeight"), content.get("imageWidth"))
        picture = PictureFile(f"the picture in {tree.where(file)}", partial(_read_picture, tree, file))
        name = file[: -len(".json")]  # `imagePath` is outdated once files are renamed
        found.add_image(
            name, size, regions, file, embedded=picture if content.get("imageData") else None, is_finished=True
        )
    return found.result() if any_file else None


def _read_picture(tree: Tree, file: str) -> bytes:
    with understanding(tree.where(file), "LabelMe"):
        return base64.b64decode(tree.json(file)["imageData"])


def _shape(kind: str, entry: dict[str, Any]) -> Shape | None:
    points = entry["points"]
    if kind == "polygon":
        return polygon(points)
    if kind == "circle":
        radius = math.dist(*points)
        return ellipse(points[0][0], points[0][1], radius, radius)
    if kind != "mask":
        return None
    png, left, top = base64.b64decode(entry["mask"]), int(points[0][0]), int(points[0][1])

    def decode(_size: object) -> Patch:
        try:
            return Patch(np.asarray(Image.open(io.BytesIO(png)).convert("L")) > 0, top, left)
        except (OSError, SyntaxError) as error:
            raise ValueError("a mask is not an image") from error

    return decode
