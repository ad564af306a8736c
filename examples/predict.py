"""Segment a video with a model: python examples/predict.py MODEL VIDEO OUT.mp4

MODEL is a model folder or a name that `crossfade models` lists; VIDEO is a file or a folder of frames.
"""

import sys

import crossfade as cf


def main(name: str, video: str, out: str) -> None:
    """Write the video with its classes painted over it, and print how confident the model was."""
    model = cf.load_model(name)
    confidences = [float(result.confidence.mean()) for result in cf.predict(model, video, out=out)]
    print(f"{len(confidences)} frames, mean confidence {sum(confidences) / len(confidences):.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
