"""Reads and writes the answers file: the true classes of single points, given by a person in `crossfade review`."""

import json
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Literal

from pydantic import Field

from crossfade.errors import UserError, error_context
from crossfade.io.files import atomic_path, read_json
from crossfade.validation import Section, validated

ANSWERS = "answers.json"
"""The name of the file in the folder of an adaptation or a review."""
FORMAT = 1


class Answer(Section):
    """The class of one point in one frame.

    Attributes:
        video: the absolute path of the video file or the folder of frames.
        frame: the index of the frame in it, counted from 0.
        seconds: the time of that frame, if it is known.
        x, y: the point, as fractions of the frame's width and height from its top left corner.
        label: the name of the class; None: the person could not tell.
        review: the id of the comparison that the point was drawn for. An answer counts only in that comparison; one
            without an id, which was written by hand, is used only for training.
        taught: whether a model was trained on the answer, which excludes it from comparisons.
    """

    video: str
    frame: int = Field(ge=0)
    seconds: float | None = None
    x: float = Field(ge=0, le=1)
    y: float = Field(ge=0, le=1)
    label: str | None
    review: str | None = None
    taught: bool = False

    def pixel(self, size: Sequence[int]) -> tuple[int, int]:
        """Return the (row, column) of the point in a frame or a grid of features of the size (H, W)."""
        return min(int(self.y * size[0]), size[0] - 1), min(int(self.x * size[1]), size[1] - 1)


class _File(Section):
    format: Literal[1]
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
    lines = ",\n".join(f"  {json.dumps(answer.model_dump())}" for answer in answers)
    with atomic_path(path) as temporary:
        temporary.write_text(f'{{"format": {FORMAT}, "answers": [\n{lines}\n]}}\n', encoding="utf-8")


def mark_taught(path: Path, taught: Collection[Answer]) -> None:
    """Mark the given answers in the file as used for training."""
    answers, chosen = read_answers(path), set(taught)
    marked = [answer.model_copy(update={"taught": True}) if answer in chosen else answer for answer in answers]
    if marked != answers:
        write_answers(path, marked)
