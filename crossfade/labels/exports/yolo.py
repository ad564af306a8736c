"""Reads YOLO's segmentation labels: a text file for each image, with one polygon in each line.

A line is `class x1 y1 x2 y2 ...`, with coordinates as fractions of the image's width and height
(https://docs.ultralytics.com/datasets/segment/).
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import takewhile
from typing import NamedTuple

import yaml

from crossfade.core.errors import UserError
from crossfade.core.text import read_text
from crossfade.labels.classes.formats.text import from_text
from crossfade.labels.exports.annotations import SMALLER_ON_TOP, Annotations, Collector
from crossfade.labels.exports.label_studio import original_names
from crossfade.labels.exports.shapes import Region, box, polygon
from crossfade.labels.exports.tree import PICTURES, Tree, understanding

_FIRST_LINE = rb"\A\s*\d+(?:\.0*)?(?:[ \t]+-?[01](?:\.\d*)?(?:[eE]-?\d+)?(?=\s|\Z)){4}"
_LISTED_PICTURE = rb"(?i)\A[^\r\n]+(?:%b)\s*(?:\n|\Z)" % "|".join(map(re.escape, PICTURES)).encode()
_CLASS_FILES = ("classes.txt", "obj.names")


class _Metadata(NamedTuple):
    """A file beside the labels: its folder in the export, with a slash, its name, its location and its text."""

    folder: str
    name: str
    where: str
    text: str


def read(tree: Tree, names: Mapping[int, str | None] | None) -> Annotations | None:
    """Read all YOLO labels of an export, or return None if there are none.

    `names`, {class number: name}, is used if the export has no class list.
    """
    recognized = tree.matching(".txt", _FIRST_LINE)
    paired = (file for file in tree.names if file.endswith(".txt") and tree.picture_at(_image_path(file)))
    if recognized or "data.yaml" in tree.names:  # a whole folder may show no object
        recognized += [file for file in {*paired} - {*recognized} if _is_among_labels(file) and not tree.read(file)]
    if not recognized:
        return None
    folders, labels = {file.rpartition("/")[0] for file in recognized}, set(recognized)
    files = [  # also the empty and the damaged ones, so that none is passed over in silence
        file
        for file in tree.names
        if file.endswith(".txt") and file.rpartition("/")[0] in folders
        if file in labels or tree.picture_at(_image_path(file)) or _is_among_labels(file)
    ]
    beside = list(_read_metadata_files(tree))
    found = Collector(tree, "YOLO", SMALLER_ON_TOP, search=False, file_each=True)
    names_in: dict[str, Mapping[int, str | None]] = {}
    for export in sorted({_export_of(file) for file in files}):  # a class that is added later can shift the numbers
        if not (own := _class_names(_nearest_first(beside, export)) or names):
            raise UserError(
                f"{tree.path} has YOLO labels, but no names for their class numbers: put the data set's data.yaml or "
                "classes.txt there"
            )
        names_in[export] = own
        for _, name in sorted(own.items()):
            if name is not None:
                found.add_class(name, listed_for=tree.where(export))
    stated = [_image_path(file) for file in files]
    from_label_studio = any(each.name == "notes.json" and "Label Studio" in each.text for each in beside)
    # Label Studio also writes a file for each untouched picture, and so does CVAT, whose exports list the pictures.
    from_cvat = "train.txt" in tree.names or tree.matching(".txt", _LISTED_PICTURE)
    is_finished = False if from_label_studio else None if from_cvat else True
    for file, name, original in zip(
        files, stated, original_names(stated) if from_label_studio else stated, strict=True
    ):
        regions = list(_regions(file, names_in[_export_of(file)], found))
        found.add_image(name, None, regions, file, original, is_finished=is_finished)
    return found.result()


def _export_of(file: str) -> str:
    """Return the folder, with its slash, that holds a label file or else the `labels` folder that it is in."""
    return "".join(f"{part}/" for part in takewhile(lambda part: part != "labels", file.split("/")[:-1]))


def _nearest_first(beside: Iterable[_Metadata], export: str) -> list[_Metadata]:
    """Put the files in an export's folder first, and then those in the folders above it."""
    return sorted(beside, key=lambda each: -len(each.folder) if export.startswith(each.folder) else 1)


def _image_path(file: str) -> str:
    """Return the path, without a suffix, at which YOLO expects the picture of a label file."""
    return "/".join("images" if part == "labels" else part for part in file.removesuffix(".txt").split("/"))


def _is_among_labels(file: str) -> bool:
    *folders, name = file.split("/")
    return "labels" in folders and name not in _CLASS_FILES


def _regions(file: str, names: Mapping[int, str | None], found: Collector) -> Iterator[Region]:
    for number, line in enumerate(found.tree.text(file).splitlines(), 1):
        with understanding(f"line {number} of {found.tree.where(file)}", "YOLO"):
            if not (values := [float(word) for word in line.split()]):
                continue
            if values[0] not in names:
                raise ValueError(f"the class {values[0]:g} is not in the list of {len(names)} classes")
            if len(values) in (5, 6):  # the sixth is a confidence
                found.left_out["bounding boxes"] += 1
                x, y, width, height = values[1:5]
                shape = polygon(box(x - width / 2, y - height / 2, width, height), relative=True)
                yield Region(names[int(values[0])] or "", shape, is_rough=True)
            elif not all(-0.5 <= value <= 1.5 for value in values[1:]):
                raise ValueError("the coordinates are not fractions of the image's size")
            elif len(values) < 7:
                raise ValueError("a polygon needs three corners")
            elif (name := names[int(values[0])]) is None:
                found.left_out["polygons of ignored classes"] += 1
                yield Region("", polygon(values[1:], relative=True), is_rough=True)
            else:
                yield Region(name, polygon(values[1:], relative=True))


def _read_metadata_files(tree: Tree) -> Iterator[_Metadata]:
    """Yield the files that may list the classes, starting with the least nested.

    If the export is a data set's labels/, train/ or train/labels/, its parent folders are searched too.
    """
    for file in sorted(tree.names, key=lambda file: file.count("/")):
        if (name := file.rpartition("/")[2]) in (*_CLASS_FILES, "notes.json") or name.endswith((".yaml", ".yml")):
            yield _Metadata(file.removesuffix(name), name, tree.where(file), tree.text(file))
    folder = tree.root.absolute()
    while not tree.is_archive and folder.name in ("labels", "train", "val", "valid", "test"):
        folder = folder.parent
        for path in (folder / name for name in ("data.yaml", "dataset.yaml", *_CLASS_FILES, "notes.json")):
            if path.is_file():
                yield _Metadata("../", path.name, str(path), read_text(path))


def _class_names(beside: Iterable[_Metadata]) -> dict[int, str | None] | None:
    for _, file, where, text in beside:
        if file in _CLASS_FILES:
            return {entry.get("id", k): entry["name"] or None for k, entry in enumerate(from_text(text, where))}
        with understanding(where, "YAML"):
            content = yaml.load(text, yaml.BaseLoader) if "names" in text else None  # a class "no" stays text
            if isinstance(content, dict) and (names := content.get("names")):
                if "kpt_shape" in content:
                    raise UserError(f"{where} describes keypoints: use a data set with polygons or masks")
                numbered = names.items() if isinstance(names, dict) else enumerate(names)
                return {int(k): str(name) for k, name in numbered}
    return None
