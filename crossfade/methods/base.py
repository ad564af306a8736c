"""The interface of a training method: named, weighted loss terms over clips, and the work around a step.

The trainer (`crossfade.training.trainer`) and a method share the work as follows:

1. The network has the weights that training starts from before the method is built, so that a method may copy it (a
   teacher, a frozen start model). The trainer moves the method to the device of the clips (`to`).
2. At step 0 of a fresh run the trainer calls `prepare`; a resumed run calls `load_state_dict` instead.
3. If `trains`: at every step the trainer seeds torch's global generator by the seed and the number of the forward
   pass, calls `step` (under autocast if configured), runs backward and the optimizer on the network's parameters, then
   calls `after_step`. A method draws all its random numbers from torch's global generator, and `step` sets the train
   and eval modes itself.
4. A method whose `finished` becomes true ends the run early. After the last step the trainer calls `finish`, then
   saves `deployed()`.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Self

import numpy as np
import torch
from pydantic import BaseModel, model_validator
from torch import Tensor, nn

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.dataset import Clips
from crossfade.data.transforms.geometric import Placement
from crossfade.losses.cross_entropy import balanced_weights
from crossfade.methods.components.ema_teacher import OfflineConfig, TeacherSource
from crossfade.models.video_network import VideoNetwork
from crossfade.validation import Section


class MethodConfig(Section):
    """Base of the options of a method: unknown keys are errors, and instances are immutable.

    A section that is given in part (`teacher: {decay: 0.97}`) keeps the method's own defaults for the rest. A mere
    string is its `kind`.

    Attributes:
        name: The method's key in METHODS; each method narrows its type to that one literal.
    """

    name: str

    @property
    def other_teacher(self) -> TeacherSource | None:
        """The teacher, if it is another model than the one that is trained."""
        return None

    @property
    def offline(self) -> OfflineConfig | None:
        """How the teacher labels the target before the training, if it does."""
        return None

    @property
    def has_pseudo_labels(self) -> bool:
        """Whether crossfade writes pseudo-labels of the target before the training."""
        return self.offline is not None or (self.other_teacher is not None and self.other_teacher.name is not None)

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
    """The pseudo labels of a step, for a monitor outside of the method; training does not read them back.

    Attributes:
        names: Names of the clips, "split/video/index of the newest frame".
        labels: (B, H, W) int64 pseudo labels of the newest frames, 255 = none.
        confidence: (B, H, W) confidence of the pseudo labels.
        placement: How the clips were mirrored and zoomed before they were labeled.
        own: (B, H, W) int64 prediction for the frame itself, of a labeler that combines two predictions.
        warped: (B, H, W) int64 prediction for the frame before, warped to the newest one; 255 where the optical flow is
            not valid.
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
        terms: Weighted scalars with gradient, by name; the loss is their sum.
        scalars: Further numbers to log, without gradient.
        figures: (H, W, 3) uint8 pictures by name; only if the step was called with `draw`.
        pseudo_label_record: The target's pseudo labels, of a method that makes some.
    """

    terms: dict[str, Tensor]
    scalars: dict[str, float | Tensor] = field(default_factory=dict)
    figures: dict[str, np.ndarray] = field(default_factory=dict)
    pseudo_label_record: PseudoLabelRecord | None = None


class Method(ABC):
    """A training objective; see the module for the order of the calls."""

    config_class: ClassVar[type[MethodConfig]]
    """The pydantic model of the method's options."""

    trains: ClassVar[bool] = True
    """False: there is nothing to optimize; `prepare` does all the work, and `step` is never called."""

    trains_key_frames: ClassVar[bool] = False
    """Whether the method can train a network that runs a light network on the frames between key frames."""

    single_frames: ClassVar[bool] = False
    """Whether the method trains only networks that read one frame at a time."""

    config: MethodConfig

    def __init__(self, config: MethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        self.config = config
        self.network = network
        self.class_names = tuple(class_names)
        self.num_classes = len(self.class_names)
        self.class_weights: Tensor | None = None
        self.class_pixels: tuple[int, ...] = ()

    def set_class_pixels(self, class_pixels: Sequence[int]) -> None:
        """Set how frequent the classes are, before the first step; `class_balance` lets rare ones weigh more.

        `class_pixels` (K,) counts the labeled pixels of each class in the data that the method is supervised with.
        """
        self.class_pixels = tuple(class_pixels)
        balance = float(getattr(self.config, "class_balance", 0.0))
        if balance > 0:
            self.class_weights = balanced_weights(class_pixels, balance)

    def set_teacher(self, network: VideoNetwork) -> None:
        """Give the method the other model that its options name as teacher, in eval mode, before the first step."""
        raise ValueError(f"the method '{self.config.name}' has no teacher")

    def true_weight(self, labels: Tensor) -> Tensor | None:
        """Loss weights of pixels with true labels, in the shape of `labels`; None: all pixels weigh the same.

        Pseudo labels never get these weights: a pixel that is wrongly labeled as a rare class would confirm itself.
        """
        if self.class_weights is None:
            return None
        return self.class_weights.to(labels.device)[labels.clamp(max=self.num_classes - 1)]

    def rare_classes(self, below: float) -> Tensor:
        """(K,) bool: the classes whose share of the labeled pixels is below `below`; none before that is known."""
        pixels = torch.tensor(self.class_pixels or (1,) * self.num_classes)
        return pixels < (below if self.class_pixels else 0.0) * pixels.sum()

    def to(self, device: torch.device | str) -> Self:
        """Move the network, and every other module and tensor among the method's attributes, in place.

        A method is no `nn.Module`: its `state_dict` is what a resumed run needs, not all weights that it holds.
        """
        vars(self).update(_moved(vars(self), device))
        return self

    @property
    def source_needs(self) -> ClipNeeds | None:
        """What is read of the labeled source, by default as many frames as the network reads; None: nothing."""
        return ClipNeeds.of(self.network.past, labels=True, optical_flow=self.network.uses_optical_flow)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """The same of the target, without labels; only the oracle reads those."""
        return ClipNeeds.of(self.network.past, labels=False, optical_flow=self.network.uses_optical_flow)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:  # noqa: B027
        """Work before step 0 of a fresh run, with endless batches of each domain that the method reads."""

    @abstractmethod
    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the loss terms of step `step` (from 0) of `total`, on a batch of each domain that the method reads.

        Figures are wanted only with `draw`.
        """

    def sampling_weights(self, source: Clips) -> np.ndarray | None:
        """The probability (N,) with which each source clip is drawn, or None if an epoch shows each clip once.

        The trainer calls this once, before the first step; the draws are a function of the seed and the step.
        """
        return None

    def after_step(self, step: int) -> None:  # noqa: B027
        """Work after the optimizer's update of step `step`, such as the update of a teacher."""

    @property
    def finished(self) -> bool:
        """Whether the run should end now although steps are left."""
        return False

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:  # noqa: B027
        """Work after the last step, with batches as in `prepare`; repeated if a run is resumed at its end."""

    def state_dict(self) -> dict[str, Any]:
        """What a resumed run needs besides the network and the optimizer: tensors and plain numbers."""
        return {}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`.

        Raises:
            ValueError: The state belongs to another method.
        """
        if state:
            raise ValueError(f"{type(self).__name__} keeps no state, but was given {sorted(state)}")

    def deployed(self) -> VideoNetwork:
        """The network that is saved and evaluated."""
        return self.network

    def kept_step(self, total: int) -> int:
        """The step out of `total` after which the deployed weights were taken; 0 if nothing is trained."""
        return total if self.trains else 0

    @property
    def rule(self) -> str:
        """How the deployed weights are chosen, for the report."""
        return "last step"


def _moved(value: Any, device: torch.device | str) -> Any:
    """A value with its modules and tensors on a device; those in lists, tuples and dictionaries too."""
    if isinstance(value, nn.Module | Tensor):
        return value.to(device)
    if type(value) in (list, tuple):
        return type(value)(_moved(item, device) for item in value)
    if type(value) is dict:
        return {key: _moved(item, device) for key, item in value.items()}
    return value
