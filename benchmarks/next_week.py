"""Whether `crossfade adapt` forgets old scenes when it goes on with new ones.

    python -m benchmarks.next_week --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

The command runs with class names on the first three cameras of a set, then on the other three into the same folder, and
then on all six at once. It reads the first half of each camera. `crossfade predict` segments the second halves as
videos, with the model as it is delivered.
"""

import argparse
import shutil
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import torch

import crossfade as cf
from benchmarks.accuracy import run_crossfade
from benchmarks.adapt import kept
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import print_table
from crossfade.adaptation.layout import WORK
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.images import read_image, read_label
from crossfade.metrics.confusion import ConfusionMatrix

GROUPS = ("first cameras", "other cameras", "all")


def _adapted(out: Path, words: Sequence[object], frames: LabeledSet, first: Sequence[str]) -> dict[str, Any]:
    """Adapt into a folder, and score its model on each group of cameras."""
    cache = out / WORK / "cache/features"
    before = len([*cache.glob("*")])
    seconds = run_crossfade(None, "adapt", *words, "--out", out)["seconds"]
    model, matrices = cf.load_model(out), {group: ConfusionMatrix(len(frames.classes)) for group in GROUPS}
    for camera in sorted({image.parent for image, _ in frames.pairs}):
        images, labels = zip(*(pair for pair in frames.second_half.pairs if pair[0].parent == camera), strict=True)
        for result, file in zip(
            cf.predict(model, (read_image(camera, each.name) for each in images)), labels, strict=True
        ):
            ids = read_label(file.parent, file.name)
            both = [
                torch.from_numpy(each).long()
                for each in (result.labels, np.where(ids < len(frames.classes), ids, IGNORE))
            ]
            for group in (GROUPS[camera.name not in first], "all"):
                matrices[group].update(*both)
    scores = {name: 100 * float(each.iou()[each.counts.sum(1) > 0].mean()) for name, each in matrices.items()}
    return scores | {"seconds": seconds, "files": len([*cache.glob("*")]) - before}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--set", default="cctv", help="one whose images are in a folder for each camera")
    options = parser.parse_args(words)
    frames, work = find_sets(options)[options.set], options.work.absolute() / f"weeks-{options.set}"
    cameras, classes = frames.first_half.as_videos(work / "frames"), ["--classes", *frames.classes]
    first, others = cameras[: len(cameras) // 2], cameras[len(cameras) // 2 :]
    runs = {"first week": [*first, *classes], "second week": others, "all at once": [*cameras, *classes]}
    rows = []
    for name, given in runs.items():
        if name == "second week" and not (work / name).exists():
            shutil.copytree(work / "first week", work / name)
        found = kept(
            work / f"{name}.json", partial(_adapted, work / name, given, frames, [each.name for each in first])
        )
        rows.append(
            [name, *(f"{found[group]:.1f}" for group in GROUPS), f"{found['seconds']:.0f}", str(found["files"])]
        )
    print_table(["mIoU", *GROUPS, "seconds", "new files in the cache"], rows)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
