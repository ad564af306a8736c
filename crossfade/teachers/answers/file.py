"""Reads and writes the answers file: the classes of points, lines and regions, as a person has named them."""

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Literal, Self

from pydantic import Field, field_validator

from crossfade.core.errors import UserError, error_context
from crossfade.core.files import atomic_path, read_json, writing
from crossfade.core.lease import lease
from crossfade.core.validation import Section, validated
from crossfade.core.versions import CORRECTION
from crossfade.media.thumbnails import from_text
from crossfade.teachers.answers.marks import mask_from_text

ANSWERS = "answers.json"
"""The name of the file in the folder of an adaptation or a review."""
FORMAT = 4
"""The version of the file; `picture` needs version 2, `stroke` 3, and `region` and `new_class` 4."""
MAX_CORNERS = 200
"""The largest number of corners of a stroke."""

Fraction = Annotated[float, Field(ge=0, le=1)]


class Answer(Section):
    """The class of a point, a line or a region in one frame.

    Attributes:
        video: the absolute path that the video file or the folder of frames had when the answer was given.
        frame: the index of the frame in it, counted from 0, if it is known.
        seconds: the time of that frame, if it is known.
        x, y: the point, as fractions of the frame's width and height from its top left corner.
        label: the name of the class; None: the person could not tell.
        review: the id of the review that asked for it, which only releases up to 0.8.0 have written.
        taught: whether a model was trained on the answer.
        picture: the thumbnail of the frame (see `to_text`), by which the answer finds it under any path.
        stroke: the further corners (x, y) of a line that begins at the point, and all of which has the class.
        region: the mask (see `mask_to_text`) that has the class; the point or the line only says where it was chosen.
        new_class: whether the class was added in a lesson, so that `crossfade adapt` adds it to those that it is given.
    """

    video: str
    frame: int | None = Field(default=None, ge=0)
    seconds: float | None = None
    x: Fraction
    y: Fraction
    label: str | None
    review: str | None = None
    taught: bool = False
    picture: str | None = None
    stroke: tuple[tuple[Fraction, Fraction], ...] = Field(default=(), max_length=MAX_CORNERS, repr=False)
    region: str | None = Field(default=None, repr=False)
    new_class: bool = False

    @field_validator("picture")
    @classmethod
    def _check_picture(cls, picture: str | None) -> str | None:
        try:
            if picture is not None:
                from_text(picture)
        except ValueError as error:
            raise ValueError("it is damaged: copy it from another answer about the same frame, or remove it") from error
        return picture

    @field_validator("region")
    @classmethod
    def _check_region(cls, region: str | None) -> str | None:
        try:
            if region is not None:
                mask_from_text(region)
        except ValueError as error:
            raise ValueError(f"it is damaged ({error}): remove it, so that the answer names its point") from error
        return region

    @property
    def as_given(self) -> Self:
        """The answer before any model has learned from it."""
        return self.model_copy(update={"taught": False})

    def pixel(self, size: Sequence[int]) -> tuple[int, int]:
        """Return the (row, column) of the point in a frame or a grid of features of the size (H, W)."""
        return min(int(self.y * size[0]), size[0] - 1), min(int(self.x * size[1]), size[1] - 1)


class _File(Section):
    format: Literal[1, 2, 3, 4]
    answers: list[Answer]


def read_answers(path: Path) -> list[Answer]:
    """Read the answers in the order in which they were given; there are none if the file does not exist.

    Raises:
        UserError: the file is not an answers file, or one of its entries is not valid.
    """
    if not path.exists():
        return []
    content = read_json(path)
    if not isinstance(content, dict):
        raise UserError(f'{path} is not an answers file: it must contain {{"format": {FORMAT}, "answers": [...]}}')
    with error_context(str(path)):
        return validated(_File, content).answers


def write_answers(path: Path, answers: Sequence[Answer]) -> None:
    """Write the answers atomically, one on each line."""
    optional = ("picture", "stroke", "region", "new_class")
    entries = (answer.model_dump(exclude={key for key in optional if not getattr(answer, key)}) for answer in answers)
    lines = ",\n".join(f"  {json.dumps(entry)}" for entry in entries)
    with atomic_path(path) as temporary:
        temporary.write_text(f'{{"format": {FORMAT}, "answers": [\n{lines}\n]}}\n', encoding="utf-8")


@contextmanager
def editing_answers(path: Path) -> Iterator[list[Answer]]:
    """Yield the answers as a list, and write it back if it was changed; other processes and threads wait meanwhile."""
    with writing(path), lease(path.parent, "answers"):
        before = read_answers(path)
        yield (answers := list(before))
        if answers != before:
            write_answers(path, answers)


def mark_taught(path: Path, taught: Mapping[Answer, str]) -> None:
    """Mark answers in the file as used for training; each that has no picture gets the one that it is given with."""
    if taught:
        with editing_answers(path) as answers:
            for k, answer in enumerate(answers):
                if answer in taught:
                    answers[k] = answer.model_copy(update={"taught": True, "picture": answer.picture or taught[answer]})


def added_classes(answers: Sequence[Answer]) -> list[str]:
    """List the classes that were added in lessons."""
    return [*dict.fromkeys(answer.label for answer in answers if answer.new_class and answer.label)]


def version(answers: Sequence[Answer]) -> str:
    """Hash some answers, so that a page can say which ones it has seen."""
    return hashlib.sha256(repr([(each.seconds, each.x, each.y, each.label) for each in answers]).encode()).hexdigest()


def answers_hash(answers: Sequence[Answer], with_pictures: bool = False) -> str:
    """Hash what some answers teach, which `mark_taught` does not change."""
    ignored = {"taught", "region", "new_class", *([] if with_pictures else ["picture"])}
    rows = [each.model_dump(exclude=ignored) for each in answers]
    if any(regions := [each.region for each in answers]):
        rows.append({"regions": regions, "correction": CORRECTION})
    return hashlib.sha256(json.dumps(rows).encode()).hexdigest()


def describe_left_out(reasons: Mapping[str, int], what: str) -> str:
    """Say in one line how many answers are `what`, such as "not used", given {reason: number of answers}."""
    total = sum(reasons.values())
    why = "; ".join(f"{count} because {reason}" for reason, count in reasons.items())
    return f"{total} answers are {what}, and stay in {ANSWERS}: {why}"
