"""Adapt from crossfade's own rendered streets to two real videos, and draw the README's picture.

    python -m benchmarks.showcase VIDEOS WORK docs/images/showcase.jpg

VIDEOS is a clone of `intel-iot-devkit/sample-videos` (CC BY 4.0). The models see only the first half of each video.
"""

import argparse
import sys
from collections.abc import Sequence
from itertools import islice
from pathlib import Path

import numpy as np
from PIL import Image

import crossfade as cf
from crossfade.cli.command import run
from crossfade.core.files import atomic_folder, write_png
from crossfade.data.label_space import load_label_space
from crossfade.data.visualization import fit, legend, overlay, stacked, strip
from crossfade.datasets.renderer.render import render_video
from crossfade.media.images import read_image
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter

VIDEOS = ("car-detection.mp4", "one-by-one-person-detection.mp4")
CLASSES = {"background": (), "person": ("person", "rider"), "car": ("car",)}
"""Each class with the renderer's classes that it covers."""
COLORS = np.array([(0, 0, 0), (0, 220, 90), (255, 60, 200)], np.uint8)
TITLES = {"source": "trained in the simulator", "adapted": "adapted to the footage, without labels"}
"""The models of the result, of which the first is the control."""
STREETS, SIZE, HEIGHT = 120, (288, 512), 216


def render_source(folder: Path) -> None:
    """Write one labeled frame of each of the `STREETS`."""
    names, ids = load_label_space("cityscapes19").classes, np.zeros(256, np.uint8)
    for k, covered in enumerate(CLASSES.values()):
        ids[[names.index(name) for name in covered]] = k
    with atomic_folder(folder) as written:
        (written / "classes.txt").write_text("\n".join(CLASSES) + "\n")
        for street in range(STREETS):
            frame = next(render_video((0, street), "plain", 1, SIZE, spans=()))
            write_png(written / f"images/{street:03d}.png", frame.image)
            write_png(written / f"labels/{street:03d}.png", ids[frame.labels])


def halve(videos: Path, folder: Path) -> None:
    """Write the halves of each video into `folder/first` and `folder/second`."""
    with atomic_folder(folder) as written:
        for name in VIDEOS:
            frames = open_frames(videos / name)
            middle = sum(1 for _ in open_frames(videos / name)) // 2
            with (
                VideoWriter(written / "first" / name, frames.rate) as first,
                VideoWriter(written / "second" / name, frames.rate) as second,
            ):
                for k, frame in enumerate(frames):
                    (first if k < middle else second).add(frame)


def train(videos: Path, work: Path) -> None:
    """Train the adapted model and its control with the defaults; what `work` has already is kept."""
    if not (work / "sim").exists():
        render_source(work / "sim")
    if not (work / "halves").exists():
        halve(videos, work / "halves")
    if not (work / "adapted/models").exists():
        cf.adapt(work / "halves/first", source=work / "sim", out=work / "adapted")


def busiest(video: Path) -> np.ndarray:
    """Return the frame that differs most from the video's median, so that no mask has a say in the choice."""
    small = np.stack([fit(frame, 54) for frame in open_frames(video)]).astype(np.float32)
    small -= small.mean((1, 2), keepdims=True)  # the cameras change their exposure
    chosen = int(np.abs(small - np.median(small, 0)).mean((1, 2, 3)).argmax())
    return next(islice(open_frames(video), chosen, None))


def draw(work: Path) -> np.ndarray:
    """Draw a row for each video: a frame of the source with its labels, and a real one with the masks of each model."""
    models, rows = {title: cf.load_model(work / "adapted/models" / name) for name, title in TITLES.items()}, []

    def painted(image: np.ndarray, labels: np.ndarray) -> np.ndarray:
        return overlay(image, labels, COLORS, 0.55, [*CLASSES])

    for k, name in enumerate(VIDEOS):
        street, labels = (read_image(work / "sim" / part, f"{k:03d}.png") for part in ("images", "labels"))
        frame = busiest(work / "halves/second" / name)
        masks = (cf.predict(model, Image.fromarray(frame)).labels for model in models.values())
        panels = [painted(street, labels[..., 0]), *(painted(frame, each) for each in masks)]
        rows.append(strip(panels, ["the simulator and its labels", *models], HEIGHT))
    return stacked([*rows, *legend([*CLASSES][1:], COLORS[1:], rows[0].shape[1])])


def main(words: Sequence[str] | None = None) -> None:
    """Train what is missing, and save the picture."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("videos", "work", "picture"):
        parser.add_argument(name, type=Path)
    options = parser.parse_args(words)
    train(options.videos, options.work)
    Image.fromarray(draw(options.work)).save(options.picture, quality=90, optimize=True)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
