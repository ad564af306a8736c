"""Render stand-ins for a simulator and for camera footage: python examples/render_stand_ins.py [FOLDER]

It writes what docs/simulator-to-table.md starts from, so that you can follow that page without any data:

    sim/images/, sim/labels/    single labeled images of a clean, simulator-like town
    sim/classes.txt             the classes, in the order of their ids
    footage/train/images/       unlabeled clips of another town, through a dash cam with haze, blur and noise
    footage/val/                further clips with images/ and labels/, which are only used for scoring
"""

import sys
from pathlib import Path

import numpy as np

from crossfade.data.clip import IGNORE
from crossfade.data.label_space import load_label_space
from crossfade.io.files import write_png
from crossfade.renderer.render import render_video

SIZE = (384, 512)
CLASSES = {
    "road": ["road"],
    "sidewalk": ["sidewalk"],
    "building": ["building", "wall"],
    "vegetation": ["vegetation", "terrain"],
    "sky": ["sky"],
    "pole": ["pole"],
    "person": ["person", "rider"],
    "car": ["car", "truck", "bus"],
}
"""The simulator's classes, each with the renderer's classes that it covers. All others are labeled as ignored."""


def label_mapping() -> np.ndarray:
    """Return the lookup table (256,) from the renderer's class ids to those of `CLASSES`."""
    rendered = load_label_space("cityscapes19").classes
    mapping = np.full(256, IGNORE, np.uint8)
    for class_id, names in enumerate(CLASSES.values()):
        mapping[[rendered.index(name) for name in names]] = class_id
    return mapping


def render_clips(folder: Path, look: str, seed: int, clips: int, frames: int, labeled: bool) -> None:
    """Render clips, each of another street, into `folder`/images, and their labels into `folder`/labels."""
    mapping = label_mapping()
    for clip in range(clips):
        for frame in render_video((seed, clip), look, frames, SIZE, spans=()):
            name = f"clip{clip:02d}_{frame.index:03d}.png"
            write_png(folder / "images" / name, frame.image)
            if labeled:
                write_png(folder / "labels" / name, mapping[frame.labels])
    print(f"{folder}: {clips * frames} frames {'with' if labeled else 'without'} labels")


def main(folder: str = ".") -> None:
    """Render the simulator's images and the footage into a folder."""
    root = Path(folder)
    render_clips(root / "sim", "plain", seed=1, clips=30, frames=1, labeled=True)
    (root / "sim/classes.txt").write_text("".join(f"{name}\n" for name in CLASSES))
    render_clips(root / "footage/train", "camera", seed=2, clips=8, frames=4, labeled=False)
    render_clips(root / "footage/val", "camera", seed=3, clips=6, frames=4, labeled=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
