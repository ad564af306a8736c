"""Reads what labeling tools export, and draws it as label images with named classes.

The formats are COCO (polygons and run-length masks), YOLO polygons, CVAT's XML and segmentation masks, Label Studio's
JSON, LabelMe's JSON and Roboflow's masks. An export may be a file, a folder or a zip archive.
"""

from collections.abc import Mapping
from pathlib import Path

from crossfade.labels.exports import coco, cvat, label_studio, labelme, roboflow, voc, yolo
from crossfade.labels.exports.annotations import AnnotatedImage, Annotations
from crossfade.labels.exports.teacher_masks import with_picked_masks
from crossfade.labels.exports.tree import Tree

__all__ = ["EXPORTS", "AnnotatedImage", "Annotations", "read_annotations"]

EXPORTS = (".json", ".xml", ".zip")
"""Suffixes of the files that may hold a whole export."""


def read_annotations(
    path: Path, names: Mapping[int, str | None] | None = None, is_finished: bool = False
) -> Annotations | None:
    """Read the export of a labeling tool; return None if the file or folder holds none.

    Args:
        path: a file, a zip archive, or a folder, which may hold several exports of one format, unpacked or zipped.
        names: {class number: name} for YOLO labels and Roboflow's masks that come without a list of their classes.
        is_finished: whether every picture has been worked on, as in a source, so that an empty one is background.

    Raises:
        UserError: the export is damaged, or has nothing that can be drawn, as with bounding boxes alone.
    """
    if not (path.is_dir() or (path.is_file() and path.suffix.lower() in EXPORTS)):
        return None
    tree = Tree(path, is_finished=is_finished)
    found = _read(tree, names)
    if found is None and path.is_dir() and not any(name.lower().endswith(".png") for name in tree.names):
        # If there are PNGs, an archive beside them is only their outdated original.
        found = _read(Tree(path, archives=True, is_finished=is_finished), names)
    if found is None:
        cvat.refuse_uncorrected(tree)
        return None
    return with_picked_masks(found)


def _read(tree: Tree, names: Mapping[int, str | None] | None) -> Annotations | None:
    found = (
        voc.read_masks(tree)
        or cvat.read(tree)
        or label_studio.read(tree)
        or coco.read(tree)
        or labelme.read(tree)
        or roboflow.read(tree, names)
        or yolo.read(tree, names)
    )
    if found is None:
        label_studio.refuse_layers(tree)
        voc.refuse_boxes(tree)
    return found
