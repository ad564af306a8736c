"""What `crossfade adapt` gains on unseen frames of a drive, and what it keeps on other drives.

    python -m benchmarks.adapt --camvid PATH --carla PATH --work FOLDER

The command adapts street-lite0 to the first half of each drive, without labels. Source model, teacher and student are
scored frame by frame on the second halves of all drives, and the students of 0016E5 also on CamVid's consecutive clip,
which lies in the second half of that drive. Several processes may share `--work` if they have other `--drives`.
"""

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import mean, stdev
from typing import Any

import crossfade as cf
from benchmarks.drives import (
    CLASSES,
    CLIP,
    Drive,
    add_arguments,
    as_teacher,
    find_drives,
    load_teacher,
    print_table,
    scores,
    steadiness,
)
from crossfade.adaptation.adapt import WORK
from crossfade.adaptation.config import DEFAULT_MODEL, AdaptConfig
from crossfade.cli.command import run
from crossfade.frozen.features import VARIABLE
from crossfade.io.files import read_json, write_json

DRIVES = ("0016E5", "0001TP", "CARLA")
COUNTED = 0.5
"""Percent of the labeled pixels from which on a class can be the one that lost most."""


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--drives", nargs="+", choices=DRIVES, default=DRIVES, help="those that are adapted to")
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--steps", type=int, help="default: those of the recipe, however long they take")
    options = parser.parse_args(words)
    drives, work = find_drives(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    runs = {
        name: [
            kept(work / f"{name}-{seed}.json", partial(_adapted, name, seed, options.steps, drives, work))
            for seed in options.seeds
        ]
        for name in options.drives
    }
    print_tables(kept(work / "source.json", partial(_source, drives)), runs)
    return 0


def kept(file: Path, measure: Callable[[], dict[str, Any]]) -> dict[str, Any]:
    if not file.is_file():
        write_json(file, measure())
    return dict(read_json(file))


def _source(drives: Mapping[str, Drive]) -> dict[str, Any]:
    model = cf.load_model(DEFAULT_MODEL)
    scored = scores(as_teacher(model), {name: drives[name] for name in DRIVES})
    return {"scores": scored, "clip": steadiness(model, drives[CLIP], (False, True))}


def adapt(frames: Path, out: Path, seed: int, steps: int | None = None, options: Sequence[str] = ()) -> str:
    """Run the command as a user would, keeping the adapted model in any case, and return what it has printed."""
    steps = steps or AdaptConfig.of_recipe([str(frames)]).training.steps
    command = ["adapt", str(frames), "--out", str(out), "--seed", str(seed), "--steps", str(steps), "--force", *options]
    program = [sys.executable, "-m", "crossfade.cli.main"]
    return subprocess.run([*program, *command], check=True, stdout=subprocess.PIPE, text=True).stdout


def _adapted(name: str, seed: int, steps: int | None, drives: Mapping[str, Drive], work: Path) -> dict[str, Any]:
    """Adapt to the first half of a drive, and score teacher and student."""
    frames, out = drives[name].first_half.linked(work / "frames" / name), work / "adapted" / f"{name}-{seed}"
    if not out.exists() and (others := sorted(out.parent.glob(f"{name}-*"))):
        shutil.copytree(others[0], out)  # frames, optical flow and rendered towns do not depend on the seed
    printed = adapt(frames, out, seed, steps)
    student, scored = cf.load_model(out), {each: drives[each] for each in DRIVES}
    return {
        "verdict": next(line for line in printed.splitlines() if line.startswith("The adapted model")),
        "teacher": scores(load_teacher(out / WORK / "teacher", work), scored),
        "student": scores(as_teacher(student), scored),
        "clip": steadiness(student, drives[CLIP], (False, True)) if name == DRIVES[0] else None,
    }


def print_tables(source: Mapping[str, Any], runs: Mapping[str, Sequence[Mapping[str, Any]]]) -> None:
    """mIoU on all drives, IoU by class on the drive that was adapted to, the clip, and the verdicts."""
    start = source["scores"]
    rows = [["source model", "", *(f"{start[each]['miou']:.1f}" for each in DRIVES)]]
    for model in ("teacher", "student"):
        for name, seeds in runs.items():
            rows.append([model, name, *(spread([run[model][each]["miou"] for run in seeds]) for each in DRIVES)])
    print_table(["model", "adapted to", *DRIVES], rows, 2)

    rows = []
    for name, seeds in runs.items():
        rows.append([name, "share of the pixels", *(f"{share:.1f}" for share in start[name]["shares"])])
        rows.append([name, "source model", *by_class([start[name]])])
        rows += [[name, model, *by_class([run[model][name] for run in seeds])] for model in ("teacher", "student")]
    print_table(["drive", "model", *CLASSES.classes], rows, 2)

    clips = {"source model": [source["clip"]], "student": [run["clip"] for run in runs.get(DRIVES[0], ())]}
    rows = [
        [model, how, *(spread([run[how][key] for run in seeds]) for key in ("miou", "tc", "flicker"))]
        for model, seeds in clips.items()
        for how in ("plain", "steady")
        if seeds
    ]
    print_table(["model", "video", "mIoU", "TC", "flicker"], rows, 2)

    def gain(name: str, on: str) -> float:
        return float(mean(run["student"][on]["miou"] for run in runs[name]) - start[on]["miou"])

    elsewhere = [gain(name, other) for name in runs for other in DRIVES if other != name]
    gains = [
        (mean(run["student"][name]["iou"][k] for run in seeds) - start[name]["iou"][k], f"{title} on {name}")
        for name, seeds in runs.items()
        for k, title in enumerate(CLASSES.classes)
        if start[name]["shares"][k] >= COUNTED
    ]
    print(f"unseen frames of the drive: {mean(gain(name, name) for name in runs):+.1f} on average")
    print("worst class there: {:+.1f}, {}".format(*min(gains)))
    print(f"other drives: {mean(elsewhere):+.1f} on average, {min(elsewhere):+.1f} at worst")
    for name, seeds in runs.items():
        print("\n".join(f"{name}: {run['verdict']}" for run in seeds))


def spread(values: Sequence[float]) -> str:
    """The mean, and the standard deviation if there are several values."""
    return f"{mean(values):.1f}" + (f" ± {stdev(values):.1f}" if len(values) > 1 else "")


def by_class(scored: Sequence[Mapping[str, Any]]) -> list[str]:
    return [
        "–" if None in seeds else f"{mean(seeds):.0f}" for seeds in zip(*(one["iou"] for one in scored), strict=True)
    ]


if __name__ == "__main__":
    sys.exit(run(main, "error"))
