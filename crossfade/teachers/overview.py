"""Show what a teacher knows before a student learns from it: a table of the classes, with notes."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from textwrap import wrap
from typing import Any, Self

import numpy as np
from pydantic import BaseModel
from torch import Tensor

from crossfade.core.files import read_json, write_json
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.teachers.base import LabeledPoint, Teacher

PREVIEW = "teacher_preview.jpg"
"""The name of the sheet, in the folder of the pseudo-labels."""
UNDERSTOOD, UNCLAIMED = "understood.json", "unclaimed.png"
"""Files that a teacher's folder may have: its `Understood`, and a picture of things that no class has claimed."""
HEADER = ("class", "learned from", "% of the pseudo-labels", "words that are read")
MIN_IOU, MIN_AREA = 0.5, 0.002
"""A class with this much of the pixels has changed much if its IoU with what it was is less than that."""


class Understood(BaseModel):
    """What a teacher has found out while it was fitted.

    Attributes:
        words: the phrases that it has read, by class name.
        given: `LabelSpace.phrases`, by which a lesson knows synonyms and added classes.
        notes: sentences for the user.
        without_outline: the ids of the classes that regions cannot draw; None: it has no regions.
        answers: the video, frame, x, y and class of each answer that has corrected it.
    """

    words: dict[str, tuple[str, ...]] = {}
    given: dict[str, tuple[str, ...]] = {}
    notes: tuple[str, ...] = ()
    without_outline: tuple[int, ...] | None = None
    answers: tuple[tuple[str, int, float, float, int], ...] = ()

    @classmethod
    def read(cls, folder: Path) -> Self:
        """Read the file in a teacher's folder; without one, there is nothing to tell."""
        return cls.model_validate(read_json(folder / UNDERSTOOD)) if (folder / UNDERSTOOD).is_file() else cls()

    def write(self, folder: Path) -> None:
        """Write the file into a teacher's folder."""
        write_json(folder / UNDERSTOOD, self.model_dump(mode="json"))

    def points(self, target: Domain) -> list[LabeledPoint]:
        """Return those of the answers that are about a domain's videos."""
        videos = {video.name: video for video in target.videos}
        return [LabeledPoint((videos[name], k), x, y, label) for name, k, x, y, label in self.answers if name in videos]

    def sentences(self, classes: Sequence[str]) -> list[str]:
        """Return the notes, with one about the classes without an outline."""
        parts = ", ".join(classes[k] for k in self.without_outline or ())
        return [*self.notes, *([f"Regions cannot draw {parts}, so patches decide there."] if parts else [])]


def changed_classes(before: Tensor, after: Tensor, classes: Sequence[str]) -> str:
    """List the classes that differ much between two maps of class ids, with their areas; empty if there is none."""
    matrix = ConfusionMatrix(len(classes))
    matrix.update(after.long(), before.long())
    areas = (matrix.counts.sum(axis) / matrix.pixels for axis in (1, 0))
    return ", ".join(
        f"{name} (from {old:.1%} of the pixels to {new:.1%})"
        for name, iou, old, new in zip(classes, matrix.iou(), *areas, strict=True)
        if old > 0 and max(old, new) >= MIN_AREA and iou < MIN_IOU
    )


def class_rows(teacher: Teacher, labeled: Domain, has_source_model: bool) -> list[tuple[str, str, float]]:
    """List each class with what it is learned from, and with its share of a domain's pseudo-labels, in [0, 1]."""
    labels = (labeled.label_of(*place) for place in labeled_places(labeled))
    counts = np.sum([np.bincount(ids.ravel(), minlength=IGNORE + 1) for ids in labels], 0)
    rows = []
    for k, name in enumerate(labeled.label_space.classes):
        origin = teacher.learned_from.get(name, "nothing" if k in teacher.unknown else "the teacher's own training")
        if k in teacher.unknown and has_source_model:
            origin = origin.replace("nothing", "the source model", 1)
        rows.append((name, origin, float(counts[k] / counts.sum())))
    return rows


def class_table(summary: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the table of the classes as text, below its header; `summary` is that of `Labeler.finish`."""
    words = summary.get("words", {})
    rows = [
        (name, origin, f"{100 * share:.1f}", "; ".join(words.get(name, ())))
        for name, origin, share in summary.get("classes", ())
    ]
    return [row if words else row[:-1] for row in (HEADER, *rows)]


def class_lines(summary: Mapping[str, Any]) -> list[str]:
    """Return the table of the classes as aligned lines for a terminal, and then the notes."""
    rows = class_table(summary)
    lines = []
    widths = [max(len(row[k]) for row in rows) for k in range(len(rows[0]) - 1)]
    for *cells, last in rows:
        start = "".join(f"  {cell:{width}}" for cell, width in zip(cells, widths, strict=True))
        for part in wrap(last, 60) or [""]:
            lines.append(f"{start}  {part}".rstrip())
            start = " " * len(start)
    return [*lines, *summary.get("notes", ())]


def labeled_places(labeled: Domain) -> list[Place]:
    """List the frames of a domain that have labels."""
    return [(video, k) for video in labeled.videos for k, frame in enumerate(video.frames) if frame.label]
