"""Writes pictures with predicted masks as the files that CVAT and Label Studio import."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from crossfade.core.files import atomic_path, jpeg_bytes, write_json
from crossfade.data.label_space import LabelSpace
from crossfade.labels.exports import cvat, label_studio

IMAGES, CVAT, LABEL_STUDIO = "images", "cvat", "label-studio"
"""The folders that `write_tasks` fills."""


def write_tasks(
    folder: Path, frames: Iterable[tuple[str, NDArray[np.uint8], NDArray[np.uint8]]], space: LabelSpace
) -> None:
    """Write (name, RGB image, label image) of each frame into a folder, one frame at a time.

    The files are images/<name>.jpg, cvat/labels.json and cvat/annotations.xml, and label-studio/config.xml and
    label-studio/tasks.json.
    """
    colors = {name: f"#{color.tobytes().hex()}" for name, color in zip(space.classes, space.colors, strict=True)}
    tasks = []

    def labels() -> Iterator[tuple[str, NDArray[np.uint8]]]:
        for name, image, label in frames:
            _write(folder / IMAGES / f"{name}.jpg", jpeg_bytes(image))
            tasks.append(label_studio.to_task(f"{IMAGES}/{name}.jpg", label, space.classes))
            yield f"{name}.jpg", label

    _write(folder / CVAT / "annotations.xml", cvat.to_xml(labels(), colors))
    write_json(folder / CVAT / "labels.json", cvat.to_labels(colors))
    _write(folder / LABEL_STUDIO / "config.xml", label_studio.to_config(colors).encode())
    _write(folder / LABEL_STUDIO / "tasks.json", json.dumps(tasks).encode())  # indented, each byte would get a line


def _write(path: Path, content: bytes) -> None:
    with atomic_path(path) as temporary:
        temporary.write_bytes(content)
