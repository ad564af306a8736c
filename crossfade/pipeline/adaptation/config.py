"""The plan of an adaptation: settings.py resolves it, and params.py writes it for the stages."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self, TypeVar

from pydantic import BaseModel

from crossfade.core.errors import UserError
from crossfade.data.label_space import LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.street.dataset import StreetConfig
from crossfade.datasets.street.towns import street_classes
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.methods.base import MethodConfig
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.methods.memory import TrainMemoryConfig
from crossfade.methods.stcl import STCLConfig
from crossfade.pipeline.adaptation.start import DEFAULT_MODEL as DEFAULT_MODEL
from crossfade.pipeline.config.experiments import experiment_text
from crossfade.pipeline.config.schema import Continued, Pretraining, check_params
from crossfade.pipeline.config.students import BUDGETS
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.names.phrases import class_phrases
from crossfade.training.config import TrainingConfig

EXPERIMENT, PAIR, RECIPE = "footage", "street_footage", "dinov2_stcl"

Config = TypeVar("Config", bound=BaseModel)


@dataclass(frozen=True)
class AdaptConfig:
    """Everything that determines an adapted model, besides the source model and the seed.

    Attributes:
        label_space: the classes.
        size: (H, W) at which the student reads frames.
        footage: the videos, and which clips of them are kept.
        optical_flow: how it is estimated within these clips.
        source: the labeled frames that the teacher learns from and that are mixed into the student's; None: none.
        teacher: the options of the teacher, which writes the pseudo-labels.
        method, training: how the student learns.
        past: how many frames before the present one the source model reads.
        memory: how a student on a frozen transformer then gets a memory of key frames.
        presets: the names of those that were applied.
        recipe: the name of the recipe that trains the student.
        network: the student's entry of `networks` in params.yaml.
        pretraining: how a student with a detail branch first learns the source; None for the others.
        budget: the kind of machine that the sizes and numbers are meant for.
        flip: as in `Pair`.
        reasons: sentences on how the frames and the source's labels have chosen the size.
        distilled: the entry of `continued` that distills the student into a small network, if that is asked for.
        fine_tuning: as in `Recipe`. Without it, the teacher and the student read the labeled frames from the start.
    """

    label_space: LabelSpace
    size: tuple[int, int]
    footage: FootageConfig
    optical_flow: OpticalFlowConfig
    source: StreetConfig | OwnFolderConfig | None
    teacher: TeacherOptions
    method: MethodConfig
    training: TrainingConfig
    past: int = 0
    memory: TrainMemoryConfig | None = None
    presets: tuple[str, ...] = ()
    recipe: str = RECIPE
    network: Mapping[str, Any] = field(default_factory=dict)
    pretraining: Pretraining | None = None
    budget: str = BUDGETS[0]
    flip: bool | None = None
    reasons: Sequence[str] = ()
    distilled: Continued | None = None
    fine_tuning: float = 0.0

    @classmethod
    def of_recipe(cls, videos: Sequence[str]) -> Self:
        """Read the settings of the experiment's recipe, and apply them to these videos."""
        params = check_params(experiment_text(EXPERIMENT), {"footage": {"videos": list(videos)}})
        pair, method = params.pairs[PAIR], params.recipes[RECIPE].method
        footage, source = params.data_sets[pair.target], params.data_sets[pair.source]
        assert isinstance(footage, FootageConfig)
        assert isinstance(source, StreetConfig)
        assert isinstance(method, STCLConfig)
        flow, teacher = params.optical_flow[pair.target], params.teachers[str(method.teacher.name)]
        return cls(pair.space, pair.size, footage, flow, source, teacher, method, params.training_of(RECIPE))

    @property
    def steps(self) -> int:
        """The number of the student's training steps."""
        return self.method.steps if isinstance(self.method, FrozenHeadConfig) else self.training.steps

    def with_steps(self, steps: int) -> Self:
        """Set the number of training steps, and that of the pretraining if there is one."""
        if isinstance(self.method, FrozenHeadConfig):
            frames = max(self.method.frames, self.teacher.frames * max(1, len({*self.footage.batches})))
            return replace(self, method=updated(self.method, steps=steps, frames=frames))
        first = self.pretraining and updated(self.pretraining, training=updated(self.pretraining.training, steps=steps))
        return replace(self, training=updated(self.training, steps=steps), pretraining=first)

    def with_frames(self, labeled: int, is_video: bool) -> Self:
        """Count the `labeled` frames for those who read them from the start, and keep the memory only for video."""
        teacher = updated(self.teacher, train_labels=labeled) if labeled and not self.fine_tuning else self.teacher
        small = updated(self.distilled, train_labels=labeled) if labeled and self.distilled else self.distilled
        return replace(self, teacher=teacher, distilled=small, memory=self.memory if is_video else None)

    def check_teachable(self, has_model: bool = True) -> None:
        """Say which classes only clicks can teach; raise a UserError if the teacher has nothing to start from."""
        if self.source is not None or self.footage.train_labels is not None:
            return
        if not isinstance(self.teacher, FoundationOptions):
            return
        space = self.label_space
        read = class_phrases(space) if self.teacher.names else [()] * len(space.classes)
        lacking = [
            name
            for name, *ways in zip(space.classes, read, street_classes(space), strict=True)
            if not any(ways) and name not in space.added
        ]
        if lacking and not has_model and self.teacher.names:
            print(
                f"only clicks can teach {', '.join(lacking)}, whose names say nothing about their looks: "
                "`crossfade review --teach` opens the result for that"
            )
        elif len(lacking) == len(space.classes) or (lacking and not has_model):
            raise UserError(
                f"nothing can teach the classes {', '.join(lacking[:5])}: give labeled images by --source or --labels, "
                "or give the classes names that say what they look like by --classes"
            )


def updated(config: Config, **values: Any) -> Config:
    """Copy a configuration with some values replaced, and validate the copy."""
    return type(config).model_validate({key: getattr(config, key) for key in config.model_fields_set} | values)
