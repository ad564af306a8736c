"""What `crossfade adapt --classes` reaches without a source model, in any domain.

    python -m benchmarks.domains --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each case is adapted to the first half of a set, without its labels, and the student is scored frame by frame on the
second half. `sheets/` in the work folder gets overlays of each case. Several processes may share `--work` if they have
other `--cases`. To compare two versions of crossfade, run this with each, and name the first work folder by `--before`.
"""

import argparse
import contextlib
import io
import os
import random
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import numpy as np
import torch
from numpy.typing import NDArray

import crossfade as cf
from benchmarks.adapt import by_class, kept, spread
from benchmarks.boundary_iou import boundary_counts
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.drives import as_teacher, print_table
from crossfade import visualization
from crossfade.adaptation import adapt, compare, page
from crossfade.adaptation.adapt import WORK
from crossfade.adaptation.settings import resolve
from crossfade.cli.command import run
from crossfade.config.students import FROZEN, LITE
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.images import image_size, read_image, read_label
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.spacing import spread_evenly
from crossfade.frozen.features import VARIABLE
from crossfade.io.files import read_json, write_png
from crossfade.labels.classes.class_list import typed_classes
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import best_classes, upsample
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.teach import LABELS

MAX_SCORED, SHOWN, SHOWN_HEIGHT = 80, 6, 220
"""Frames of a second half that are scored, and that a sheet shows at this height; both are evenly spaced."""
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
    "xiph": Case("xiph", tuned=True),
    "tabletop": Case("tabletop", tuned=True),
    "desk": Case("desk_real", "desk_sim", True, NAMES[:2]),
    "cctv": Case("cctv"),
    "dusk": Case("0001TP", "CARLA"),
    "crops_with_source": Case("later_crops", "first_crops", names=NAMES[:2]),
    "aerial": Case("aerial"),
    "crops": Case("crops"),
    "davis": Case("davis"),
}
Runs = dict[tuple[str, str, str], list[dict[str, Any]]]
"""The results of all seeds, by case, names and student."""


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=[*CASES])
    parser.add_argument("--students", nargs="+", choices=(FROZEN, LITE), default=[FROZEN])
    parser.add_argument("--names", nargs="+", choices=NAMES, default=NAMES)
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--tune", action="store_true", help="score the first halves, to choose settings")
    parser.add_argument("--before", type=Path, help="the work folder of a run to compare with")
    options = parser.parse_args(words)
    sets, work = find_sets(options), options.work.absolute()
    os.environ.setdefault(VARIABLE, str(work / "features"))
    runs: Runs = {}
    before: Runs = {}
    for name in options.cases:
        variants = [names for names in options.names if names in CASES[name].names]
        for key in ((name, names, student) for names in variants for student in options.students):
            titles = ["-".join([*key, *["tune"] * options.tune, str(seed)]) for seed in options.seeds]
            target = sets[CASES[name].target]
            scored = target.first_half if options.tune else target.second_half
            runs[key] = [
                kept(work / f"{title}.json", partial(_adapted, *key, seed, sets, scored, work, work / "masks" / title))
                for seed, title in zip(options.seeds, titles, strict=True)
            ]
            earlier = [options.before / f"{title}.json" for title in titles if options.before]
            before[key] = [read_json(file) for file in earlier if file.is_file()]
            folders = {"before": options.before, "now": work} if earlier and earlier[0].is_file() else {"now": work}
            masks = {caption: folder / "masks" / titles[0] for caption, folder in folders.items()}
            write_sheet(work / "sheets" / f"{titles[0]}.png", scored, masks)
    print_tables(runs, before, sets)
    return 0


@contextlib.contextmanager
def student_alone() -> Iterator[None]:
    """Let an adaptation skip what changes no weight of the student: its memory, most of its page, and its messages."""
    with (
        patch.object(adapt, "resolve", lambda given: replace(resolve(given), memory=None)),
        patch.object(page, "VIDEO_FRAMES", 1),
        patch.multiple(compare, MAX_HELD_OUT_FRAMES=1, MAX_SOURCE_FRAMES=1),
        contextlib.redirect_stdout(io.StringIO()),
    ):
        yield


def _names(classes: Sequence[str], variant: str, seed: int) -> list[str]:
    if variant == "numbered":
        return [f"class_{k}" for k in range(len(classes))]
    names, generator = [*classes], random.Random(seed)
    while variant == "shuffled" and any(a == b for a, b in zip(names, classes, strict=True)):
        generator.shuffle(names)
    return names


