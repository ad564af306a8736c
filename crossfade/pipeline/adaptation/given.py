"""What the planner of `crossfade adapt` and `crossfade init` knows: the user's options, and facts about the data."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.street.towns import street_classes
from crossfade.media.video.source import FrameSource
from crossfade.models.checkpoint_io import Model
from crossfade.pipeline.adaptation.start import Start
from crossfade.pipeline.config.students import BUDGETS
from crossfade.teachers.config import TeacherOptions

DEFAULT_MINUTES = 3.0
"""The value of `--minutes` at which a recipe has its own number of steps."""


@dataclass(frozen=True)
class Given:
    """What decides the settings. The attributes that are not listed are the arguments of `crossfade.adapt`.

    Attributes:
        target, source: where the data are and how their labels are read; the planner adds how much of them is kept.
        shape: (H, W) of the target's frames.
        other_shapes: those of any further frames, such as upright photos among wide ones.
        opened: the videos, whose lengths limit the steps of a distillation.
        source_labels: some labels of the source as (H, W) class ids, which choose the size for a detail branch.
        labeled: the number of the target's frames that have labels to train on.
        streets: whether the user has named rendered streets as a source.
        answers: whether the project has answers of `crossfade review`.
        copies: the folder into which a teacher of another library is converted.
        scored: the target's split that is evaluated.
        others: the methods that the default recipe is compared with, by their names in plans.yaml.
        target_is_video, source_is_video: whether these can read clips there.
    """

    start: Start
    target: FootageConfig | OwnFolderConfig
    shape: tuple[int, int]
    source: OwnFolderConfig | None = None
    other_shapes: Collection[tuple[int, int]] = ()
    opened: Sequence[FrameSource] = ()
    source_labels: Sequence[NDArray[np.uint8]] = ()
    labeled: int = 0
    streets: bool = False
    answers: bool = False
    budget: str = BUDGETS[0]
    teacher: str | TeacherOptions | None = None
    copies: Path = Path()
    minutes: float = DEFAULT_MINUTES
    steps: int | None = None
    seed: int = 0
    flip: bool | None = None
    distill: bool = False
    memory: bool = False
    scored: str = "val"
    others: Sequence[str] = ()
    target_is_video: bool = False
    source_is_video: bool = False

    @property
    def recipe(self) -> Literal["source", "names", "model"]:
        """The entry of `recipes` in plans.yaml. Without a source, a detail branch stays as it is."""
        if self.start.is_tuned and self.source is not None:
            return "source"
        return "names" if self.start.is_frozen else "model"

    @property
    def fine_tuned(self) -> Model | None:
        """The source model, if STCL trains a copy of it."""
        return self.start.given if self.start.student is None and self.recipe == "model" else None

    @property
    def has_street_classes(self) -> bool:
        """Whether rendered streets show every class."""
        return all(street_classes(self.start.space))

    @property
    def renders_source(self) -> bool:
        """Whether rendered streets are the source. They would label a class they lack, such as a lane, as road."""
        return self.streets and self.source is None and self.has_street_classes

    @property
    def uses_street_models(self) -> bool:
        """Whether the models that come with crossfade take part. Beside the user's source, they must be asked for."""
        return self.streets or (self.source is None and self.start.is_street)

    @property
    def is_new(self) -> bool:
        """Whether the student starts from neither the source model nor a street model."""
        return self.start.student is not None and not (self.uses_street_models and self.has_street_classes)
