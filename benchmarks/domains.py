"""What `crossfade adapt --classes` reaches without a source model, in any domain.

    python -m benchmarks.domains --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each case is adapted to the first half of a set, without its labels. Teacher and student are scored frame by frame on
the second half. Several processes may share `--work` if they have other `--cases`.
"""

import argparse
import contextlib
import io
import os
import random
import shutil
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Any

import numpy as np
import torch

import crossfade as cf
from benchmarks.adapt import by_class, kept, spread
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import as_teacher, print_table
from crossfade.adaptation import compare, page
from crossfade.adaptation.adapt import WORK
from crossfade.cli.command import run
from crossfade.config.students import FROZEN, STUDENTS
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.images import image_size, read_label
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.spacing import spread_evenly
from crossfade.io.files import read_json
from crossfade.labels.classes.class_list import typed_classes
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import best_classes, upsample
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.features import VARIABLE
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.teach import LABELS, load_fitted

MAX_SCORED = 80
"""Frames of a second half, evenly spaced."""
NAMES = ("given", "numbered", "shuffled")
"""The classes have their names, or are called `class_0` and so on, or each has the name of another one."""
STEPS = {"lite0": 300}
"""The recipe's steps, where the command would otherwise limit them by the clock."""


@dataclass(frozen=True)
class Case:
    """A target set and its source, if any.

    Attributes:
        tuned: whether settings were chosen with the labels of the target's first half.
        names: the variants of `NAMES` that it is run with.
    """

    target: str
    source: str | None = None
    tuned: bool = False
    names: Sequence[str] = NAMES[:1]


CASES = {
    "rooms": Case("indoor_real", "indoor_sim", True, NAMES),
    "drive": Case("0016E5", "CARLA", True, NAMES),
    "car_parts": Case("cars", "other_cars", True, NAMES[:2]),
    "underwater": Case("underwater", tuned=True),
    "dusk": Case("0001TP", "CARLA"),
    "crops_with_source": Case("later_crops", "first_crops", names=NAMES[:2]),
    "aerial": Case("aerial"),
    "crops": Case("crops"),
    "davis": Case("davis"),
}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=[*CASES])
    parser.add_argument("--students", nargs="+", choices=STUDENTS, default=[FROZEN])
    parser.add_argument("--names", nargs="+", choices=NAMES, default=NAMES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--tune", action="store_true", help="score the first halves, to choose settings")
    options = parser.parse_args(words)
    sets, work = find_sets(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    # What the page of a result shows would take longer than the training, and changes no weight.
    page.VIDEO_FRAMES = compare.MAX_HELD_OUT_FRAMES = compare.MAX_SOURCE_FRAMES = 1
    runs: dict[tuple[str, str, str], list[dict[str, Any]]] = {}
    for name in options.cases:
        variants = [names for names in options.names if names in CASES[name].names]
        for key in ((name, names, student) for names in variants for student in options.students):
            measure = partial(_adapted, *key, sets=sets, work=work, tune=options.tune)
            title = "-".join([*key, *(["tune"] if options.tune else [])])
            runs[key] = [kept(work / f"{title}-{seed}.json", partial(measure, seed=seed)) for seed in options.seeds]
    print_tables(runs, sets)
    return 0


def _names(classes: Sequence[str], variant: str, seed: int) -> list[str]:
    if variant == "numbered":
        return [f"class_{k}" for k in range(len(classes))]
    names, generator = [*classes], random.Random(seed)
    while variant == "shuffled" and any(a == b for a, b in zip(names, classes, strict=True)):
        generator.shuffle(names)
    return names


def _adapted(
    name: str, variant: str, student: str, seed: int, sets: Mapping[str, LabeledSet], work: Path, tune: bool
) -> dict[str, Any]:
    """Adapt to the first half of a case's target, and score teacher and student."""
    case, out = CASES[name], work / "adapted" / f"{name}-{variant}-{seed}"
    target = sets[case.target]
    classes = _names(target.classes, variant, seed)
    source = case.source and sets[case.source].as_source(work / "sources" / case.source)
    with contextlib.redirect_stdout(io.StringIO()):
        frames = target.first_half.as_videos(work / "frames" / case.target)
        model = cf.adapt(
            frames, classes=classes, source=source, out=out, student=student, seed=seed, steps=STEPS.get(student)
        ).model
    space = typed_classes(classes).label_space(OWN)
    context = TeacherContext(space, Path(), work, torch.device("cpu"))
    teacher, scored = load_fitted(out / WORK / "teacher", context), target.first_half if tune else target.second_half
    assert teacher is not None
    # The features of a frozen student are the same in every run, so they are cached, in float32 as it runs.
    frozen = student == FROZEN and EncodedNetwork(model.network, model.config, model.size, "fp32", context)
    result = {
        "teacher": score(teacher, scored, space),
        "student": score(FoundationTeacher(frozen) if frozen else as_teacher(model), scored, space),
        "learned_from": [origin for _, origin, _ in read_json(out / WORK / "labels" / LABELS)["classes"]],
    }
    shutil.rmtree(out / WORK / "student")
    return result


def score(model: Teacher, frames: LabeledSet, space: LabelSpace) -> dict[str, Any]:
    """mIoU and the IoU by class in percent, at the size of the labels; classes that no label shows are left out."""
    matrix = ConfusionMatrix(len(space.classes))
    for image, label in spread_evenly(frames.pairs, MAX_SCORED):
        size = image_size(image)
        video = Video("frame", "val", size, (Frame(str(image.resolve()), None, 0.0),))
        domain = Domain(Manifest("scored", OWN, Path(), (video,)), None, space, size, ("val",))
        truth = torch.from_numpy(read_label(label.parent, label.name).astype(np.int64))
        predicted = best_classes(upsample(model.predict(domain, (video, 0))[None], (truth.shape[0], truth.shape[1])))
        matrix.update(predicted[0], truth.masked_fill(truth >= len(space.classes), IGNORE))
    iou = [
        100 * value if pixels else None
        for value, pixels in zip(matrix.iou().tolist(), matrix.counts.sum(1), strict=True)
    ]
    return {"miou": mean(value for value in iou if value is not None), "iou": iou}


def print_tables(
    runs: Mapping[tuple[str, str, str], Sequence[Mapping[str, Any]]], sets: Mapping[str, LabeledSet]
) -> None:
    """mIoU of the cases that settings were chosen on and of the others, and then the IoU by class."""
    for tuned in (True, False):
        print("Settings were chosen on the first halves of these:\n" if tuned else "No setting has seen these:\n")
        rows = [
            [*key, *(spread([run[model]["miou"] for run in seeds]) for model in ("teacher", "student"))]
            for key, seeds in runs.items()
            if CASES[key[0]].tuned == tuned
        ]
        print_table(["case", "names", "student", "mIoU of the teacher", "mIoU of the student"], rows, 3)
    for name in dict.fromkeys(key[0] for key in runs):
        own = {key: seeds for key, seeds in runs.items() if key[0] == name}
        rows = [
            [names, student, *by_class([run["student"] for run in seeds])] for (_, names, student), seeds in own.items()
        ]
        print_table([f"{name}: names", "student", *sets[CASES[name].target].classes], rows, 2)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
