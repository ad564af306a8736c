"""The interface of a training method, which turns batches of clips into named, weighted loss terms.

The trainer (`crossfade.training.trainer`) and a method share the work as follows:

1. The network has its initial weights before the method is built, so that the method can copy it as an EMA teacher or a
   frozen source model. The trainer moves the method to the training's device (`to`).
2. At step 0 of a fresh run the trainer calls `prepare`; a resumed run calls `load_state_dict` instead.
3. If `trains`: at every step the trainer seeds torch's global generator by the seed and the number of the forward pass,
   calls `step` (under autocast if configured), runs backward and the optimizer on the network's parameters, then calls
   `after_step`. A method draws all its random numbers from torch's global generator, on the device of the clips where
   it can, and `step` sets the train and eval modes itself.
4. A method whose `finished` becomes true ends the run early. After the last step the trainer calls `finish`, then saves
   `deployed()`.

A method with a `schedule` caches features in `prepare`, and its steps draw from these and get no clips. Such a training
takes seconds and has no checkpoints: an interrupted one starts again.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar, NamedTuple, Self

import numpy as np
import torch
from pydantic import BaseModel, model_validator
from torch import Tensor, nn

from crossfade.core.validation import Section
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Clips
from crossfade.data.transforms.geometric import Placement
from crossfade.methods.components.forward import needs_of
from crossfade.models.losses.cross_entropy import balanced_weights
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.config import OfflineConfig, TeacherSource


class MethodConfig(Section):
    """Base class of a method's options. Unknown keys are errors, and instances are immutable.

    A section that is given only in part (`teacher: {decay: 0.97}`) keeps the method's own defaults for its other keys.
    A plain string in place of a section sets its `kind`.

    Attributes:
        name: The method's key in METHODS; each method narrows its type to that one literal.
    """

    name: str

    @property
    def other_teacher(self) -> TeacherSource | None:
        """The teacher's options if it is a separate model, not a copy of the student; otherwise None."""
        return None

    @property
    def offline(self) -> OfflineConfig | None:
        """The options for pseudo-labeling the target before training; None if labels are made at every step."""
        return None

    @property
    def has_pseudo_labels(self) -> bool:
        """Whether the target's pseudo-labels are written to disk before training starts."""
        return self.offline is not None or (self.other_teacher is not None and self.other_teacher.name is not None)

    @property
    def is_source_only(self) -> bool:
        """Whether the method learns the source's labels and never sees the target, as a control does."""
        return False

    def check_training(self, batch: int, keep_aspect: bool) -> None:
        """Raise a UserError if the method cannot take steps with these settings of a training."""

    @model_validator(mode="before")
    @classmethod
    def _complete_sections(cls, values: Any) -> Any:
        if not isinstance(values, Mapping):
            return values
        complete = dict(values)
        for key, value in values.items():
            default = cls.model_fields[key].default if key in cls.model_fields else None
            if isinstance(value, str) and "kind" in getattr(type(default), "model_fields", ()):
                value = {"kind": value}
            if isinstance(value, Mapping) and isinstance(default, BaseModel):
                complete[key] = default.model_dump(exclude_unset=True) | dict(value)
        return complete


@dataclass(frozen=True)
class PseudoLabelRecord:
    """The pseudo-labels of one step, exposed for diagnostics only; training never reads them back.

    Attributes:
        names: Names of the clips, "split/video/index of the newest frame".
        labels: (B, H, W) int64 pseudo-labels of the newest frames, 255 = none.
        confidence: (B, H, W) confidence of the pseudo-labels.
        placement: How the clips were flipped and zoomed before they were labeled.
        own: (B, H, W) int64 prediction for the current frame alone, if the labels combine two frames' predictions.
        warped: (B, H, W) int64 prediction for the previous frame, warped to the newest one; 255 where the optical flow
            is not valid.
    """

    names: tuple[str, ...]
    labels: Tensor
    confidence: Tensor
    placement: Placement
    own: Tensor | None = None
    warped: Tensor | None = None


@dataclass
class StepOutput:
    """The result of one step.

    Attributes:
        terms: The weighted scalar loss terms by name, with gradients; the loss is their sum.
        scalars: Further metrics to log, without gradients.
        figures: (H, W, 3) uint8 pictures by name; only if the step was called with `draw`.
        pseudo_label_record: The target's pseudo-labels, if the method makes any.
    """

    terms: dict[str, Tensor]
    scalars: dict[str, float | Tensor] = field(default_factory=dict)
    figures: dict[str, np.ndarray] = field(default_factory=dict)
    pseudo_label_record: PseudoLabelRecord | None = None


class Schedule(NamedTuple):
    """A training on cached features, by AdamW at a rate that rises for `warmup` steps and falls linearly from `lr`."""

    steps: int
    lr: float
    warmup: int = 0


