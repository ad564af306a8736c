"""What the answers of `crossfade review --teach` add, if true labels give them and one in twenty is wrong.

    python -m benchmarks.teaching --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

Each case is adapted to the first half of a set as in `benchmarks.domains`, whose `--work` it can share; `street` is the
default model on CamVid. A simulated person answers in a lesson, and the adaptation is repeated. Teacher and student
are scored on the second half. With `--persons`, ways to answer are compared by the overlay that the page shows.
"""

import argparse
import contextlib
import io
import os
import shutil
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import mean, median
from typing import Any, Self

import numpy as np
import torch
from torch import Tensor

import crossfade as cf
from benchmarks import domains, drives
from benchmarks.adapt import kept
from benchmarks.adapt_labels import MEANINGS
from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.persons import PERSONS, Person
from crossfade.adaptation import compare, page
from crossfade.adaptation.config import AdaptConfig
from crossfade.adaptation.layout import WORK
from crossfade.adaptation.teaching import open_lesson
from crossfade.cli.command import run
from crossfade.data.answers import ANSWERS, read_answers, write_answers
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place
from crossfade.data.images import read_label
from crossfade.review.lesson import Lesson
from crossfade.review.lesson_server import LessonServer
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.features import VARIABLE
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.teach import load_fitted

STREET = "street"
CASES = ("underwater", "rooms", "aerial", "crops", "davis", STREET)
COUNTS = (0, 40, 100, 200)
MINUTES = (2, 5)


@dataclass(frozen=True)
class Case:
    """A set, how its first half is adapted to, and what scores a model on its second half."""

    name: str
    frames: LabeledSet
    options: Mapping[str, Any]
    score: Callable[[Teacher, Lesson], float]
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

        def score(model: Teacher, lesson: Lesson) -> float:
            return float(domains.score(model, target.second_half, lesson.space)["miou"])

        return cls(name, target, {"videos": videos, "classes": target.classes, "source": source}, score, work)

    def adapt(self, out: Path) -> cf.Model:
        with contextlib.redirect_stdout(io.StringIO()):
            return cf.adapt(out=out, force=True, **self.options).model

    def new_lesson(self, title: str) -> tuple[Path, Lesson, list[np.ndarray]]:
        """Copy the result without answers, and return the copy, its lesson, and the true class ids of its frames."""
        first, out = self.work / "adapted" / f"{self.name}-given-0", self.work / "taught" / f"{self.name}-{title}"
        kept(first.with_suffix(".json"), lambda: {"classes": self.adapt(first).classes})
        if not out.exists():
            shutil.copytree(first, out)
        lesson, label_of = open_lesson(out), {image.resolve(): label for image, label in self.frames.pairs}
        ids = np.full(IGNORE + 1, IGNORE, np.uint8)
        ids[: len(self.frames.classes)] = [lesson.space.classes.index(name) for name in self.frames.classes]
        rate = AdaptConfig.of_recipe(["frames"]).footage.rate
        images = (sorted(Path(video).iterdir())[round(seconds * rate)] for video, seconds in lesson.moments)
        labels = (label_of[image.resolve()] for image in images)
        return out, lesson, [ids[read_label(label.parent, label.name)] for label in labels]


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--cases", nargs="+", choices=[*domains.CASES, STREET], default=CASES)
    parser.add_argument("--persons", nargs="*", choices=PERSONS, help="compare these ways to answer, or all")
    parser.add_argument("--response", action="store_true", help="time the page's server after a run with 200 answers")
    options = parser.parse_args(words)
    os.environ.setdefault(VARIABLE, str(options.work.absolute() / "features"))
    # What the page of a result shows would take longer than the training, and changes no weight.
    page.VIDEO_FRAMES = compare.MAX_HELD_OUT_FRAMES = compare.MAX_SOURCE_FRAMES = 1
    cases = [Case.named(name, options) for name in options.cases]
    if options.response:
        print_response(cases)
    elif options.persons is None:
        print_lessons(cases)
    else:
        print_persons([case for case in cases if case.name != STREET], options.persons or [*PERSONS])
    return 0


