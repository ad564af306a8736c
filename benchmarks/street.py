"""The renderer: frames per second on one core, with labels, depth, and valid optical flow in both directions."""

import time
from typing import Any

from crossfade.renderer.looks import LOOKS
from crossfade.renderer.render import render_video

LENGTHS = {"plain": (1, 12), "camera": (1, 12), "varied": (12, 2)}
"""Number of videos, and of frames in each. The look "varied" is meant for many short videos."""


def rows() -> list[dict[str, Any]]:
    """One row for each look and size."""
    return [_row(look, size) for look in LOOKS for size in ((128, 256), (192, 256))]


def _row(look: str, size: tuple[int, int]) -> dict[str, Any]:
    videos, frames = LENGTHS[look]
    _render(look, 1, 1, size)  # what a process builds once is not measured
    start = time.process_time()
    _render(look, videos, frames, size)
    rate = videos * frames / (time.process_time() - start)
    return {
        "what": f"{look} {size[1]}x{size[0]}, one core, videos of {frames} frames, scenes included",
        "value": rate,
        "unit": "frames/s",
        "against": "the target of 10 frames/s",
        "ratio": rate / 10.0,
    }


def _render(look: str, videos: int, frames: int, size: tuple[int, int]) -> None:
    for number in range(videos):
        for _ in render_video((3, number), look, frames, size, 12.0, (1,)):
            pass
