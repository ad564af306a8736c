"""The interface of a candidate in the vote on pseudo-labels: from a frame to class probabilities."""

import inspect
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import ClassVar, NamedTuple

from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.methods.base import MethodConfig
from crossfade.teachers.base import TeacherData
from crossfade.teachers.vote.student import Student
from crossfade.training.domains import WithFewLabels

TEACHER, SOURCE_MODEL = "teacher", "source_model"
"""The names of the two candidates that the others build on."""


class CandidateTraining(NamedTuple):
    """How a candidate trains a student of its own, with the steps and the optimizer of the pretraining.

    Attributes:
        method: the options of the training method.
        labeled: what that method gets as its source.
    """

    method: MethodConfig
    labeled: Domain | WithFewLabels


class Candidate(ABC):
    """Predicts class probabilities for frames of the target.

    Attributes:
        students: the "source_model", and then the students that candidates have trained, by the candidates' names.
        class_pixels: the number of pixels of each class in the source.
    """

    title: ClassVar[str]
    """What it is called in messages."""

    follows_teacher: ClassVar[bool] = False
    """Whether it predicts from the teacher's probabilities. It then gets the teacher's scale consistency, because two
    models together are more consistent than each, even where they are less accurate."""

    def __init__(self, students: Mapping[str, Student], class_pixels: Sequence[int]) -> None:
        self.students, self.class_pixels = students, class_pixels

    @classmethod
    def training(cls, pretraining: MethodConfig, data: TeacherData, seed: int) -> CandidateTraining | None:
        """Describe the training of its student, given the method of the source model; by default it has none."""
        return None

    @classmethod
    def has_student(cls) -> bool:
        """Tell whether it overrides `training`, which estimates need to know before there are any data."""
        return inspect.getattr_static(cls, "training") is not vars(Candidate)["training"]

    @abstractmethod
    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """Return a frame's probabilities (K, h, w) on the CPU, at any size, given the teacher's (K, H, W).

        `domain.image(*place)` is the frame. Several threads call this at once.
        """
