"""The settings of `crossfade adapt`: the recipe of the experiment `footage`, fitted to a model, videos and a device."""

import copy
import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self, TypeVar

import torch
from pydantic import BaseModel
from torch import nn

from crossfade.adaptation.start import DEFAULT_MODEL as DEFAULT_MODEL
from crossfade.adaptation.start import Start, is_default_model
from crossfade.config.experiments import experiment_text
from crossfade.config.presets import preset, read_presets
from crossfade.config.schema import check_params
from crossfade.config.students import FROZEN, MEMORY_RECIPE, STUDENTS
from crossfade.data.dataset import fitted_size
from crossfade.data.folders import existing_folder
from crossfade.data.label_space import OWN, LabelSpace
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig, FootageLabels
from crossfade.datasets.street.dataset import StreetConfig
from crossfade.datasets.street.towns import TOWNS, street_classes
from crossfade.errors import UserError, error_context
from crossfade.io.files import expanded
from crossfade.labels.classes.class_list import find_classes
from crossfade.methods.frozen_head import FrozenHeadConfig
from crossfade.methods.memory import TrainMemoryConfig
from crossfade.methods.stcl import STCLConfig
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.pipeline.named_models import model_folder
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.encoded import ENCODERS
from crossfade.teachers.foundation import FoundationOptions
from crossfade.teachers.model import ModelOptions
from crossfade.teachers.phrases import class_phrases
from crossfade.training.config import TrainingConfig

EXPERIMENT, PAIR, RECIPE = "footage", "street_footage", "dinov2_stcl"
NAMES_TEACHER = "dinov2_names"
"""The preset of the teacher wherever the source is not the experiment's."""
NO_SOURCE = "none"
"""What `--source` takes for a training without any source."""