def print_lessons(cases: Sequence[Case]) -> None:
    rows = []
    for case in cases:
        runs = [kept(case.work / f"taught-{case.name}-{n}.json", partial(_taught, case, n)) for n in COUNTS]
        rows += [[case.name, model, *(f"{each[model]:.1f}" for each in runs)] for model in ("teacher", "student")]
    drives.print_table(["set", "model", *(f"{count} answers" for count in COUNTS)], rows, 2)


def print_persons(cases: Sequence[Case], persons: Sequence[str]) -> None:
    """The gain in mIoU of the overlay, after some minutes and after 100 answers."""
    rows = []
    for name in persons:
        runs = [kept(case.work / f"{name}-{case.name}.json", partial(_overlays, case, name)) for case in cases]
        for title in runs[0]:
            gains = [each[title] for each in runs]
            rows.append([name, title, *(f"{gain:+.1f}" for gain in (*gains, mean(gains)))])
    drives.print_table(["answers", "after", *(case.name for case in cases), "mean"], rows, 2)


def print_response(cases: Sequence[Case]) -> None:
    """The CPU time from an answer to the new overlays of all frames; each answer is undone again."""
    rows = []
    for case in cases:
        lesson, times = case.new_lesson("questions")[1], []
        with LessonServer(lesson) as server:
            for _ in range(9):
                request = {"frame": 0, "version": server.state()["version"], "corners": [(0.5, 0.5)], "label": 0}
                start = time.process_time()
                server.act("answer", request)
                after = server.state()
                times.append(1000 * (time.process_time() - start))
                server.act("undo", request | {"version": after["version"]})
        rows.append([case.name, str(len(lesson.answers())), f"{median(times):.0f}", f"{max(times):.0f}"])
    drives.print_table(["set", "answers", "median, ms", "slowest, ms"], rows)


def _taught(case: Case, count: int) -> dict[str, Any]:
    """Answer questions until there are `count` answers, adapt again, and score teacher and student."""
    out, lesson, truth = case.new_lesson("questions")
    write_answers(out / ANSWERS, read_answers(out / ANSWERS)[:count])
    Person(lesson, truth, "questions").answer_until(count)
    model, context = case.adapt(out), TeacherContext(lesson.space, Path(), case.work, torch.device("cpu"))
    teacher, student = load_fitted(out / WORK / "teacher", context), drives.as_teacher(model)
    assert teacher is not None
    if case.name != STREET:  # the features of a frozen student are cached, in float32 as it runs
        student = FoundationTeacher(EncodedNetwork(model.network, model.config, model.size, "fp32", context))
    return {"teacher": case.score(teacher, lesson), "student": case.score(student, lesson)}


def _overlays(case: Case, name: str) -> dict[str, Any]:
    out, lesson, truth = case.new_lesson(name)
    if name != "questions":  # whose answers are those of `_taught`
        (out / ANSWERS).unlink(missing_ok=True)
    counts = {f"{minutes} minutes": round(60 * minutes / PERSONS[name]) for minutes in MINUTES} | {"100 answers": 100}
    Person(lesson, truth, name).answer_until(max(counts.values()))
    overlay, scores = _Overlay(lesson), {}
    for title, count in {"start": 0, **counts}.items():
        overlay.correction = lesson.corrector.solve(lesson.points()[:count])
        scores[title] = case.score(overlay, lesson)
    start = scores.pop("start")
    return {title: score - start for title, score in scores.items()}


class _Overlay(Teacher):
    """The teacher with a correction, for frames of any domain."""

    def __init__(self, lesson: Lesson) -> None:
        self.corrector, self.correction = lesson.corrector, lesson.correction()

    @classmethod
    def load(cls, config: Any, context: TeacherContext, folder: Path) -> Self:
        raise NotImplementedError("it is made from a lesson")

    def predict(self, domain: Domain, place: Place) -> Tensor:
        return self.correction.scores(self.corrector.read(self.corrector.network.embed(domain, place)))


if __name__ == "__main__":
    sys.exit(run(main, "error"))
