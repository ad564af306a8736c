"""A crude simulator of a drone race: flat, square gates in front of photos."""

from collections.abc import Iterator
from itertools import cycle, islice
from pathlib import Path

import cv2
import numpy as np

from benchmarks.build_sets.clones import numbered_files_in
from benchmarks.build_sets.frames import LabeledFrame, averaged, read_pixels

BACKDROPS = "ColinBalfour/Sim2Real-Segmentation"
"""The repository of the photos."""
PHOTO_WITH_GATE = "PXL_20231025_221654169"
RENDERS = 200
PHOTO_SHAPE, CANVAS, SHAPE = (900, 1200), (720, 720), (360, 360)
GATE_SIDE, BAR, MARGIN = 400, 62, 20
"""Pixels of the artwork: the gate's side, the width of its bars, and the blank paper around it."""
MAX_ROTATION = (0.35, 0.8, 0.35)
"""Radians around the camera's x, y and z axes."""
FOCAL_LENGTH = 0.6
"""In sides of the picture."""
CORNERS = np.array([(0, 0), (1, 0), (1, 1), (0, 1)], np.float32)


def gates_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Draw one to three gates into each frame, with the artwork of WPI's drone course that `clone` has."""
    paper = averaged(read_pixels(clone / "Blender_dataset/assets/window2.png"), (GATE_SIDE + 2 * MARGIN,) * 2)
    artwork = cv2.cvtColor(paper[MARGIN:-MARGIN, MARGIN:-MARGIN], cv2.COLOR_RGB2HSV)
    bars = np.pad(np.zeros((GATE_SIDE - 2 * BAR,) * 2, np.uint8), BAR, constant_values=255)
    files = numbered_files_in(clone.parents[1] / BACKDROPS, "part1/environment/*.jpg")
    photos = [averaged(read_pixels(file), PHOTO_SHAPE) for file in files if file.stem != PHOTO_WITH_GATE]
    random = np.random.default_rng(0)
    for k, photo in enumerate(islice(cycle(photos), RENDERS)):
        image, covered = _backdrop(photo, random), np.zeros(CANVAS, np.uint8)
        count = random.integers(1, 4)
        for distance in np.sort(np.exp(random.uniform(0, 2, count)))[::-1]:  # near gates hide far ones
            homography = _pose(distance, random)
            texture = cv2.GaussianBlur(_recolored(artwork, random), (0, 0), 0.4 * distance)  # against aliasing
            gate = cv2.warpPerspective(texture, homography, CANVAS, borderMode=cv2.BORDER_REPLICATE)
            mask = cv2.warpPerspective(bars, homography, CANVAS, flags=cv2.INTER_NEAREST)
            cv2.copyTo(gate, mask, image)
            covered |= mask
        yield LabeledFrame(f"{k:03d}", averaged(image, SHAPE), (averaged(covered, SHAPE) > 127).astype(np.uint8))


def _backdrop(photo: np.ndarray, random: np.random.Generator) -> np.ndarray:
    height, width = PHOTO_SHAPE
    side = random.integers(height // 2, height)
    left, top = random.integers(width - side), random.integers(height - side)
    return cv2.resize(photo[top : top + side, left : left + side], CANVAS)


def _pose(distance: float, random: np.random.Generator) -> np.ndarray:
    """Draw the homography (3, 3) from the artwork to the canvas, for a gate `distance` times its side away."""
    rotation, _ = cv2.Rodrigues(random.uniform(-1, 1, 3) * MAX_ROTATION)
    center = distance * np.append(random.uniform(-0.5, 0.5, 2), 1)
    points = center + (CORNERS - 0.5) @ rotation.T[:2]
    projected = (FOCAL_LENGTH * points[:, :2] / points[:, 2:] + 0.5) * CANVAS
    return cv2.getPerspectiveTransform(GATE_SIDE * CORNERS, projected.astype(np.float32))


def _recolored(hsv: np.ndarray, random: np.random.Generator) -> np.ndarray:
    """Return the artwork as RGB, paler, darker and in one random hue."""
    changed = hsv.copy()
    changed[..., 1] = hsv[..., 1] * random.uniform(0.6, 1)
    changed[..., 2] = hsv[..., 2] * random.uniform(0.5, 1)
    changed[..., 0] = random.integers(180)
    return cv2.cvtColor(changed, cv2.COLOR_HSV2RGB)
