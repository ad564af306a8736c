"""Write frames and their predictions as a data set in COCO's format, with an annotation for each connected region."""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, TextIO, final

import numpy as np

from crossfade.core.files import jpeg_bytes
from crossfade.data.rest import rest_class
from crossfade.inference.outputs.base import Output, Segmented, Video, Write, open_lines, put
from crossfade.inference.outputs.masks import ids_by_name
from crossfade.inference.outputs.polygons import Region, regions_of
from crossfade.media.video.own_outputs import OUTPUT_MARK
from crossfade.models.checkpoint_io import Model

IMAGES = "images"
ANNOTATIONS = {"objects": "annotations/instances_default.json", "regions": "annotations.json"}
"""The file for trainers and labeling tools, and the one that has every pixel of the masks."""
MIN_AREA = 25
"""The pixels below which a region or a hole is left out of the first file, unless the user chooses another number."""


@final
class Coco(Output):
    """A data set whose annotations need not fit into memory. A background gets none."""

    def __init__(self, path: Path, model: Model, min_area: int = MIN_AREA) -> None:
        super().__init__(path, {"--min-area": min_area})
        self._least, rest = min_area, rest_class(model.classes)
        self._classes = {name: ids for name, ids in ids_by_name(model).items() if rest not in ids}

    @contextmanager
    def writer(self, folder: Path, lines: TextIO, video: Video) -> Iterator[Write]:
        """See Output; a line is a frame in JSON."""

        def write(frame: Segmented) -> None:
            (height, width), name = frame.labels.shape, f"{frame.name}.jpg"
            put(folder / IMAGES / name, jpeg_bytes(frame.predictions[0].frame))
            image = {"file_name": name, "width": width, "height": height}
            lines.write(json.dumps({"image": image, **self._annotations(frame.labels)}) + "\n")

        yield write

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """See Output."""
        (folder / OUTPUT_MARK).touch()
        categories = [{"id": k, "name": name, "supercategory": ""} for k, name in enumerate(self._classes, 1)]
        head = {"info": {"description": "model-labeled by crossfade"}, "licenses": [], "categories": categories}
        images, specks, pinholes = [], 0, 0
        for number, frame in _frames(parts):
            images.append({"id": number} | frame["image"])
            specks += len(frame["regions"]) - len(frame["objects"])
            pinholes += frame["pinholes"]
        for kind, name in ANNOTATIONS.items():
            (folder / name).parent.mkdir(exist_ok=True)
            with (folder / name).open("w", encoding="utf-8") as file:
                file.write(json.dumps(head | {"images": images}).removesuffix("}") + ', "annotations": [')
                entries = ({"image_id": number} | each for number, frame in _frames(parts) for each in frame[kind])
                for k, entry in enumerate(entries, 1):
                    file.write(("\n" if k == 1 else ",\n") + json.dumps({"id": k} | entry))
                file.write("\n]}\n")
        if not specks + pinholes:
            return []
        return [
            f"{self.path / ANNOTATIONS['objects']} leaves out {specks} regions and {pinholes} holes of fewer than "
            f"{self._least} pixels; --min-area sets that number"
        ]

    def _annotations(self, labels: np.ndarray) -> dict[str, Any]:
        regions, objects, pinholes = [], [], 0
        present = {*np.flatnonzero(np.bincount(labels.ravel())).tolist()}
        for category, ids in enumerate(self._classes.values(), 1):
            for region in () if present.isdisjoint(ids) else regions_of(np.isin(labels, ids)):
                regions.append(_entry(region, category))
                if region.area >= self._least:
                    filled = region.filled(self._least)
                    objects.append(_entry(filled, category))
                    pinholes += len(region.holes) - len(filled.holes)
        return {"regions": regions, "objects": objects, "pinholes": pinholes}


def _entry(region: Region, category: int) -> dict[str, Any]:
    shape = {"segmentation": [region.polygon()], "iscrowd": 0, "bbox": region.box, "area": region.area}
    return {"category_id": category} | shape


def _frames(parts: Iterable[Path]) -> Iterator[tuple[int, dict[str, Any]]]:
    """Read the lines of all inputs, and number them from 1."""
    numbers = count(1)
    for part in parts:
        with open_lines(part) as lines:
            yield from ((next(numbers), json.loads(line)) for line in lines)
