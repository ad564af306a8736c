"""Reads and writes Label Studio's JSON (https://labelstud.io/guide/export, https://labelstud.io/guide/predictions)."""

import base64
import io
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any
from urllib.parse import parse_qs, quote, unquote, urlsplit
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from crossfade.core.errors import UserError
from crossfade.labels.exports import brush
from crossfade.labels.exports.annotations import Annotations, Collector, stated_size
from crossfade.labels.exports.corrections import Prediction
from crossfade.labels.exports.shapes import Origin, Patch, Region, Shape, Size, box, ellipse, line, polygon
from crossfade.labels.exports.tree import PICTURES, Tree, understanding

FORMAT = "Label Studio JSON"
OVERLAPS = "a correction overrides a prediction, and otherwise the later region wins"
_ORIGINS: Mapping[str, Origin] = {"prediction": "predicted", "prediction-changed": "edited", "manual": "drawn"}
_TOOLS = ("brush", "bitmask", "polygon", "vector", "ellipse", "rectangle", "keypoint", "")
_CLASS_KEYS = tuple(f"{tool}labels" for tool in _TOOLS)
_TYPICAL_KEYS = b"completed_by|was_cancelled|annotator|from_name|original_width|brushlabels|polygonlabels"
_OF_EVERY_ROW = ("id", "annotator", "created_at", "updated_at")
_UPLOAD_PREFIX = re.compile(r"^[0-9a-f]{8}-")
_CACHE_PREFIX = re.compile(r"^[0-9a-f]{8}__")
_LAYER = re.compile(r"(^|/)task-\d+-annotation-\d+-by-[^/]*\.(png|npy)$")


def read(tree: Tree) -> Annotations | None:
    """Read the exports "JSON" and "JSON-MIN"; None if there is none. Predictions are never taken for labels."""
    found, any_file = Collector(tree, FORMAT, OVERLAPS), False
    for file in tree.matching(".json", rb'\A\s*\[\s*\{(?s:.*)"(%b)"' % _TYPICAL_KEYS):
        tasks = tree.json(file)
        with understanding(tree.where(file), FORMAT):
            if len(tree.names) > 1 and not any("annotations" in task or "annotation_id" in task for task in tasks):
                continue  # tasks to import, which lie beside the export
            any_file = True
            for task in tasks if any("data" in task for task in tasks) else _from_minimal(tasks):
                _read_task(task, file, found)
    return found.result() if any_file else None


def refuse_layers(tree: Tree) -> None:
    """Raise a UserError for the exports "Brush labels to PNG" and "to NumPy", which do not name their pictures."""
    if layer := next((name for name in tree.names if _LAYER.search(name)), None):
        raise UserError(
            f"{tree.where(layer)} is a brush mask of Label Studio, whose name has the number of a task but not the "
            "picture that it belongs to: export the project as JSON, which holds the same masks, and name that file"
        )


def original_names(names: Sequence[str]) -> list[str]:
    """Remove the folders and prefixes that Label Studio adds to names in its COCO and YOLO exports.

    Label Studio prefixes an uploaded file with eight random hexadecimal digits and a hyphen. If all prefixes are
    decimal, they are taken for dates and kept.
    """
    files = [_CACHE_PREFIX.sub("", re.split(r"[/\\=]", unquote(name))[-1]) for name in names]
    uploaded = any(_UPLOAD_PREFIX.match(file) and not file[:8].isdecimal() for file in files)
    return [_UPLOAD_PREFIX.sub("", file) for file in files] if uploaded else files


def to_task(picture: str, label: NDArray[np.uint8], classes: Sequence[str]) -> dict[str, Any]:
    """Encode a prediction as a task with one brush mask for each class.

    Args:
        picture: the picture's path below the folder from which Label Studio serves local files.
        label: the label image (H, W), with positions in `classes`.
        classes: the names that `to_config` was given.
    """
    common: dict[str, Any] = {"type": "brushlabels", "from_name": "label", "to_name": "image", "image_rotation": 0}
    common |= {"original_width": label.shape[1], "original_height": label.shape[0]}
    results = [
        {"id": f"class{k}", **common, "value": {"format": "rle", "rle": brush.encode(mask), "brushlabels": [name]}}
        for k, name in enumerate(classes)
        if (mask := label == k).any()
    ]
    data = {"image": f"/data/local-files/?d={quote(picture)}"}
    return {"data": data, "predictions": [{"model_version": "crossfade", "result": results}]}


def to_config(colors: Mapping[str, str]) -> str:
    """Make the labeling configuration for the tasks of `to_task`, from {name of a class: its color as "#rrggbb"}."""
    view = Element("View")
    SubElement(view, "Image", name="image", value="$image", zoom="true", zoomControl="true")
    labels = SubElement(view, "BrushLabels", name="label", toName="image")
    for name, color in colors.items():
        SubElement(labels, "Label", value=name, background=color)
    ElementTree.indent(view)
    return ElementTree.tostring(view, "unicode") + "\n"


