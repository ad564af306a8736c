"""What the answers of `crossfade review --teach` add, if true labels give them and one in twenty is wrong.

    python -m benchmarks.teaching --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each case is adapted to the first half of a set as in `benchmarks.domains`, whose `--work` it can share; `street` is the
default model on CamVid. A simulated person answers the questions of a lesson, about regions or about single points. The
adaptation is repeated, and its student is scored on the second half.
"""

import argparse
import contextlib
import os
import shutil
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, Self
from unittest.mock import patch

import numpy as np
import torch

import crossfade as cf
from benchmarks import domains, drives
from benchmarks.adapt import kept, spread
from benchmarks.adapt_labels import MEANINGS
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.persons import answer_until, true_labels
from crossfade.adaptation import teaching
from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.layout import WORK
from crossfade.adaptation.teaching import open_lesson
from crossfade.cli.command import run
from crossfade.config.students import FROZEN
from crossfade.data.dataset import resize_labels
from crossfade.data.label_space import LabelSpace
from crossfade.frozen.features import VARIABLE
from crossfade.review.lesson_server import LessonServer
from crossfade.teachers.answers.file import read_answers, write_answers
from crossfade.teachers.answers.lesson import Lesson
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.refine import Refiner
from crossfade.teachers.regions.outlines import Outlines

STREET = "street"
CASES = ("tabletop", "xiph", "underwater", "rooms", "aerial", "crops", "cctv", "desk", "davis", STREET)
COUNTS = (20, 40, 100)
WAYS = ("regions", "points")


@dataclass(frozen=True)
class Case:
    """A set, how its first half is adapted to, and what scores a model on its second half."""

    name: str
    frames: LabeledSet
    options: Mapping[str, Any]
    score: Callable[[Teacher, LabelSpace], float]
    work: Path

    @classmethod
    def named(cls, name: str, options: argparse.Namespace) -> Self:
        sets, work = find_sets(options), options.work.absolute()
        if name == STREET:
            drive, steps = drives.find_drives(options)["0016E5"], AdaptConfig.of_recipe(["frames"]).steps
            given = {"videos": sets["0016E5"].first_half.as_videos(work / "frames" / "0016E5"), "steps": steps}
            frames = replace(sets["0016E5"], classes=MEANINGS[:-1])
            return cls(name, frames, given, lambda model, _: drives.scores(model, {name: drive})[name]["miou"], work)
        case = domains.CASES[name]
        target, source = sets[case.target], case.source and sets[case.source].as_source(work / "sources" / case.source)
        videos = target.first_half.as_videos(work / "frames" / case.target)

        def score(model: Teacher, space: LabelSpace) -> float:
            return float(domains.score(model, target.second_half, space)["miou"])

        given = {"videos": videos, "classes": target.classes, "source": source, "student": FROZEN}
        return cls(name, target, given, score, work)

    def adapt(self, out: Path, seed: int) -> cf.Model:
        with domains.student_alone():
            return cf.adapt(out=out, force=True, seed=seed, **self.options).model

    def student(self, out: Path, seed: int) -> dict[str, Any]:
        """Adapt with the answers in a folder, and score the student."""
        model = self.adapt(out, seed)
        space, student = LabelSpace(model.label_space, tuple(model.classes), model.colors, {}), drives.as_teacher(model)
        if self.name != STREET:  # the features of a frozen student are cached, in float32 as it runs
            context = TeacherContext(space, Path(), self.work, torch.device("cpu"))
            student = FoundationTeacher(EncodedNetwork(model.network, model.config, model.size, "fp32", context))
        return {"student": {"miou": self.score(student, space)}}

    def start(self, seed: int) -> tuple[Path, float]:
        """Return the result without answers and its score, under the names that `benchmarks.domains` gives them."""
        out = self.work / "adapted" / f"{self.name}-given-{seed}"
        known = self.work / f"{self.name}-given-{domains.FROZEN}-{seed}.json"
        file = known if known.is_file() else out.with_suffix(".json")
        return out, kept(file, partial(self.student, out, seed))["student"]["miou"]

    def lesson(self, way: str, seed: int) -> tuple[Lesson, list[np.ndarray]]:
        """Open a lesson on a copy of the result without answers, with the true class ids of its frames."""
        out = self.work / "taught" / f"{self.name}-{way}-{seed}"
        if not out.exists():
            shutil.copytree(self.start(seed)[0], out)
        no_regions = patch.object(teaching, "with_regions", lambda outlines: Outlines(outlines.network, None))
        with no_regions if way == "points" else contextlib.nullcontext():
            lesson = open_lesson(out)
        return lesson, true_labels(lesson, self.frames)


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=[*domains.CASES, STREET], default=CASES)
    parser.add_argument("--ways", nargs="+", choices=WAYS, default=WAYS, help="what the questions are about")
    parser.add_argument("--counts", nargs="+", type=int, default=COUNTS, help="numbers of answers")
    parser.add_argument("--seeds", nargs="+", type=int, default=[0, 1, 2])
    parser.add_argument("--response", action="store_true", help="time the page's server, with the answers of a run")
    options = parser.parse_args(words)
    os.environ.setdefault(VARIABLE, str(options.work.absolute() / "features"))
    cases = [Case.named(name, options) for name in options.cases]
    if options.response:
        print_response(cases)
    else:
        print_lessons(cases, options.ways, options.counts, options.seeds)
    return 0


