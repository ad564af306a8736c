"""mIoU against frames per second of `crossfade predict`, for each model that a result of `crossfade adapt` offers.

    python -m benchmarks.choices --camvid PATH --carla PATH --work FOLDER --figure choices.png

Both students are adapted to the first half of the drive 0016E5 as in `benchmarks.adapt`, whose `--work` this can share.
They are scored on CamVid's consecutive frames, which lie in the second half, with temporal smoothing.
"""

import argparse
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

import torch
from matplotlib.figure import Figure

import crossfade as cf
from benchmarks.adapt import adapt, kept
from benchmarks.drives import CLASSES, CLIP, PREDICTED, Drive, add_arguments, find_drives, print_table
from benchmarks.measure import median_and_range
from benchmarks.realtime import exported
from crossfade.adaptation.result import is_result
from crossfade.cli.command import keep_freed_memory, run
from crossfade.data.images import read_label
from crossfade.data.video.reader import open_frames
from crossfade.inference.exported import load_exported
from crossfade.inference.key_frames import KeyFrameTeacher
from crossfade.inference.predict import Request, predict_video
from crossfade.inference.stream import segment
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.result_teacher import key_frame_teacher
from crossfade.report.figures import PALETTE
from crossfade.teachers.features import VARIABLE

RUNS = 5
DRIVE = "0016E5"


@dataclass(frozen=True)
class Choice:
    """A way to predict; the slow ones are timed on fewer `frames` than they are scored on."""

    model: Model
    frames: int
    teacher: KeyFrameTeacher | None = None

    def score(self, clip: Drive, work: Path) -> dict[str, Any]:
        merged, matrix = CLASSES.table(PREDICTED.name), ConfusionMatrix(len(CLASSES.classes))
        frames = open_frames(clip.linked(work / "clip"))
        for found, file in zip(segment(self.model, frames, "cpu", teacher=self.teacher), clip.labels, strict=True):
            truth = CLASSES.table(CLASSES.name)[read_label(file.parent, file.name)]
            matrix.update(torch.from_numpy(merged[found.labels]).long(), torch.from_numpy(truth).long())
        return {"miou": 100 * matrix.miou()}

    def speed(self, clip: Drive, work: Path) -> float:
        frames = Drive(clip.frames[: self.frames]).linked(work / f"clip-{self.frames}")
        request = Request(frames, self.model, work / "overlay.mp4", device="cpu", teacher=self.teacher)
        summary = predict_video(request, progress=False)
        return summary.frames / summary.seconds


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--figure", type=Path, help="draw the table into this file")
    options = parser.parse_args(words)
    keep_freed_memory()
    drives, work = find_drives(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    choices, clip, own = _choices(drives[DRIVE], work), drives[CLIP], work / "choices"
    scores = {
        name: kept(own / f"{' '.join(name)}.json", partial(choice.score, clip, own))["miou"]
        for name, choice in choices.items()
    }

    def timed() -> dict[str, Any]:  # the first run also loads the graphs
        runs = [[choice.speed(clip, own) for choice in choices.values()] for _ in range(RUNS + 1)]
        return {"speeds": [*zip(*runs[1:], strict=True)]}

    speeds = dict(zip(choices, kept(own / "speeds.json", timed)["speeds"], strict=True))
    rows = [[*name, f"{scores[name]:.1f}", median_and_range(speeds[name], 1)] for name in choices]
    print_table(["model", "how", "mIoU", "frames/s"], rows, 2)
    if options.figure:
        _draw(scores, speeds, options.figure)
    return 0


def _choices(drive: Drive, work: Path) -> dict[tuple[str, str], Choice]:
    frames = drive.first_half.linked(work / "frames" / DRIVE)
    lite0, small = work / "adapted" / f"{DRIVE}-0", work / "choices" / "dinov2-small"
    for out, options in ((lite0, []), (small, ["--student", "dinov2-small"])):
        if not is_result(out):
            adapt(frames, out, 0, options=options)
    student = cf.load_model(lite0).with_steady(True)
    choices = {("lite0", "PyTorch"): Choice(student, 20)}
    for name, folder, count in (
        ("lite0", lite0, 51),
        ("DINOv2-small", small, 8),
        ("teacher", lite0 / "models/teacher", 4),
    ):
        (graphs := work / "choices" / f"graphs of {name}").mkdir(parents=True, exist_ok=True)
        for precision, file in exported(cf.load_model(folder), frames, graphs).items():
            choices[name, precision] = Choice(load_exported(file).with_steady(True), count)
    for interval in (25, 10):
        teacher = key_frame_teacher(student, interval, "cpu")
        choices["lite0 with key frames", f"every {interval}th"] = replace(
            choices["lite0", "float"], teacher=teacher, frames=50
        )
    return choices


def _draw(scores: Mapping[tuple[str, str], float], speeds: Mapping[tuple[str, str], list[float]], file: Path) -> None:
    figure = Figure(figsize=(7.2, 3.6), dpi=120, layout="constrained")
    axes = figure.subplots()
    for model, color in zip(dict.fromkeys(model for model, _ in scores), PALETTE, strict=False):
        names = [name for name in scores if name[0] == model]
        x, y = [median(speeds[name]) for name in names], [scores[name] for name in names]
        axes.plot(x, y, color=color, lw=1, alpha=0.25)
        axes.plot(x, y, "o", color=color, label=model)
        for name, *point in zip(names, x, y, strict=True):
            axes.annotate(name[1], (point[0], point[1]), (0, 6), textcoords="offset points", ha="center", color=color)
    axes.set(xscale="log", xlabel="frames per second of predict", ylabel="mIoU on unseen frames, %")
    axes.set_xticks(ticks := [0.5, 1, 2, 5, 10, 20, 50], [f"{tick:g}" for tick in ticks])
    axes.minorticks_off()
    axes.margins(y=0.15)
    axes.spines[["top", "right"]].set_visible(False)
    figure.legend(loc="outside lower center", ncols=4, frameon=False)
    figure.savefig(file)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
