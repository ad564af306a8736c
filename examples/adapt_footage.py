"""Adapt a model to videos without labels: python examples/adapt_footage.py OUT MINUTES VIDEO …

The same as `crossfade adapt VIDEO … --out OUT --minutes MINUTES`, as a starting point for programs of your own.
"""

import sys

import crossfade as cf


def main(out: str, minutes: str, *videos: str) -> None:
    """Adapt, then segment the first video with the adapted model."""
    adapted = cf.adapt(videos, out=out, minutes=float(minutes))
    confidence = [result.confidence.mean() for result in cf.predict(adapted.model, videos[0])]
    print(f"report: {adapted.report.page}")
    print(f"mean confidence on {videos[0]}: {sum(confidence) / len(confidence):.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
