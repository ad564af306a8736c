"""The speed and the accuracy of the whole command `crossfade predict` on a folder of videos.

    python -m benchmarks.speed footage --domains PATH --work FOLDER

A model is adapted to the first halves of a set's clips from the names of its classes. It then segments the second
halves with its defaults, in turns with `--no-memory`, or with the version in `--before`. `--times 10` gives it ten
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

from benchmarks.domain_sets import add_arguments
from benchmarks.measure import median_and_range
from benchmarks.rows.trial import run_crossfade
from benchmarks.tables import kept, print_table
from benchmarks.video_sets import BY_NAMES, VideoSet
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.confusion import ConfusionMatrix
from crossfade.media.images import read_label
from crossfade.pipeline.adaptation.result import is_result

ROWS = BEFORE, DEFAULT, EVERY_FRAME = "before", "default", "--no-memory"


@dataclass(frozen=True)
class Trial:
    """One set, with the checkout of an earlier version, if any."""

    videos: VideoSet
    before: Path | None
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
        masks = out / "0" if (out / "0").is_dir() else out  # the version in --before may omit a single copy's folder
        return {"speed": speed, "gib": usage.ru_maxrss / 2**20} | self._scores(masks)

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
    parser.add_argument("--before", type=Path, help="a checkout of an earlier version")
    parser.add_argument("--cases", nargs="+", choices=BY_NAMES, default=[*BY_NAMES])
    parser.add_argument("--runs", type=int, default=3, help="0: only adapt, which needs no idle machine")
    parser.add_argument("--times", type=int, default=1)
    options, lines = parser.parse_args(words), []
    rows = ROWS if options.before else (EVERY_FRAME, DEFAULT)
    for case in options.cases:
        trial, runs = Trial(VideoSet.named(case, options), options.before, options.times), {row: [] for row in rows}
        for row in rows:
            trial.model(row)
        for k in range(options.runs):
            for row in rows if (k, options.times) == (0, 1) else rows[:2]:
                file = options.work / "speeds" / f"{case} {row} {options.times} {k}.json"
                runs[row].append(kept(file, partial(trial.measure, row)))
        for row, found in ((row, found) for row, found in runs.items() if found):
            speeds, first = [each["speed"] for each in found], found[0]
            ratios = [own / other["speed"] for own, other in zip(speeds, runs[rows[0]], strict=False)]
            figures = (f"{first[key]:.1f}" for key in ("miou", "moving", "gib"))
            lines.append([case, row, median_and_range(speeds, 1), median_and_range(ratios, 1), *figures])
    print_table(["set", "row", "frames/s", "times as fast", "mIoU", "of what moves", "GiB"], lines, 2)
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