def print_lessons(cases: Sequence[Case], ways: Sequence[str], counts: Sequence[int], seeds: Sequence[int]) -> None:
    columns, rows = [(way, count) for way in ways for count in counts], []
    for case in cases:
        row = [case.name, spread([case.start(seed)[1] for seed in seeds])]
        for way, count in columns:
            files = {seed: case.work / f"taught-{case.name}-{way}-{count}-{seed}.json" for seed in seeds}
            runs = [kept(file, partial(_taught, case, way, count, seed)) for seed, file in files.items()]
            row.append(spread([each["student"]["miou"] for each in runs]))
        oracle = kept(case.work / f"taught-{case.name}-truth.json", partial(_with_true_labels, case))
        rows.append([*row, f"{oracle['student']['miou']:.1f}"])
    drives.print_table(["set", "no answers", *(f"{count} {way}" for way, count in columns), "all true labels"], rows)


def print_response(cases: Sequence[Case]) -> None:
    """The time from a click to SAM's outlines, and from an answer to the overlays of all frames; it is undone again."""
    rows = []
    for case in cases:
        lesson, times = case.lesson("regions", 0)[0], {"outline": list[float](), "answer": []}
        with LessonServer(lesson) as server:
            for k in range(1, 10):
                request = {"frame": 0, "version": server.state()["version"], "corners": [(k / 10, 0.5)], "label": 0}
                for action, own in times.items():
                    start = time.perf_counter()
                    server.act(action, request | {"region": k})
                    server.state()
                    own.append(1000 * (time.perf_counter() - start))
                lesson.undo()
        rows.append([case.name, str(len(lesson.taught().own)), *(f"{median(own):.0f}" for own in times.values())])
    drives.print_table(["set", "answers", "click, ms", "answer, ms"], rows)


def _taught(case: Case, way: str, count: int, seed: int) -> dict[str, Any]:
    """Answer questions until there are `count` answers, and adapt again."""
    lesson, truth = case.lesson(way, seed)
    write_answers(lesson.file, read_answers(lesson.file)[:count])
    answer_until(lesson, truth, count, seed)
    return case.student(lesson.file.parent, seed)


def _with_true_labels(case: Case) -> dict[str, Any]:
    """Train the student on the true labels of the frames that the teacher would label."""
    lesson, truth = case.lesson("truth", 0)
    labels = dict(
        zip(lesson.places, (resize_labels(each, lesson.corrector.target.size) for each in truth), strict=True)
    )
    for step in ("labels", "student"):
        shutil.rmtree(lesson.file.parent / WORK / step, ignore_errors=True)
    with patch.object(Refiner, "label_all", lambda _, places: (labels[place] for place in places)):
        return case.student(lesson.file.parent, 0)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
