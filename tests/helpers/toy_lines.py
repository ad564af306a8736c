"""Thin lines on a cloudy ground, as a simulator's labeled images and as a video with another look."""

import cv2
import numpy as np

from crossfade.core.files import write_png
from crossfade.media.video.writer import VideoWriter

CLASSES = ["background", "wire"]


def draw_lines(seed, size, width=2, light=1.0, noise=2):
    """A picture (H, W, 3) of lines that are brighter than their ground, and its labels."""
    random, labels = np.random.default_rng(seed), np.zeros(size, np.uint8)
    for x0, y0, x1, y1 in random.integers(0, size[::-1] * 2, (8, 4)).tolist():
        cv2.line(labels, (x0, y0), (x1, y1), 1, width - 1)
    ground = cv2.resize(random.uniform(40, 150, (4, 5, 3)), size[::-1], interpolation=cv2.INTER_CUBIC)
    image = light * cv2.GaussianBlur(ground + 70.0 * labels[..., None], (0, 0), 0.6)
    return (image + random.normal(0, noise, image.shape)).clip(0, 255).astype(np.uint8), labels


def write_source(folder, size, count=4, width=2):
    for k in range(count):
        for part, picture in zip(("images", "labels"), draw_lines(k, size, width), strict=True):
            write_png(folder / f"{part}/{k}.png", picture)


def write_pan(path, size, frames=36):
    """A video of a pan over such a picture."""
    wide = draw_lines(50, (size[0], size[1] + 2 * frames), width=3, light=0.8)[0]
    with VideoWriter(path, 12.0) as writer:
        for t in range(frames):
            writer.add(np.ascontiguousarray(wide[:, 2 * t : 2 * t + size[1]]))
