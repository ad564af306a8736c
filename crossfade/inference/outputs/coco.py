"""Write frames and their predictions as a data set in COCO's format, with an annotation for each connected region."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from crossfade.data.rest import rest_class
from crossfade.data.video.own_outputs import OUTPUT_MARK
from crossfade.inference.outputs.base import Segmented, Video, Write, output_folder
from crossfade.inference.outputs.masks import ids_by_name
from crossfade.io.files import jpeg_bytes
from crossfade.models.checkpoint_io import Model

ANNOTATIONS, IMAGES = "annotations.json", "images"


@contextmanager
def coco_writer(out: Path, video: Video, model: Model) -> Iterator[Write]:
    """Write the annotations as they come, so that they need not fit into memory. A background gets none."""
    rest, numbers, images = rest_class(model.classes), count(1), list[dict[str, Any]]()
    classes = {name: ids for name, ids in ids_by_name(model).items() if rest not in ids}

    def write(frame: Segmented) -> None:
        (height, width), name = frame.labels.shape, f"{frame.name}.jpg"
        (folder / IMAGES / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / IMAGES / name).write_bytes(jpeg_bytes(frame.predictions[0].frame))
        images.append({"id": len(images) + 1, "file_name": name, "width": width, "height": height})
        present = np.bincount(frame.labels.ravel(), minlength=len(model.classes))
        for category, ids in enumerate(classes.values(), 1):
            for region in regions_of(np.isin(frame.labels, ids)) if present[ids].any() else ():
                entry = {"id": next(numbers), "image_id": len(images), "category_id": category}
                file.write(("\n" if entry["id"] == 1 else ",\n") + json.dumps(entry | region))

    with output_folder(out, video) as folder, (folder / ANNOTATIONS).open("w", encoding="utf-8") as file:
        (folder / OUTPUT_MARK).touch()
        categories = [{"id": k, "name": name, "supercategory": ""} for k, name in enumerate(classes, 1)]
        head = {"info": {"description": "model-labeled by crossfade"}, "licenses": [], "categories": categories}
        file.write(json.dumps(head).removesuffix("}") + ', "annotations": [')
        try:
            yield write
        finally:  # what live video has given is kept after an error too
            file.write(f'\n], "images": {json.dumps(images)}}}\n')


def regions_of(mask: np.ndarray) -> Iterator[dict[str, Any]]:
    """Describe each connected region of a mask (H, W): by a polygon, or by run lengths if it has holes."""
    _, parts, boxes, _ = cv2.connectedComponentsWithStats(mask.astype(np.uint8), connectivity=4)
    for k, (left, top, width, height, area) in enumerate(boxes[1:].tolist(), 1):
        own = (parts[top : top + height, left : left + width] == k).astype(np.uint8)
        # At twice the size, the outline through the pixels' centers tells that along their edges.
        (outline, *holes), _ = cv2.findContours(own.repeat(2, 0).repeat(2, 1), cv2.RETR_LIST, cv2.CHAIN_APPROX_SIMPLE)
        corners = (outline[:, 0] + 1) // 2 + (left, top)
        polygon = corners[(corners != np.roll(corners, 1, 0)).any(1)].ravel().tolist()
        shape = _run_lengths(parts == k) if holes else [polygon]
        yield {"segmentation": shape, "iscrowd": int(bool(holes)), "bbox": [left, top, width, height], "area": area}


def _run_lengths(mask: np.ndarray) -> dict[str, list[int]]:
    changes = np.flatnonzero(np.diff(mask.ravel("F"), prepend=False))
    return {"size": list(mask.shape), "counts": np.diff(changes, prepend=0, append=mask.size).tolist()}
