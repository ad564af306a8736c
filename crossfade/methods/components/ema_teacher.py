"""The teacher: an EMA of the student (Mean Teacher, Tarvainen & Valpola, NeurIPS 2017), or a separate model."""

import copy
from contextlib import nullcontext
from typing import Literal, Self, TypeVar, final

import torch
from pydantic import Field, model_validator
from torch import Tensor, nn
from torch.optim.swa_utils import get_ema_multi_avg_fn

from crossfade.core.errors import UserError
from crossfade.methods.components.batch_norm_policy import BatchNormPolicy
from crossfade.methods.components.forward import OpticalFlowTable, run
from crossfade.models.batch_norm import copy_statistics
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.config import USE_TEACHERS, OfflineConfig, TeacherKind, TeacherSource

NetworkT = TypeVar("NetworkT", bound=nn.Module)


def missing_teacher(source: TeacherSource) -> UserError:
    """Return the error for a method that was not given the separate teacher that its options name."""
    return UserError(
        f"the teacher of kind '{source.kind}' is missing: train with params.yaml, or pass a teacher network with "
        "`set_teacher`, or pseudo-labels as the labels of the target's clips"
    )


class TeacherConfig(TeacherSource):
    """Options of the teacher. With any kind but "ema", the student's EMA is kept only for deployment.

    Attributes:
        offline: Null, or how a teacher of the kind "frozen", "recipe" or "model" labels the target inside the training
            stage. Prefer an entry of `teachers`, whose pseudo-labels are cached and shared between recipes.
        decay: Decay α of the moving average of the weights, in [0, 1].
        ramp: Whether the decay is min(1 − 1/(i + 1), α) after i updates, so that the teacher follows the student
            closely at first (published for DAFormer, HRDA and MIC).
        deploy: The network that is saved and evaluated.
    """

    kind: TeacherKind = "ema"
    offline: OfflineConfig | None = None
    decay: float = Field(default=0.99, ge=0.0, le=1.0)
    ramp: bool = False
    deploy: Literal["teacher", "student"] = "teacher"

    @model_validator(mode="after")
    def _check_offline(self) -> Self:
        if self.offline is None and self.kind == "frozen":
            raise ValueError(f"the source model can only pseudo-label the target before training: {USE_TEACHERS}")
        if self.offline is not None and self.kind in ("ema", "labels", "pseudo_labels"):
            raise ValueError(f"`offline` is for frozen teachers, not for `kind: {self.kind}`: remove it")
        return self

    @property
    def labels_before(self) -> bool:
        """Whether the target is pseudo-labeled before the first step."""
        return self.kind in ("labels", "pseudo_labels") or self.offline is not None

    def decay_at(self, step: int) -> float:
        """Return the EMA decay for the update after step `step` (counted from 0)."""
        return ramped_decay(step, self.decay) if self.ramp else self.decay


def frozen_copy(network: NetworkT) -> NetworkT:
    """Return a copy of a network in eval mode, with `requires_grad` off."""
    return copy.deepcopy(network).eval().requires_grad_(False)


def ramped_decay(step: int, decay: float) -> float:
    """Return the EMA decay after step `step`; it starts low, so that the earliest weights fade quickly."""
    return min(1.0 - 1.0 / (step + 2), decay)


def update_ema(teacher: nn.Module, student: nn.Module, decay: float, buffers: bool) -> None:
    """Update θ' ← decay·θ' + (1 − decay)·θ for all parameters and, if `buffers`, all floating-point buffers.

    Without `buffers`, the teacher keeps its own BatchNorm statistics.
    """
    mine: list[Tensor] = list(teacher.parameters())
    theirs: list[Tensor] = list(student.parameters())
    if buffers:
        mine += [b for b in teacher.buffers() if b.is_floating_point()]
        theirs += [b for b in student.buffers() if b.is_floating_point()]
    get_ema_multi_avg_fn(decay)(mine, theirs, None)


@final
class EMATeacher(nn.Module):
    """Holds the student's EMA and, once it is set, the separate model that makes the pseudo-labels instead."""

    def __init__(self, config: TeacherConfig, statistics: BatchNormPolicy, student: VideoNetwork) -> None:
        """Copy the student, which must have its initial weights."""
        super().__init__()
        self.config = config
        self.statistics = statistics
        self.network = frozen_copy(student)
        self.other: VideoNetwork | None = None

    @property
    def labeler(self) -> VideoNetwork:
        """The network that makes pseudo-labels; raises a UserError if a separate teacher is needed but not set."""
        if self.other is None and self.config.is_another:
            raise missing_teacher(self.config)
        return self.other or self.network

    @property
    def is_idle(self) -> bool:
        """Whether the EMA neither labels nor is deployed, so that it keeps the student's initial parameters."""
        return self.config.labels_before and self.config.deploy == "student"

    def changing_weights(self) -> dict[str, Tensor]:
        """Return what a checkpoint needs of the EMA: all of it, or only its statistics if it is idle."""
        return dict(self.network.named_buffers()) if self.is_idle else self.network.state_dict()

    def start(self, student: VideoNetwork) -> None:
        """Copy the student's BatchNorm statistics if they were estimated; called before the first step."""
        if self.statistics.config.estimated:
            copy_statistics(self.network, student)

    @torch.no_grad()
    def predict(self, frames: Tensor, optical_flow: OpticalFlowTable) -> Tensor:
        """Return the newest frame's probabilities (B, K, H, W); estimated BatchNorm statistics track the frames."""
        with self.statistics.following(self.network) if self.other is None else nullcontext():
            output = run(self.labeler, frames, optical_flow)
        return self.labeler.enlarged(output.logits.float(), (frames.shape[-2], frames.shape[-1])).softmax(1)

    def update(self, student: VideoNetwork, step: int) -> None:
        """Update the EMA with the student's weights after step `step`, unless it is idle."""
        if self.is_idle:
            return
        moving = self.statistics.config.statistics == "moving"
        update_ema(self.network, student, self.config.decay_at(step), buffers=moving)

    def deployed(self, student: VideoNetwork) -> VideoNetwork:
        """Return the network that is saved and evaluated."""
        return self.network if self.config.deploy == "teacher" else student
