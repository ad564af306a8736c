"""How fast `crossfade adapt` is: its teacher against float32, the command against an earlier version, and long videos.

    python -m benchmarks.speed adapt_speed teacher --camvid PATH [--model street-dinov2]
    python -m benchmarks.speed adapt_speed command VIDEO … --against CHECKOUT [--times 5] [--keep DIR] [--classes FILE]
    python -m benchmarks.speed adapt_speed growth VIDEO

`command` also prints a profile of each run: the time at which each line of its output appeared. `growth` repeats the
video with FFmpeg.
"""

import argparse
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import torch

import crossfade as cf
from benchmarks.drives import PREDICTED, SCORED, Drive, score
from benchmarks.measure import median_and_range
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.core.spacing import spread_evenly
from crossfade.models.frozen.encoder import frozen_vit
from crossfade.models.frozen.precision import Precision, ReducedEncoder
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions

PROJECT = Path(__file__).parents[2]
REPEATS = (10, 100)
"""How often `growth` repeats the video. The shorter one already has as many clips as are ever kept."""


class Usage(NamedTuple):
    """The seconds of a run, the mean number of cores that it kept busy, and the MiB of its largest process."""

    seconds: float
    cores: float
    peak: float


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("teacher", "command", "growth"))
    parser.add_argument("videos", nargs="*", type=Path)
    parser.add_argument("--model", default="street-dinov2-base", help="teacher: a head on a frozen transformer")
    parser.add_argument("--camvid", type=Path, help="CamVid in SegNet's layout; without it, mIoU is not measured")
    parser.add_argument("--against", type=Path, help="a checkout of another version")
    parser.add_argument("--keep", type=Path, help="a folder that gets the result of this version")
    parser.add_argument(
        "--classes", type=Path, help="command: a list of classes to learn, in place of the street model"
    )
    parser.add_argument("--times", type=int, default=5)
    options = parser.parse_args(words)
    videos = [video.absolute() for video in options.videos]
    if options.what == "teacher":
        _teacher(options.model, options.camvid, options.times)
    elif not videos:
        parser.error(f"{options.what} needs a video")
    elif options.what == "command":
        classes = ["--classes", str(options.classes.absolute())] if options.classes else []
        _command(videos, options.against, options.times, options.keep, classes)
    else:
        _growth(videos[0])
    return 0


def _teacher(name: str, camvid: Path | None, times: int) -> None:
    """Time the encoder of a model in both precisions in turns, and score both on real frames."""
    model, cpu, size = cf.load_model(name), torch.device("cpu"), FoundationOptions().size
    precisions = {"fp32": Precision(), "fastest": Precision.fastest(cpu)}
    encoders = {name: ReducedEncoder(frozen_vit(model.network), precision) for name, precision in precisions.items()}
    frame, seconds = torch.rand(1, 3, *size), {name: list[float]() for name in encoders}
    for _ in range(times + 1):  # the first turn warms up
        for name, encoder in encoders.items():
            began = time.perf_counter()
            encoder(frame)
            seconds[name].append(time.perf_counter() - began)
    rows = []
    for name, precision in precisions.items():
        ratios = [exact / own for exact, own in zip(seconds["fp32"][1:], seconds[name][1:], strict=True)]
        miou = "–"
        if camvid is not None:
            with TemporaryDirectory() as cache:
                context = TeacherContext(PREDICTED, Path(), Path(cache), cpu)
                teacher = FoundationTeacher(EncodedNetwork(model.network, model.config, size, name, context))
                miou = f"{score(teacher, Drive(spread_evenly(sorted(camvid.glob('train/*.png')), SCORED)))['miou']:.1f}"
        rows.append([str(precision), median_and_range(seconds[name][1:]), median_and_range(ratios), miou])
    print_table(["precision", "seconds per frame", "times as fast", "mIoU"], rows)


def _command(
    videos: Sequence[Path], against: Path | None, times: int, keep: Path | None, options: Sequence[str]
) -> None:
    """Run the command with its defaults in this checkout and in another one, in turns."""
    checkouts = {"this version": PROJECT} | ({} if against is None else {"the other": against.absolute()})
    turns = [
        [_adapt(videos, each, options, keep if each == PROJECT else None) for each in checkouts.values()]
        for _ in range(times)
    ]
    rows = [
        [
            name,
            median_and_range([turn[k].seconds for turn in turns], 0),
            median_and_range([turn[-1].seconds / turn[k].seconds for turn in turns]),
            median_and_range([turn[k].cores for turn in turns]),
            f"{max(turn[k].peak for turn in turns):.0f}",
        ]
        for k, name in enumerate(checkouts)
    ]
    print_table(["version", "seconds", "times as fast", "busy cores", "peak memory, MiB"], rows)


def _growth(video: Path) -> None:
    """Adapt to a video that is repeated ever more often, with a small teacher and few steps, whose time is fixed."""
    rows = []
    for repeats in REPEATS:
        with TemporaryDirectory() as folder:
            longer = Path(folder) / f"longer{video.suffix}"
            loop = ["-stream_loop", str(repeats - 1), "-i", str(video), "-an", "-c", "copy"]
            subprocess.run(["ffmpeg", "-loglevel", "error", *loop, str(longer)], check=True)
            seconds, _, peak = _adapt([longer], PROJECT, ["--steps", "20", "--teacher", "dinov2-small"])
        rows.append([f"{repeats} times", f"{seconds:.0f}", f"{peak:.0f}"])
    print_table(["video", "seconds", "peak memory, MiB"], rows)


def _adapt(videos: Sequence[Path], checkout: Path, options: Sequence[str] = (), keep: Path | None = None) -> Usage:
    return measured(["adapt", *map(str, videos), "--out", "adapted", *options], checkout, keep)


def measured(words: Sequence[str], checkout: Path, keep: Path | None = None) -> Usage:
    """Run a command of a checkout in an empty folder; `keep` gets a copy of its folder `adapted`."""
    command = [sys.executable, "-u", "-m", "crossfade.cli.main", *words]
    variables = os.environ | {"PYTHONPATH": str(checkout)}
    with TemporaryDirectory() as folder:
        began = time.perf_counter()
        process = subprocess.Popen(
            command, cwd=folder, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        for line in process.stdout:
            print(f"{time.perf_counter() - began:6.1f} s  {line}", end="", flush=True)
        _, status, usage = os.wait4(process.pid, 0)
        if status != 0:
            raise SystemExit(f"benchmark: crossfade {words[0]} of {checkout} failed, see above")
        seconds = time.perf_counter() - began
        if keep is not None:
            shutil.copytree(Path(folder) / "adapted", keep, dirs_exist_ok=True)
        return Usage(seconds, (usage.ru_utime + usage.ru_stime) / seconds, usage.ru_maxrss / 1024)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
