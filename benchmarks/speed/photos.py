"""Time and memory of `crossfade adapt` and `crossfade predict` for some photos, and for ten times as many.

    python -m benchmarks.speed photos FOLDER [--count 200]

The photos are random crops of those in the folder, enlarged to two megapixels; every fifth is upright. They lie in
subfolders of fifty. The adaptation has a small teacher and few steps, whose time does not depend on their number.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

import cv2
import numpy as np

from benchmarks.speed.adapt_speed import PROJECT, measured
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.core.files import jpeg_bytes
from crossfade.media.video.reader import open_frames

SIZE, IN_FOLDER = (1600, 1200), 50
COMMANDS = {
    "adapt": ["--out", "adapted", "--teacher", "street-lite0", "--source", "none", "--steps", "20"],
    "predict": ["--masks", "masks", "--areas", "areas.csv", "--size", "192", "256", "--quiet"],
}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--count", type=int, default=200)
    options = parser.parse_args(words)
    originals, rows = [*open_frames(options.folder, own_sizes=True)], []
    for count in (options.count, 10 * options.count):
        with TemporaryDirectory() as folder:
            _write_photos(Path(folder), originals, count)
            for verb, arguments in COMMANDS.items():
                seconds, _, peak = measured([verb, folder, *arguments], PROJECT)
                rows.append([verb, str(count), f"{seconds:.0f}", f"{peak:.0f}"])
    print_table(["command", "photos", "seconds", "peak memory, MiB"], sorted(rows))
    return 0


def _write_photos(folder: Path, originals: Sequence[np.ndarray], count: int) -> None:
    random = np.random.default_rng(0)
    for k in range(count):
        image, file = originals[k % len(originals)], folder / str(k // IN_FOLDER) / f"{k}.jpg"
        top, left = random.integers(np.array(image.shape[:2]) // 3)
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(jpeg_bytes(cv2.resize(image[top:, left:], SIZE[:: -1 if k % 5 == 4 else 1]), 85))


if __name__ == "__main__":
    sys.exit(run(main, "error"))