def _adapted(
    name: str,
    variant: str,
    student: str,
    seed: int,
    sets: Mapping[str, LabeledSet],
    scored: LabeledSet,
    work: Path,
    masks: Path,
) -> dict[str, Any]:
    """Adapt to the first half of a case's target, and score the student."""
    case, out = CASES[name], work / "adapted" / f"{name}-{variant}-{seed}"
    target = sets[case.target]
    classes = _names(target.classes, variant, seed)
    source = case.source and sets[case.source].as_source(work / "sources" / case.source)
    with student_alone():
        frames = target.first_half.as_videos(work / "frames" / case.target)
        model = cf.adapt(
            frames, classes=classes, source=source, out=out, student=student, seed=seed, steps=STEPS.get(student),
            force=True,
        ).model  # fmt: skip
    space = typed_classes(classes).label_space(OWN)
    context = TeacherContext(space, Path(), work, torch.device("cpu"))
    # The features of a frozen student are the same in every run, so they are cached, in float32 as it runs.
    frozen = student == FROZEN and EncodedNetwork(model.network, model.config, model.size, "fp32", context)
    result = {
        "student": score(FoundationTeacher(frozen) if frozen else as_teacher(model), scored, space, masks),
        "learned_from": [origin for _, origin, _ in read_json(out / WORK / "labels" / LABELS)["classes"]],
    }
    shutil.rmtree(out / WORK / "student")
    return result


def score(model: Teacher, frames: LabeledSet, space: LabelSpace, masks: Path | None = None) -> dict[str, Any]:
    """mIoU, mean boundary IoU and the IoU by class in percent, at the size of the labels.

    Classes that no label shows are left out. The folder `masks` gets the predictions.
    """
    classes = len(space.classes)
    matrix, borders = ConfusionMatrix(classes), np.zeros((2, classes), np.int64)
    for k, (image, label) in enumerate(_scored(frames)):
        size = image_size(image)
        video = Video("frame", "val", size, (Frame(str(image.resolve()), None, 0.0),))
        domain = Domain(Manifest("scored", OWN, Path(), (video,)), None, space, size, ("val",))
        truth = _truth(label, classes)
        predicted = best_classes(upsample(model.predict(domain, (video, 0))[None], (truth.shape[0], truth.shape[1])))[0]
        matrix.update(predicted, torch.from_numpy(truth).long())
        ids = predicted.to(torch.uint8).numpy()
        borders += boundary_counts(ids, truth, classes)
        if masks is not None:
            write_png(masks / f"{k}.png", ids)
    shown = (matrix.counts.sum(1) > 0).numpy()
    iou = 100 * matrix.iou().numpy()
    return {
        "miou": float(iou[shown].mean()),
        "boundary_iou": float(100 * (borders[0] / borders[1].clip(1))[shown].mean()),
        "iou": [float(value) if is_shown else None for value, is_shown in zip(iou, shown, strict=True)],
    }


def _scored(frames: LabeledSet) -> list[tuple[Path, Path]]:
    return sorted(spread_evenly(frames.pairs, MAX_SCORED))


def _truth(label: Path, classes: int) -> NDArray[np.uint8]:
    ids = read_label(label.parent, label.name)
    return np.where(ids < classes, ids, IGNORE).astype(np.uint8)


def write_sheet(file: Path, frames: LabeledSet, masks: Mapping[str, Path]) -> None:
    """Draw some frames with their true labels, and below them with the masks that `score` wrote into some folders."""
    space, pairs = typed_classes(frames.classes).label_space(OWN), _scored(frames)
    shown = spread_evenly(range(len(pairs)), SHOWN)
    labels = {"truth": [_truth(pairs[k][1], len(space.classes)) for k in shown]}
    labels |= {caption: [read_label(folder, f"{k}.png") for k in shown] for caption, folder in masks.items()}
    images = [read_image(pairs[k][0].parent, pairs[k][0].name) for k in shown]
    colors = getattr(space, "overlay_colors", space.colors)  # which a version to compare with may lack
    rest, rows = space.names.get("background", IGNORE), []
    for caption, ids in labels.items():
        things = (np.where(each == rest, np.uint8(IGNORE), each) for each in ids)
        painted = [*map(partial(visualization.overlay, colors=colors), images, things)]
        rows.append(visualization.strip(painted, [caption] * len(shown), SHOWN_HEIGHT))
    write_png(file, visualization.stacked([*rows, *visualization.legend(space.classes, colors, rows[0].shape[1])]))


def print_tables(runs: Runs, before: Runs, sets: Mapping[str, LabeledSet]) -> None:
    """The scores of the cases that settings were chosen on and of the others, and then the IoU by class."""
    versions = {" before": before, "": runs} if any(before.values()) else {"": runs}
    columns = {
        title + when: (metric, results)
        for metric, title in (("miou", "mIoU"), ("boundary_iou", "boundary IoU"))
        for when, results in versions.items()
    }

    def cell(key: tuple[str, str, str], metric: str, results: Runs) -> str:
        return spread([run["student"][metric] for run in results[key]]) if results[key] else ""

    for tuned in (True, False):
        print("Settings were chosen on the first halves of these:\n" if tuned else "No setting has seen these:\n")
        keys = [key for key in runs if CASES[key[0]].tuned == tuned]
        rows = [[*key, *(cell(key, *column) for column in columns.values())] for key in keys]
        print_table(["case", "names", "student", *columns], rows, 3)
    for name in dict.fromkeys(key[0] for key in runs):
        own = {key: seeds for key, seeds in runs.items() if key[0] == name}
        rows = [
            [names, student, *by_class([run["student"] for run in seeds])] for (_, names, student), seeds in own.items()
        ]
        print_table([f"{name}: names", "student", *sets[CASES[name].target].classes], rows, 2)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
