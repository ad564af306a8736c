"""Adapt a model to videos without labels: python examples/adapt_footage.py OUT MINUTES VIDEO …

The same as `crossfade adapt VIDEO … --out OUT --minutes MINUTES`, as a starting point for programs of your own.
"""

import sys
from pathlib import Path

import crossfade as cf
from crossfade.pipeline.adaptation.adapt import adapt_footage
from crossfade.training.config import Runtime


def main(out: str, minutes: str, *videos: str) -> None:
    """Adapt, then segment the first video with the adapted model."""
    adapted = adapt_footage(videos, Path(out), float(minutes), seed=0, runtime=Runtime())
    model = cf.load_model(adapted.model)
    confidence = [result.confidence.mean() for result in cf.predict(model, videos[0])]
    print(f"model: {adapted.model}, before/after: {adapted.video}")
    print(f"mean confidence on {videos[0]}: {sum(confidence) / len(confidence):.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
