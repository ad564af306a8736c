"""The interface of teachers: models that label frames of the target before the student is trained.

A teacher works in two stages of the pipeline, which may run on different machines. In the stage `teach`, `fit` learns
whatever the teacher needs and writes it into a folder. In the stage `label`, `load` reads that folder, and `predict` is
called for each chosen frame.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Any, ClassVar, Self

import torch
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import LabelSpace
from crossfade.teachers.config import TeacherOptions


@dataclass(frozen=True)
class TeacherContext:
    """The classes, folders and device that a teacher works with.

    Attributes:
        label_space: the classes that it has to predict.
        root: the folder that paths in its options are relative to.
        cache: a folder for whatever only saves time; it may be removed between two calls.
        workers: processes that may render or read data.
    """

    label_space: LabelSpace
    root: Path
    cache: Path
    device: torch.device
    workers: int = 1


@dataclass(frozen=True)
class LabeledPoint:
    """The true class of one point of the target.

    Attributes:
        place: the frame, which may be one that is held out of the student's training.
        x, y: the point, as fractions of the frame's width and height.
        label: the id of its class.
        stroke: the further corners (x, y) of a line that begins at the point and has its class.
        region: the mask of the region there that has the class, as a PNG in Base64 that spans the frame.
    """

    place: Place
    x: float
    y: float
    label: int
    stroke: tuple[tuple[float, float], ...] = field(default=(), repr=False)
    region: str | None = field(default=None, repr=False)


@dataclass(frozen=True)
class TeacherData:
    """The data that a teacher may learn from.

    Attributes:
        source: the labeled source, if there is one.
        target: the target, without labels.
        frames: the frames of the target that it is going to label.
        labeled_target: the target with the true labels of a few frames, if there are any.
        points: single points of the target whose class is known, such as the answers of `crossfade review`.
        source_model: the model that is adapted, if it was trained on other data than `source`.
    """

    source: Domain | None
    target: Domain
    frames: Sequence[Place]
    labeled_target: Domain | None = None
    points: Sequence[LabeledPoint] = ()
    source_model: "Teacher | None" = None


Log = Callable[[Mapping[str, float], int], None]
"""Receives scalars by name, and the step that they belong to."""


class Teacher(ABC):
    """Predicts class probabilities for frames of the target."""

    config_class: ClassVar[type[TeacherOptions]]
    """The pydantic model of its options."""

    unknown: tuple[int, ...] = ()
    """Ids of the classes that it does not know; the source model labels these."""

    learned_from: Mapping[str, str] = MappingProxyType({})
    """{class name: what it has learned the class from}, for the table that is shown before the student is trained."""

    @classmethod  # noqa: B027
    def fit(cls, config: Any, data: TeacherData, context: TeacherContext, folder: Path, seed: int, log: Log) -> None:
        """Learn from the data and write the result into an empty folder; by default there is nothing to learn.

        `config` is an instance of `config_class`, and `seed` determines everything random.
        """

    @classmethod
    @abstractmethod
    def load(cls, config: Any, context: TeacherContext, folder: Path) -> Self:
        """Load the teacher that `fit` has written into the folder, ready to predict on `context.device`.

        Raises:
            DownloadError: its weights cannot be downloaded.
        """

    @classmethod
    def version(cls, config: Any, root: Path) -> str:
        """Fingerprint the files that the options name, so that the pseudo-labels are written again if one changes."""
        return "none"

    @abstractmethod
    def predict(self, domain: Domain, place: Place) -> Tensor:
        """Predict the class probabilities (K, H, W) of a frame, at the domain's size.

        `domain.image(*place)` is the frame; its neighbors in the video can be read in the same way.
        """

    def changed_by_answers(self, domain: Domain, place: Place) -> Tensor | None:
        """Return how much answers have changed a frame's probabilities, (h, w) in [0, 1]; None if there are none."""
        return None

    def embed(self, domain: Domain, place: Place) -> Tensor | None:
        """Return the features (C, h, w) of a frame's patches, on the CPU; None if the teacher has none to offer."""
        return None
