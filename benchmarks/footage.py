"""The speed and the accuracy of the whole command `crossfade predict` on a folder of videos, beside an earlier version.

    python -m benchmarks.footage --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER --before PATH

Each version adapts to the first halves of a set's clips from the names of its classes. It then segments the second
halves with its defaults, in turns with the other, and this version also with `--no-memory`. `--times 10` gives it ten
copies of each. The time runs from the start of the process to its end. `benchmarks.accuracy` can share `--work`.
"""

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import torch

from benchmarks.accuracy import run_crossfade
from benchmarks.adapt import kept
from benchmarks.domain_sets import add_arguments
from benchmarks.drives import print_table
from benchmarks.measure import median_and_range
from benchmarks.video_sets import MOVING, VideoSet
from crossfade.adaptation.result import is_result
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.images import read_label
from crossfade.metrics.confusion import ConfusionMatrix

ROWS = BEFORE, DEFAULT, EVERY_FRAME = "before", "default", "--no-memory"


@dataclass(frozen=True)
class Trial:
    """One set, with the checkout of the earlier version."""

    videos: VideoSet
    before: Path
    times: int

    def checkout(self, row: str) -> Path | None:
        return self.before if row == BEFORE else None

    def model(self, row: str) -> Path:
        out = self.videos.work / "models" / f"{self.videos.name}-{BEFORE if row == BEFORE else 'adapted'}-0"
        if not is_result(out):
            classes = self.videos.frames.classes
            run_crossfade(self.checkout(row), "adapt", *self.videos.first_halves, "--classes", *classes, "--out", out)
        return out

    def measure(self, row: str) -> dict[str, Any]:
        work, half = self.videos.work, self.videos.frames.second_half
        inputs, out = work / f"{self.times} times" / self.videos.name, work / "masks" / f"{self.videos.name} {row}"
        for k in range(self.times):
            half.as_videos(inputs / str(k))
        shutil.rmtree(out, ignore_errors=True)
        words = ["predict", inputs, "--model", self.model(row), "--labels", out, *[row] * (row == EVERY_FRAME)]
        began = time.perf_counter()
        command = [sys.executable, "-m", "crossfade.cli.main", *map(str, words), "--quiet"]
        _, status, usage = os.wait4(subprocess.Popen(command, cwd=self.checkout(row), stdout=2).pid, 0)
        if status:
            raise subprocess.CalledProcessError(status, command)
        speed = self.times * len(half.pairs) / (time.perf_counter() - began)
        return {"speed": speed, "gib": usage.ru_maxrss / 2**20} | self._scores(out / "0" if self.times > 1 else out)

    def _scores(self, masks: Path) -> dict[str, float]:
        count = len(self.videos.frames.classes)
        matrix = ConfusionMatrix(count)
        for image, label in self.videos.frames.second_half.pairs:
            found, truth = read_label(masks / image.parent.name, label.name), read_label(label.parent, label.name)
            ids = torch.tensor(truth).long()
            matrix.update(torch.tensor(found).long(), ids.masked_fill(ids >= count, IGNORE))
        return self.videos.accuracy(matrix)


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--before", type=Path, required=True, help="a checkout of an earlier version")
    parser.add_argument("--cases", nargs="+", choices=MOVING, default=[*MOVING])
    parser.add_argument("--runs", type=int, default=3, help="0: only adapt, which needs no idle machine")
    parser.add_argument("--times", type=int, default=1)
    options, lines = parser.parse_args(words), []
    for case in options.cases:
        trial, runs = Trial(VideoSet.named(case, options), options.before, options.times), {row: [] for row in ROWS}
        for row in ROWS:
            trial.model(row)
        for k in range(options.runs):
            for row in ROWS if (k, options.times) == (0, 1) else ROWS[:-1]:
                file = options.work / "speeds" / f"{case} {row} {options.times} {k}.json"
                runs[row].append(kept(file, partial(trial.measure, row)))
        for row, found in ((row, found) for row, found in runs.items() if found):
            speeds, first = [each["speed"] for each in found], found[0]
            ratios = [own / other["speed"] for own, other in zip(speeds, runs[BEFORE], strict=False)]
            figures = (f"{first[key]:.1f}" for key in ("miou", "moving", "gib"))
            lines.append([case, row, median_and_range(speeds, 1), median_and_range(ratios, 1), *figures])
    print_table(["set", "row", "frames/s", "times as fast", "mIoU", "of what moves", "GiB"], lines, 2)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
