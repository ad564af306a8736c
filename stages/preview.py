"""Segment a rendered clip with the small model that comes with crossfade: ``python -m stages.preview``."""

from pathlib import Path
from tempfile import TemporaryDirectory

from crossfade.pipeline.workspace import Workspace
from stages import run

FRAMES, SIZE = 16, (288, 384)
"""The clip's length and its (height, width); larger frames would take longer to render than to segment."""


def main() -> None:
    """Write the preview video, unless it already exists."""
    out = Workspace().preview
    if out.exists():
        return
    from crossfade.datasets.renderer.render import render_video
    from crossfade.inference.predict import FOLDER_RATE, Request, predict_video
    from crossfade.media.video.writer import VideoWriter
    from crossfade.pipeline.named_models import load_named_model

    model = load_named_model("street-lite0")
    with TemporaryDirectory() as folder:
        clip = Path(folder, "clip.mp4")
        with VideoWriter(clip, FOLDER_RATE) as writer:
            for frame in render_video((2, 0), "camera", FRAMES, SIZE, FOLDER_RATE, spans=()):
                writer.add(frame.image)
        out.parent.mkdir(exist_ok=True)
        predict_video(Request(clip, model, out), progress=False)
    print(f"preview: {out} (a rendered clip, segmented by the small model that comes with crossfade)")


if __name__ == "__main__":
    run(main)
