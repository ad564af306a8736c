"""Render a drive along a street as a video. It stands in for dash-cam footage in the walkthroughs of the manual."""

import argparse
from collections.abc import Sequence
from pathlib import Path

import cv2
import numpy as np

from crossfade import VideoWriter, render_video

SIZE, RATE = (384, 512), 12.0
STREAKS = 350
"""The number of streaks of rain in a frame."""


def add_rain(image: np.ndarray, random: np.random.Generator) -> np.ndarray:
    """Draw slanted streaks of rain onto a frame (H, W, 3). The bundled models were trained without any."""
    streaks = np.zeros(image.shape[:2], np.uint8)
    lowest, highest = (0, -30, 12, 60), (SIZE[1] + 10, SIZE[0], 40, 170)
    for x, y, length, opacity in random.integers(lowest, highest, (STREAKS, 4)).tolist():
        cv2.line(streaks, (x, y), (x - length // 4, y + length), opacity, 1, cv2.LINE_AA)
    share = cv2.GaussianBlur(streaks, (3, 3), 0.6)[..., None] / 255
    return (image * (1 - share) + 235 * share).astype(np.uint8)


def main(words: Sequence[str] | None = None) -> None:
    """Render one street, seen through a simulated dash cam, into the video that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("video", nargs="?", type=Path, default=Path("drive.mp4"))
    parser.add_argument("frames", nargs="?", type=int, default=120)
    parser.add_argument("--rain", action="store_true", help="add rain, which the bundled models have never seen")
    options = parser.parse_args(words)
    random = np.random.default_rng(0)
    with VideoWriter(options.video, RATE) as writer:
        for frame in render_video((4, 0), "camera", options.frames, SIZE, spans=()):
            writer.add(add_rain(frame.image, random) if options.rain else frame.image)
    print(f"{options.video}: {options.frames} frames")


if __name__ == "__main__":
    main()
