"""The interface of a candidate in the vote on pseudo-labels: from a frame to class probabilities."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import ClassVar

from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.teachers.vote.student import Student

TEACHER, SOURCE_MODEL = "teacher", "source_model"
"""The names of the two candidates that the others build on."""


class Candidate(ABC):
    """Predicts class probabilities for frames of the target.

    Attributes:
        students: the "source_model", and then those that `students` of the vote trains, by their candidates' names.
        class_pixels: the number of pixels of each class in the source.
    """

    title: ClassVar[str]
    """What it is called in messages."""

    follows_teacher: ClassVar[bool] = False
    """Whether it predicts from the teacher's probabilities. It then gets the teacher's scale consistency, because two
    models together are more consistent than each, even where they are less accurate."""

    def __init__(self, students: Mapping[str, Student], class_pixels: Sequence[int]) -> None:
        self.students, self.class_pixels = students, class_pixels

    @abstractmethod
    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """Return a frame's probabilities (K, h, w) on the CPU, at any size, given the teacher's (K, H, W).

        `domain.image(*place)` is the frame. Several threads call this at once.
        """
