"""Read the published frames of the pairs walls, octa, eyes and gates."""

import base64
import csv
import io
import re
import zlib
from collections.abc import Iterator
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from benchmarks.build_sets.clones import folder_at, numbered_files_in
from benchmarks.build_sets.frames import LabeledFrame, averaged, distinct, read_pixels, thinned, thresholded
from crossfade.core.files import read_json
from crossfade.data.label_space import IGNORE

OCTA_RENDERS, OCTA_SIDE, OCTA_SUPERSAMPLING = 200, 304, 8
OCTA_COMMIT = "cd0f1bb"
"""It has the plain renders. Those of later commits are styled by a GAN, which was trained on the target."""
MIN_VESSEL_RADIUS = 0.0033
"""Thinner vessels, as a fraction of the picture's side, are not labeled in OCTA-500."""
LINE_WIDTH_PER_RADIUS = 1.3 * 100 / 72
"""The simulator plots a vessel 1.3 points wide for each pixel of its radius, at 100 dpi."""
EYE_RENDERS, PUPIL = 300, 3
GATES_COMMIT = "fd98a27"
"""The frames have since been deleted from their repository."""
GATE_CLIPS = (range(54, 70), range(124, 201), range(246, 332), range(396, 439))
"""The numbers of consecutive frames."""


def walls_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read a quarter of Supervisely's drawn cracks (2023), which has each of their 193 textures."""
    return map(_wall, numbered_files_in(clone, "project/source_synthetic/img/*")[::4])


def walls_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read the labeled photos of that data set."""
    return map(_wall, numbered_files_in(clone, "project/validation/img/*"))


def _wall(file: Path) -> LabeledFrame:
    image = read_pixels(file)
    ids = np.zeros(image.shape[:2], np.uint8)
    for crack in read_json(file.parents[1] / "ann" / f"{file.name}.json")["objects"]:
        left, top = crack["bitmap"]["origin"]
        png = zlib.decompress(base64.b64decode(crack["bitmap"]["data"]))
        with Image.open(io.BytesIO(png)) as mask:
            rows, columns = np.asarray(mask).nonzero()
        ids[top + rows, left + columns] = 1
    return LabeledFrame(re.sub(r"\W", "_", file.stem), image, ids)


def octa_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read simulated angiograms (Kreitner et al., 2024), and draw their labels from the graphs of their vessels."""
    with folder_at(clone, OCTA_COMMIT, "datasets/synth_png") as renders:
        for file in thinned(numbered_files_in(renders, "*.png"), OCTA_RENDERS):
            gray = averaged(read_pixels(file, "L"), (OCTA_SIDE, OCTA_SIDE))
            ids = _large_vessels(clone / f"datasets/vessel_graphs/{file.stem}.csv")
            yield LabeledFrame(file.stem, np.dstack([gray] * 3), ids)


def _large_vessels(graph: Path) -> np.ndarray:
    side = OCTA_SIDE * OCTA_SUPERSAMPLING
    canvas = np.zeros((side, side), np.uint8)

    def pixel(node: str) -> tuple[int, int]:
        row, column, _depth = map(float, node.strip("[]").split())
        return int(column * side), int(row * side)

    for edge in csv.DictReader(graph.read_text(encoding="utf-8").splitlines()):
        if (radius := float(edge["radius"])) >= MIN_VESSEL_RADIUS:
            width = round(radius * side * LINE_WIDTH_PER_RADIUS)
            cv2.line(canvas, pixel(edge["node1"]), pixel(edge["node2"]), 255, width)
    return (averaged(canvas, (OCTA_SIDE, OCTA_SIDE)) > 127).astype(np.uint8)


def octa_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read the scans of 3 mm of OCTA-500 (Li et al.), one of which is there twice."""
    files = numbered_files_in(clone, "dataset/OCTA500_3M/*/image/*.bmp")
    return distinct(thresholded(file.stem, file, file.parents[1] / "label" / file.name) for file in files)


def eyes_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read some of the renders of Öz et al., 2021."""
    return map(_eye, thinned(numbered_files_in(clone, "images/[0-9]*.jpg"), EYE_RENDERS))


def eyes_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read their photos, without copies and without those whose label does not tell the pupil from the iris."""
    return distinct(frame for frame in map(_eye, numbered_files_in(clone, "images/r*.jpg")) if PUPIL in frame.ids)


def _eye(file: Path) -> LabeledFrame:
    ids = read_pixels(file.parents[1] / "masks" / f"{file.stem}.png", "L").copy()
    ids[ids > PUPIL] = IGNORE
    return LabeledFrame(file.stem.removeprefix("r").zfill(4), read_pixels(file), ids)


def gates_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read four flights of a racing drone (MAVLab of TU Delft, 2019)."""
    with folder_at(clone, GATES_COMMIT, "WashingtonOBRace") as root:
        for clip in GATE_CLIPS:
            for k in clip:
                yield thresholded(f"{clip.start:03d}/{k:03d}", root / f"img_{k}.png", root / f"mask_{k}.png")
