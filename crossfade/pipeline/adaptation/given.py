"""What the planner of `crossfade adapt` and `crossfade init` knows: the user's options, and facts about the data."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.footage.config import FootageLabels
from crossfade.datasets.given_labels import Places, paths_of
from crossfade.datasets.street.towns import street_classes
from crossfade.media.video.source import FrameSource
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.students import BUDGETS, DETAILED, ON_GPU, STUDENTS, TUNED, Student
from crossfade.teachers.config import TeacherOptions

DEFAULT_MINUTES = 3.0
"""Minutes for which the recipe's number of steps is meant; in more of them, a training has more steps."""


@dataclass(frozen=True)
class Given:
    """What decides the settings. The attributes that are not listed are the arguments of `adapt_footage`.

    Attributes:
        shape: (H, W) of the frames.
        other_shapes: those of any further frames, such as upright photos among wide ones.
        labels, batches: `train_labels` and `batches` of `FootageConfig`.
        table: the label mapping of the source.
        copies: the folder into which a teacher of another library is converted.
        source_labels: some labels of the source as (H, W) class ids, which choose the size for a detail branch.
        opened: the videos, whose lengths limit the steps of a distillation.
    """

    videos: Sequence[str]
    start: Start
    shape: tuple[int, int]
    budget: str = BUDGETS[0]
    source: Places = None
    labels: FootageLabels | None = None
    table: str | None = None
    teacher: str | TeacherOptions | None = None
    minutes: float = DEFAULT_MINUTES
    steps: int | None = None
    batches: tuple[int, ...] = ()
    copies: Path = Path()
    other_shapes: Collection[tuple[int, int]] = ()
    flip: bool | None = None
    source_labels: Sequence[NDArray[np.uint8]] = ()
    distill: bool = False
    opened: Sequence[FrameSource] = ()

    @property
    def fine_tuned(self) -> Model | None:
        """The source model, if STCL trains a copy of it."""
        return self.start.given if self.start.student is None and not self.start.is_frozen else None

    @property
    def detail(self) -> Student | None:
        """The student with a detail branch, if it has a source to learn from; otherwise only its head is trained."""
        if not self.start.has_detail or not paths_of(self.source):
            return None
        name, is_large = TUNED if self.start.is_tuned else DETAILED, self.budget == "gpu"
        if name == DETAILED and self.start.student is None and self.start.model is not None:
            is_large = bool(self.start.model.config.frame.arguments.get("trained_blocks"))  # these need that recipe
        return (ON_GPU if is_large else STUDENTS)[name]

    @property
    def mixes_towns(self) -> bool:
        """Whether rendered streets are the source. They would label a class they lack, such as a lane, as road."""
        return self.source is None and self.start.is_street and all(street_classes(self.start.space))