def _from_minimal(rows: Sequence[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Convert the rows of JSON-MIN, of which each is one annotation, to tasks."""
    tasks: dict[Any, dict[str, Any]] = {}
    for row in rows:
        values = [value for own in row.values() if isinstance(own, list) for value in own if isinstance(value, dict)]
        task = tasks.setdefault(row["id"], {"id": row["id"], "data": row, "annotations": []})
        if row.get("annotation_id"):
            texts = (each for key, each in row.items() if isinstance(each, str) and key not in _OF_EVERY_ROW)
            # A choice for the whole picture is reduced to its text, and looks like any other field of the task.
            values += [{"choices": [each]} for each in texts if each and not _picture_path(each)]
            task["annotations"].append({**row, "result": [{**value, "value": value} for value in values]})
    yield from tasks.values()


def _read_task(task: dict[str, Any], file: str, found: Collector) -> None:
    submitted = [each for each in task.get("annotations") or () if not each.get("was_cancelled")]
    if not submitted:
        found.left_out["tasks without a submitted annotation"] += 1
        return
    if len(submitted) > 1:
        found.left_out["annotations of tasks that have a newer one, or a ground truth"] += len(submitted) - 1
    chosen = max(reversed(submitted), key=lambda each: (bool(each.get("ground_truth")), each.get("updated_at") or ""))
    regions, size = _regions(chosen["result"], found.left_out)
    predictions = []
    for each in (chosen.get("prediction"), *(task.get("predictions") or ())):
        if isinstance(each, dict) and each.get("result"):  # some versions export only the number of a prediction
            masks, stated = _regions(each["result"], Counter())
            exact = tuple(mask for mask in masks if not mask.is_rough)
            predictions.append(Prediction(stated, exact, found.tree.where(file)))
    name, original = _image_names(task)
    # A mere choice for the whole image may say "too blurry" as well as "no defect".
    found.add_image(name, size, regions, file, original, predictions, is_finished=not chosen["result"] or None)


def _regions(results: Sequence[dict[str, Any]], left_out: Counter[str]) -> tuple[list[Region], Size | None]:
    """Read the regions of an annotation or a prediction, and the size of their picture."""
    # With a <Labels> tag beside the tool, a region's shape and its class are two results with the same id.
    merged: dict[Any, dict[str, Any]] = {}
    for k, result in enumerate(results):
        if "original_width" in result:  # relations and choices for the whole image have none
            merged.setdefault(result.get("id", k), {}).update({**result, **result["value"]})
    regions, size = [], None
    for value in merged.values():
        size = stated_size(value["original_height"], value["original_width"])
        name, shape = next((str(value[key][0]) for key in _CLASS_KEYS if value.get(key)), None), _shape(value, size)
        if shape is None:
            left_out["bounding boxes" if "height" in value else "regions of other tools"] += 1
            regions.append(Region(name or "", _rough_shape(value, size), is_rough=True))
        elif name is None:
            left_out["regions without a class"] += 1
            regions.append(Region("", shape, is_rough=True))
        else:
            unstated: Origin = "unknown" if "rle" in value else "drawn"  # JSON-MIN has no origins
            regions.append(Region(name, shape, _ORIGINS.get(value.get("origin", ""), unstated)))
    return regions, size


def _shape(value: dict[str, Any], size: Size | None) -> Shape | None:
    """Read the shape of a region. Its coordinates are percentages of the image's width and height."""
    if "rle" in value:
        code = bytes(value["rle"])
        return lambda size: Patch(brush.decode(code, size))
    if "imageDataURL" in value:
        return partial(_bitmask, value["imageDataURL"])
    if value.get("closed") and "vertices" in value and not any(each.get("isBezier") for each in value["vertices"]):
        return polygon(_vertices(value), relative=True)
    if "points" in value:
        return polygon(np.asarray(value["points"], float) / 100, relative=True)
    if "radiusX" in value and size is not None:
        x, radius_x = (value[key] * size[1] / 100 for key in ("x", "radiusX"))
        y, radius_y = (value[key] * size[0] / 100 for key in ("y", "radiusY"))
        return ellipse(x, y, radius_x, radius_y, value.get("rotation", 0))
    return None


def _bitmask(address: str, size: Size) -> Patch:
    """Decode a PNG in a data URL, which is opaque where it is painted."""
    try:
        with Image.open(io.BytesIO(base64.b64decode(address.rpartition(",")[2])), formats=["PNG"]) as image:
            if image.size != size[::-1]:
                raise ValueError(f"a mask has {image.width}x{image.height} pixels, and its image {size[1]}x{size[0]}")
            return Patch(np.asarray(image.convert("RGBA").getchannel("A")) > 127)
    except (OSError, SyntaxError, Image.DecompressionBombError) as error:
        raise ValueError("a bitmask is no PNG that can be decoded") from error


def _vertices(value: dict[str, Any]) -> NDArray[np.float64]:
    """Return the corners (N, 2) of a vector, as fractions of the image's width and height."""
    return np.array([[each["x"], each["y"]] for each in value["vertices"]], float).reshape(-1, 2) / 100


def _rough_shape(value: dict[str, Any], size: Size | None) -> Shape:
    """Read a rectangle, a key point or a line. What another tool has marked may be anywhere in the picture."""
    if size is not None and "vertices" in value and not value.get("closed"):
        return line(_vertices(value) * size[::-1])
    if size is None or "x" not in value:
        return polygon(box(0, 0, 1, 1), relative=True)
    x, width = (value.get(key, 0) * size[1] / 100 for key in ("x", "width"))
    y, height = (value.get(key, 0) * size[0] / 100 for key in ("y", "height"))
    return polygon(box(x, y, width, height, value.get("rotation", 0), pivot=0)) if height else line([x, y])


def _picture_path(address: str) -> str | None:
    """Return the path in a field of a task, if that is a picture's."""
    parts = urlsplit(address)
    path = parse_qs(parts.query).get("d", [unquote(parts.path)])[0]
    return path if path.lower().endswith(PICTURES) else None


def _image_names(task: dict[str, Any]) -> tuple[str, str]:
    """Return the path of a task's image in Label Studio, and the image's name before it was uploaded."""
    for address in (value for value in task["data"].values() if isinstance(value, str)):
        if path := _picture_path(address):
            uploaded = re.search(r"(^|/)upload/(\d+/)?([^/]+)$", path)
            return path, _UPLOAD_PREFIX.sub("", uploaded[3]) if uploaded else path
    raise ValueError(f"the data of task {task.get('id')} name no picture")
