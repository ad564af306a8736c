"""What a few labels add to `crossfade adapt`: 4 picked frames, or 4 evenly spaced frames.

    python -m benchmarks.adapt_labels --camvid PATH --carla PATH --work FOLDER

Each variant starts from a result of `benchmarks.adapt` in the same `--work`, and adapts again with its seed. All labels
come from the first half of the drive. Models are scored on the second half.
"""

import argparse
import os
import shutil
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import crossfade as cf
from benchmarks.adapt import DRIVES, adapt, kept
from benchmarks.drives import Drive, add_arguments, as_teacher, find_drives, load_teacher, print_table, scores
from crossfade.adaptation.adapt import WORK
from crossfade.adaptation.pick import pick_frames
from crossfade.cli.command import run
from crossfade.errors import UserError
from crossfade.frozen.features import VARIABLE
from crossfade.io.files import read_json

FRAMES = 4
MEANINGS = "sky,building,pole,road,sidewalk,vegetation,traffic sign,fence,car,person,rider,unlabeled".split(",")  # noqa: SIM905
"""The class of the model that each of CamVid's ids stands for."""
VARIANTS = {
    "picked": f"{FRAMES} picked frames",
    "even": f"{FRAMES} evenly spaced frames",
}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--drives", nargs="+", choices=DRIVES, default=DRIVES[:2])
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=[*VARIANTS])
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args(words)
    drives, work, rows = find_drives(options), options.work.absolute(), []
    os.environ.setdefault(VARIABLE, str(work / "features"))
    for name in options.drives:
        if not (without := work / f"{name}-{options.seed}.json").is_file():
            raise UserError(f"{without} is missing: run python -m benchmarks.adapt with this --work first")
        results = {"none": read_json(without)}
        for variant in options.variants:
            measure = partial(_adapted, variant, name, drives[name], options.seed, work)
            results[VARIANTS[variant]] = kept(work / f"{name}-{options.seed}-{variant}.json", measure)
        for labels, result in results.items():
            rows.append([name, labels, *(f"{result[model][name]['miou']:.1f}" for model in ("teacher", "student"))])
    print_table(["drive", "labels", "teacher", "student"], rows, 2)
    return 0


def _adapted(variant: str, name: str, drive: Drive, seed: int, work: Path) -> dict[str, Any]:
    """Give labels to a copy of the result without labels, adapt again, and score teacher and student."""
    first, out, half = (
        work / "adapted" / f"{name}-{seed}",
        work / "labeled" / f"{name}-{seed}-{variant}",
        drive.first_half,
    )
    labels = out.with_name(f"{out.name}-labels")
    for folder in (out, labels):
        shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(first, out)
    middles = [(2 * k + 1) * len(half.frames) // (2 * FRAMES) for k in range(FRAMES)]
    chosen = [index for _, index in pick_frames(first, FRAMES)] if variant == "picked" else middles
    Drive([half.frames[index] for index in chosen]).linked(labels, labels=True)
    (labels / "classes.txt").write_text("".join(f"{k} {name}\n" for k, name in enumerate(MEANINGS)))
    adapt(work / "frames" / name, out, seed, options=["--labels", str(labels)])
    teacher, student = load_teacher(out / WORK / "teacher", work), as_teacher(cf.load_model(out))
    return {"teacher": scores(teacher, {name: drive}), "student": scores(student, {name: drive})}


if __name__ == "__main__":
    sys.exit(run(main, "error"))
