"""Read the published frames of the pairs dirt and corridor, which have video on both sides."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from benchmarks.build_sets import rooms
from benchmarks.build_sets.clones import files_in
from benchmarks.build_sets.frames import (
    LONGEST_SIDE,
    LabeledFrame,
    averaged,
    distinct,
    ids_from_grays,
    mapped,
    read_pixels,
    resized,
)
from crossfade.core.files import read_json
from crossfade.data.label_space import IGNORE

DIRT = ("background", "road", "car", "person")
CORRIDOR = ("wall", "floor", "ceiling", "cabinet", "chair", "door")
CLIP_FRAMES, ROWS_ABOVE_HOOD = 30, 490
CARLA_STARTS = (50, 240, 330, 360, 440, 600, 670, 765, 900, 945)
DIRT_CLIPS = {
    "dusk": ("off-road/evening/cimatec-industrial/cmindtk02001", 33),
    "pit1": ("off-road/day/cimatec-industrial/cmindtk001", 1),
    "pit6": ("off-road/day/cimatec-industrial/cmindtk006", 69),
    "night": ("off-road/night/cimatec-industrial/cmindtk02006", 195),
    "jaua1": ("unpaved/day/jaua/pjeltk001", 179),
    "jaua2": ("unpaved/day/jaua/pjeltk002", 101),
    "coast": ("unpaved/day/praia-do-forte/pfectk2", 52),
    "rain1": ("unpaved/rain/jaua/jc0", 48),
    "rain2": ("unpaved/rain/estrada-dos-tropeiros/edtc0", 143),
}
"""The prefix of a drive's files, and the first frame of a clip that shows cars or people in both halves."""
DIRT_LAYERS = (
    (1, ("road",)),
    (0, ("cone", "animal", "dog")),
    (2, ("car", "truck", "bus")),
    (3, ("person",)),
    (IGNORE, ("bike", "moto")),
)
"""The ids of the published polygons, from the bottom one to the top one."""
CORRIDOR_SHAPE, CORRIDOR_FRAMES, CORRIDOR_CLIP = (360, 640), 600, 100


def dirt_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read clips of CARLA's paved streets (Udacity and Lyft, 2018), without the hood."""
    table = np.zeros(256, np.uint8)
    table[[6, 7, 10, 4]] = 1, 1, 2, 3

    def frame(start: int, k: int) -> LabeledFrame:
        image, label = (read_pixels(clone / f"data/Train/Camera{kind}/{k}.png") for kind in ("RGB", "Seg"))
        return LabeledFrame(f"{start:03d}/{k:03d}", image[:ROWS_ABOVE_HOOD], table[label[:ROWS_ABOVE_HOOD, :, 0]])

    frames = (frame(start, k) for start in CARLA_STARTS for k in range(start, start + CLIP_FRAMES))
    return map(_by_majority, distinct(frames))


def dirt_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read clips of dirt roads by day, by night and in rain (Alves Ferreira Neto et al., 2020)."""
    frames = (
        _with_polygons(f"{clip}/{k:04d}", clone / f"{prefix}_{k:06d}.jpg")
        for clip, (prefix, start) in DIRT_CLIPS.items()
        for k in range(start, start + CLIP_FRAMES)
    )
    return map(_by_majority, distinct(frames))


def _with_polygons(name: str, file: Path) -> LabeledFrame:
    image, shapes = read_pixels(file), read_json(file.with_suffix(".json"))["shapes"]
    ids = np.zeros(image.shape[:2], np.uint8)
    for class_id, kinds in DIRT_LAYERS:
        for shape in (each for each in shapes if each["label"].partition("-")[0] in kinds):
            cv2.fillPoly(ids, [np.rint(shape["points"]).astype(np.int32)], class_id)
    return LabeledFrame(name, image, ids)


def _by_majority(frame: LabeledFrame) -> LabeledFrame:
    """Shrink a frame to `LONGEST_SIDE`; a new pixel gets the id that covers most of it."""
    scale, present = min(1.0, LONGEST_SIDE / max(frame.ids.shape)), np.unique(frame.ids)
    shape = [round(scale * side) for side in frame.ids.shape]
    shares = [averaged((frame.ids == k).astype(np.float32), shape) for k in present]
    return LabeledFrame(frame.name, averaged(frame.image, shape), present[np.argmax(shares, 0)])


def corridor_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Read the rendered walk of the pair rooms, with the classes that the corridor has."""
    for frame in rooms.indoor_sim(clone):
        yield replace(frame, ids=mapped(frame.ids, {0: 0, 1: 1, 2: 2, 3: 3, 4: 4, 7: 5}))


def corridor_real(clone: Path) -> Iterator[LabeledFrame]:
    """Read every other frame of a walk near the floor (Roboflow's data set DHCN, 2024), cut into clips."""
    return distinct(_corridor_frame(clone, k) for k in range(0, CORRIDOR_FRAMES, 2))


def _corridor_frame(clone: Path, k: int) -> LabeledFrame:
    copies = files_in(clone, f"*/frame_{k:04d}_*.jpg")  # one, or three with noise that their median removes
    image = np.median([read_pixels(file) for file in copies], 0).astype(np.uint8)
    ids = ids_from_grays(copies[0].with_name(f"{copies[0].stem}_mask.png"), {10: 0, 7: 1, 2: 2, 1: 3, 3: 4, 4: 5})
    name = f"{k - k % CORRIDOR_CLIP:03d}/{k:03d}"
    return LabeledFrame(name, averaged(image, CORRIDOR_SHAPE), resized(ids, CORRIDOR_SHAPE, Image.Resampling.NEAREST))
