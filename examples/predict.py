"""Segment a video with a model: python examples/predict.py MODEL VIDEO OUT.mp4

MODEL is a model folder or a name that `crossfade models` lists; VIDEO is a file or a folder of frames.
"""

import sys
from pathlib import Path

import crossfade as cf
from crossfade.data.visualization import overlay
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter


def main(name: str, video: str, out: str) -> None:
    """Write the video with its classes painted over it, and print how confident the model was."""
    model = cf.load_model(name)
    frames, confidences = open_frames(Path(video)), []
    with VideoWriter(Path(out), frames.rate or 12.0) as writer:  # a folder of frames has no rate
        for result in cf.predict(model, frames):
            writer.add(overlay(result.frame, result.labels, model.colors, classes=model.classes))
            confidences.append(float(result.confidence.mean()))
    print(f"{len(confidences)} frames, mean confidence {sum(confidences) / len(confidences):.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