class Method(ABC):
    """A training objective. The module's docstring gives the order in which the trainer calls its methods."""

    config_class: ClassVar[type[MethodConfig]]
    """The pydantic model of the method's options."""

    trains: ClassVar[bool] = True
    """False: it takes no steps on clips. It has a `schedule` of its own, or else `prepare` does all the work."""

    trains_key_frames: ClassVar[bool] = False
    """Whether the method can train a network that runs a light network on the frames between key frames."""

    single_frames: ClassVar[bool] = False
    """Whether the method can train only networks that take a single frame as input."""

    one_graph: ClassVar[bool] = False
    """Whether `compile` makes one graph of all tensor operations of a step; long trainings on CUDA then call it."""

    config: MethodConfig

    def __init__(self, config: MethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        self.config = config
        self.network = network
        self.class_names = tuple(class_names)
        self.num_classes = len(self.class_names)
        self.class_weights: Tensor | None = None
        self.cache: Path | None = None

    def set_class_pixels(self, class_pixels: Sequence[int]) -> None:
        """Set the class frequencies before the first step; `class_balance` uses them to upweight rare classes.

        `class_pixels` (K,) counts the labeled pixels of each class in the data that the method is supervised with.
        """
        balance = float(getattr(self.config, "class_balance", 0.0))
        if balance > 0:
            self.class_weights = balanced_weights(class_pixels, balance)

    def set_teacher(self, network: VideoNetwork) -> None:
        """Set the separate teacher network that the options name, in eval mode, before the first step."""
        raise ValueError(f"the method '{self.config.name}' has no teacher")

    def share_features(self, folder: Path) -> None:
        """Name a teacher's cache of a frozen encoder's features, before the first step; most methods need none."""
        self.cache = folder

    def true_weight(self, labels: Tensor) -> Tensor | None:
        """Return the class-balancing weight of each pixel in ground-truth `labels`; None if all weights are equal.

        Pseudo-labels never get these weights, because false positives of a rare class would reinforce themselves.
        """
        if self.class_weights is None:
            return None
        return self.class_weights.to(labels.device)[labels.clamp(max=self.num_classes - 1)]

    def to(self, device: torch.device | str) -> Self:
        """Move the network, and every other module and tensor among the method's attributes, in place.

        A method is not an `nn.Module`, because its `state_dict` holds only what resuming needs, not all its weights.
        """
        vars(self).update(_move_to_device(vars(self), device))
        return self

    def compile(self, **options: Any) -> None:
        """Compile the steps, or by default only their frame model; the options are those of `torch.compile`."""
        self.network.frame.compile(**options)

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the source clips that a step needs, or return None if the method does not use the source.

        By default, the clips are as long as the network's input.
        """
        return needs_of(self.network, labels=True)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the target clips that a step needs, or return None if the method does not use the target.

        The clips have no labels, except for the oracle, which trains on the target's ground truth.
        """
        return needs_of(self.network, labels=False)

    @property
    def schedule(self) -> Schedule | None:
        """The steps of a method that trains on cached features, in place of those of the recipe's `training`."""
        return None

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:  # noqa: B027
        """Run before step 0 of a fresh training; gets an endless stream of batches for each domain in use."""

    @abstractmethod
    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the loss terms of step `step` (counted from 0) of `total`, given a batch of each domain in use.

        Figures need to be returned only if `draw` is true.
        """

    def sampling_weights(self, source: Clips) -> np.ndarray | None:
        """Return the sampling probability (N,) of each source clip, or None to visit each clip once per epoch.

        The trainer calls this once, before the first step; the draws are a function of the seed and the step.
        """
        return None

    def after_step(self, step: int) -> None:  # noqa: B027
        """Run after the optimizer's update of step `step`, for example to update an EMA teacher."""

    @property
    def finished(self) -> bool:
        """Whether training should stop early."""
        return False

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:  # noqa: B027
        """Run after the last step, with batches as in `prepare`; runs again if a finished training is resumed."""

    def state_dict(self) -> dict[str, Any]:
        """Return the method's state for resuming, as tensors and numbers, excluding the network and the optimizer."""
        return {}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`.

        Raises:
            ValueError: The state belongs to another method.
        """
        if state:
            raise ValueError(f"{type(self).__name__} keeps no state, but was given {sorted(state)}")

    def deployed(self) -> VideoNetwork:
        """Return the network that is saved and evaluated."""
        return self.network

    def kept_step(self, total: int) -> int:
        """Return the step, out of `total`, whose weights are deployed; 0 if nothing is trained."""
        if self.schedule is not None:
            return self.schedule.steps
        return total if self.trains else 0

    @property
    def rule(self) -> str:
        """A phrase for the report that says how the deployed weights are chosen, such as "last step, teacher"."""
        return "last step"


def _move_to_device(value: Any, device: torch.device | str) -> Any:
    """Move all modules and tensors in a value to a device, including those inside lists, tuples and dictionaries."""
    if isinstance(value, nn.Module | Tensor):
        return value.to(device)
    if type(value) in (list, tuple):
        return type(value)(_move_to_device(item, device) for item in value)
    if type(value) is dict:
        return {key: _move_to_device(item, device) for key, item in value.items()}
    return value