MAX_CROP_PIXELS = 384 * 768
"""Pixels of the crops that a network for larger frames trains on."""
OTHER_OPTIMIZER = {"head_multiplier": 1.0}
"""For other source models than that of the experiment, whose faster head was chosen for it alone."""
NEW_STUDENT = {"guards": {"start_share": 0.0}, "batch_norm": {"statistics": "target", "student": "batch"}}
NEW_OPTIMIZER = {"lr": 1e-3, "frozen_stride": 4}
"""For a new lite0, which has no source model to stay close to."""
TRAINED_HEAD = {"lr": 3e-4, "keep_statistics": True}
"""For a head on a frozen transformer that has been trained on many frames before."""
OWN_MODEL_STEPS = 800
"""Steps, if there is time, for a model of another library, which has more to learn than one of crossfade's."""
LONG_STEPS, LONG_START_SHARE = 1200, 0.25
"""From so many steps on, the rendered towns keep a student from forgetting, and it needs less of the source model's
weights (docs/results.md)."""
TEACHER_PIXELS = 480 * 640, 512 * 1024
"""The smallest and the largest frames of the teacher: its patches are 16 pixels wide, and its time grows with the
square of their number."""
GPU_TEACHER, GPU_HEAD, GPU_TRAINING = (read_presets()["gpu"][part] for part in ("teacher", "head", "training"))
GPU_FROZEN_HEAD, GPU_MEMORY = (read_presets()["gpu"][part] for part in ("frozen_head", "memory"))
"""The budget on a GPU."""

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
    """

    label_space: LabelSpace
    size: tuple[int, int]
    footage: FootageConfig
    optical_flow: OpticalFlowConfig
    source: StreetConfig | OwnFolderConfig | None
    teacher: TeacherOptions
    method: STCLConfig | FrozenHeadConfig
    training: TrainingConfig
    past: int = 0
    memory: TrainMemoryConfig | None = None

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
    def recipe(self) -> str:
        """The name of the recipe that trains the student."""
        return STUDENTS[FROZEN].recipe if isinstance(self.method, FrozenHeadConfig) else RECIPE

    @property
    def steps(self) -> int:
        """The number of the student's training steps."""
        return self.method.steps if isinstance(self.method, FrozenHeadConfig) else self.training.steps

    def on_device(self, device: torch.device) -> Self:
        """Raise the budget on a GPU: a higher resolution for the teacher, more frames and more steps."""
        if device.type != "cuda":
            return self
        assert isinstance(self.source, StreetConfig)
        head = updated(vars(self.teacher)["head"], **GPU_HEAD)
        return replace(
            self,
            footage=updated(self.footage, clips=4 * self.footage.clips),
            source=updated(self.source, splits={"train": {"videos": GPU_TEACHER["source_frames"], "frames": 1}}),
            teacher=updated(self.teacher, head=head, **GPU_TEACHER),
            training=updated(self.training, **GPU_TRAINING),
        )

    def for_start(self, start: Start, device: torch.device) -> Self:
        """Set the classes, and the input size and the training that suit the student.

        Raises:
            UserError: the source model cannot be adapted.
        """
        assert isinstance(self.source, StreetConfig)
        config = replace(self, label_space=start.space, size=start.size or self.size)
        if start.student is None and start.given is not None:
            config = replace(config, size=start.given.size) if start.is_frozen else config.for_model(start.given)
        if start.is_frozen:
            budget = GPU_FROZEN_HEAD if device.type == "cuda" else {}
            method = preset("recipes", STUDENTS[FROZEN].recipe)["method"] | budget
            method |= {} if start.is_new else TRAINED_HEAD
            memory = preset("recipes", MEMORY_RECIPE)["method"] | (GPU_MEMORY if device.type == "cuda" else {})
            config = replace(config, memory=TrainMemoryConfig(**memory))
            # A neighboring frame would cost the encoder as much as a new one, and teach less.
            return replace(config, method=FrozenHeadConfig(**method), teacher=updated(self.teacher, propagate=0))
        if start.is_new:
            training = updated(self.training, optimizer=updated(self.training.optimizer, **NEW_OPTIMIZER))
            return replace(config, method=updated(self.method, **NEW_STUDENT), training=training)
        return config

    def for_model(self, start: Model) -> Self:
        """Set the input size and the learning rates with which STCL trains a source model.

        Raises:
            UserError: the model cannot be adapted.
        """
        frame = start.network.frame
        if any(isinstance(part, FrozenViT) for part in frame.modules()):
            raise UserError(
                "this model has a frozen transformer inside another network, and cannot be adapted: use it as it is, "
                "name it by --teacher, or choose another --student"
            )
        if isinstance(start.network.temporal.schedule, KeyFrames):
            raise UserError(
                "the model segments most frames from key frames, which cannot be adapted: adapt a model without a "
                "temporal module"
            )
        assert isinstance(self.source, StreetConfig)
        assert isinstance(self.method, STCLConfig)
        frames = 2 if start.network.past else 1  # a network with a temporal module reads no single images
        source = updated(self.source, splits={"train": updated(self.source.splits["train"], frames=frames)})
        if is_default_model(start):
            resized = "size" in start.description.get("origins", {})  # by --size, which then holds for the student too
            return replace(self, size=start.size if resized else self.size, source=source, past=start.network.past)
        optimizer = OTHER_OPTIMIZER | {"frozen_stride": frozen_stride(frame)}
        if any(isinstance(layer, nn.LayerNorm) for layer in frame.modules()):
            optimizer["encoder_multiplier"] = 0.1  # usual for transformers
        share = min(0.75, (MAX_CROP_PIXELS / math.prod(start.size)) ** 0.5)
        training = updated(
            self.training,
            steps=max(self.training.steps, OWN_MODEL_STEPS if isinstance(frame, OwnModel) else 0),
            crop=[int(side * share) for side in start.size],
            optimizer=updated(self.training.optimizer, **optimizer),
        )
        checks_flow = getattr(start.network.temporal, "validity", True)  # published score fusion does not
        wanted = math.prod(vars(self.teacher)["size"])
        least, most = ((max(wanted, pixels) / math.prod(start.size)) ** 0.5 for pixels in TEACHER_PIXELS)
        scale = min(4.0, most, max(1.0, least))
        return replace(
            self,
            size=start.size,
            footage=updated(self.footage, height=max(start.size[0], self.footage.height)),
            source=updated(source, size=min(start.size, source.size, key=math.prod)),
            teacher=updated(self.teacher, size=[round(side * scale) for side in start.size]),
            method=updated(self.method, mixing=updated(self.method.mixing, check_origin=checks_flow)),
            training=training,
            past=start.network.past,
        )

    def for_frames(self, shape: tuple[int, int]) -> Self:
        """Fit all sizes to the aspect ratio of frames (H, W)."""
        size, source = fitted_size(shape, self.size), self.source
        if isinstance(source, StreetConfig):
            source = updated(source, size=fitted_size(shape, source.size))
        crop = [min(both) for both in zip(fitted_size(shape, self.training.crop or size), size, strict=True)]
        return replace(self, size=size, source=source, training=updated(self.training, crop=crop))

    def with_data(
        self, source: str | Path | None, labels: Path | None, table: str | None = None, has_model: bool = True
    ) -> Self:
        """Set the source domain (a labeled folder, or "none"), and add `labels` of some target frames.

        If `source` is None, rendered street scenes are the source of a model whose classes they all contain: their
        labels would mark any other class, such as a lane marking, as road. In all other cases, the teacher also reads
        the class names. `table` is the label mapping of `labels` if these are given, and otherwise of `source`. It
        defaults to a class list in the labels' folder, and then to the ids of the classes.
        """
        config = self
        if table is not None and labels is None and source in (None, NO_SOURCE):
            raise UserError("--table says what the ids of your labels mean: name them by --labels or --source")
        table = str(expanded(table).absolute()) if table and Path(table).suffix else table
        if labels is not None:
            folder = expanded(labels).absolute()  # or the file of an export
            train_labels, table = FootageLabels(folder=folder, table=table or str(find_classes(folder) or OWN)), None
            config = replace(config, footage=updated(self.footage, train_labels=train_labels))
        if source is None and has_model and all(street_classes(self.label_space)):
            return config
        config = replace(config, source=None, teacher=self._teacher_with_names(has_model))
        if source is None or source == NO_SOURCE:
            return config if labels is not None else config._without_labels()
        root = existing_folder(Path(source), "--source").absolute()
        table, frames = table or str(find_classes(root) or OWN), 25 * self.teacher.frames
        return replace(config, source=OwnFolderConfig(root=root, table=table, splits={"train": 1.0}, frames=frames))

    def _without_labels(self) -> Self:
        """Let a frozen student learn from the target alone."""
        method = updated(self.method, source_weight=0.0) if isinstance(self.method, FrozenHeadConfig) else self.method
        return replace(self, method=method)

    def _teacher_with_names(self, has_model: bool) -> TeacherOptions:
        """Let the teacher read the names, and render towns itself. Only a street model refines its labels."""
        named, count = preset("teachers", NAMES_TEACHER), vars(self.teacher)["source_frames"]
        if has_model and TOWNS.fits(self.label_space):
            return updated(self.teacher, names=named["names"], towns=count)
        taken = {key: named[key] for key in ("encoder", "names", "regions", "towns", "refine")}
        return updated(self.teacher, **taken, source_frames=max(count, named["source_frames"]))

    def with_teacher(self, teacher: str | TeacherOptions | None, copies: Path) -> Self:
        """Choose the teacher by the short name of an encoder, the name or folder of a model, or its options.

        A model of another library is converted into the folder `copies`.

        Raises:
            UserError: there is no such model.
        """
        if teacher is None:
            return self
        if isinstance(teacher, str) and teacher in ENCODERS:
            teacher = updated(self.teacher, encoder=teacher, optional=False)
        elif isinstance(teacher, str):
            shared = {key: getattr(self.teacher, key) for key in ("frames", "refine", "propagate")}
            with error_context(f"--teacher, if it is none of {', '.join(ENCODERS)}"):
                teacher = ModelOptions(folder=str(model_folder(teacher, copies=copies).absolute()), **shared)
        return replace(self, teacher=teacher)

    def lengthened(self, factor: float) -> Self:
        """Multiply the steps by a factor, and the teacher's frames by its square root; factors below 1 are ignored."""
        factor = max(1.0, factor)
        teacher = updated(self.teacher, frames=round(self.teacher.frames * factor**0.5))
        return replace(self, teacher=teacher).with_steps(round(self.steps * factor))

    def with_steps(self, steps: int) -> Self:
        """Set the number of training steps."""
        if isinstance(self.method, FrozenHeadConfig):
            frames = max(self.method.frames, self.teacher.frames)
            return replace(self, method=updated(self.method, steps=steps, frames=frames))
        return replace(self, training=updated(self.training, steps=steps))

    def for_length(self) -> Self:
        """Lower the source model's share in the final weights if the training is long, and mixes in rendered towns."""
        method = self.method
        if not isinstance(method, STCLConfig) or not isinstance(self.source, StreetConfig) or self.steps < LONG_STEPS:
            return self
        guards = updated(method.guards, start_share=min(method.guards.start_share, LONG_START_SHARE))
        return replace(self, method=updated(method, guards=guards))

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


def frozen_stride(frame: FrameModel) -> int:
    """Find the stride (8 or 4) up to which the encoder's first layers can be frozen; 0 if they cannot."""
    frame = copy.deepcopy(frame)
    for stride in (8, 4):
        frame.requires_grad_(True)
        try:
            frame.freeze(stride)
        except UserError:
            continue
        if any(parameter.requires_grad for parameter in frame.parameter_groups()["encoder"]):
            return stride
    return 0
