"""Render a drive through a town as a video: python examples/render_drive.py [VIDEO [FRAMES]]

It stands in for dash-cam footage in docs/own-footage.md, so that you can follow that page without any data.
"""

import sys
from pathlib import Path

from crossfade.data.video.writer import VideoWriter
from crossfade.datasets.street.render import render_video

SIZE, RATE = (384, 512), 12.0


def main(video: str = "drive.mp4", frames: str = "120") -> None:
    """Render frames of one street, seen through a simulated dash cam, into a video."""
    with VideoWriter(Path(video), RATE) as writer:
        for frame in render_video((4, 0), "camera", int(frames), SIZE, spans=()):
            writer.add(frame.image)
    print(f"{video}: {frames} frames")


if __name__ == "__main__":
    main(*sys.argv[1:])
