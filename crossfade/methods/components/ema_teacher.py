"""The teacher: the student's moving average (Mean Teacher, Tarvainen & Valpola, NeurIPS 2017), or another model."""

import copy
from contextlib import nullcontext
from typing import Literal, Self, TypeVar, final

import torch
from pydantic import Field, model_validator
from torch import Tensor, nn
from torch.optim.swa_utils import get_ema_multi_avg_fn

from crossfade.errors import UserError
from crossfade.methods.components.batch_norm_policy import BatchNormPolicy
from crossfade.methods.components.forward import OpticalFlowTable, run
from crossfade.models.batch_norm import copy_statistics
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.config import OfflineConfig as OfflineConfig
from crossfade.teachers.config import TeacherKind
from crossfade.teachers.config import TeacherSource as TeacherSource

NetworkT = TypeVar("NetworkT", bound=nn.Module)


def missing_teacher(source: TeacherSource) -> UserError:
    """The error if a method was not given the other model that its options name."""
    return UserError(
        f"the teacher of kind '{source.kind}' is missing: train with params.yaml, or pass a network with `set_teacher` "
        "and label images as the labels of the target's clips"
    )


class TeacherConfig(TeacherSource):
    """Options of the teacher. Another model than the "ema" stays as it is, and the average is only deployed.

    Attributes:
        kind: See TeacherSource.
        offline: The teacher labels the target before the training, more carefully than a step could; null: it labels
            the frames of every step. For the kinds "frozen", which needs it, "recipe" and "model".
        decay: Decay α of the moving average of the weights, in [0, 1].
        ramp: Decay of min(1 − 1/(i + 1), α) after i updates (published for DAFormer, HRDA and MIC), so that the teacher
            follows the student closely at first.
        flip: Average the teacher's probabilities over the frames and their mirror images.
        deploy: The network that is saved and evaluated.
    """

    kind: TeacherKind = "ema"
    offline: OfflineConfig | None = None
    decay: float = Field(default=0.99, ge=0.0, le=1.0)
    ramp: bool = False
    flip: bool = False
    deploy: Literal["teacher", "student"] = "teacher"

    @model_validator(mode="after")
    def _offline_where_it_stays(self) -> Self:
        if self.offline is None and self.kind == "frozen":
            raise ValueError("the start model teaches by labels that it writes before the training: add `offline: {}`")
        if self.offline is not None and self.kind in ("ema", "labels", "pseudo_labels"):
            raise ValueError(
                f"`offline` is for teachers that stay as they are, not for `kind: {self.kind}`: try `frozen`"
            )
        if self.offline is None and self.optional:
            raise ValueError("an `optional` teacher writes its labels before the training: add `offline: {}`")
        return self

    @property
    def labels_before(self) -> bool:
        """Whether the target has its labels before the first step."""
        return self.kind in ("labels", "pseudo_labels") or self.offline is not None

    def decay_at(self, step: int) -> float:
        """The decay of the update that follows step `step` (from 0)."""
        return ramped_decay(step, self.decay) if self.ramp else self.decay


def frozen_copy(network: NetworkT) -> NetworkT:
    """A copy in eval mode whose parameters take no gradient."""
    return copy.deepcopy(network).eval().requires_grad_(False)


def ramped_decay(step: int, decay: float) -> float:
    """The decay after step `step` (from 0): at first lower, so that early weights soon count for nothing."""
    return min(1.0 - 1.0 / (step + 2), decay)


def update_ema(teacher: nn.Module, student: nn.Module, decay: float, buffers: bool) -> None:
    """θ' ← decay·θ' + (1 − decay)·θ over parameters and, if `buffers`, over floating-point buffers as well.

    Without `buffers`, the teacher keeps its own batch-norm statistics.
    """
    mine: list[Tensor] = list(teacher.parameters())
    theirs: list[Tensor] = list(student.parameters())
    if buffers:
        mine += [b for b in teacher.buffers() if b.is_floating_point()]
        theirs += [b for b in student.buffers() if b.is_floating_point()]
    get_ema_multi_avg_fn(decay)(mine, theirs, None)


@final
class Teacher(nn.Module):
    """An EMA copy of a video network, and the network that labels: the same, or another model, once it is given."""

    def __init__(self, config: TeacherConfig, statistics: BatchNormPolicy, student: VideoNetwork) -> None:
        """Copy the student, which has the weights that training starts from."""
        super().__init__()
        self.config = config
        self.statistics = statistics
        self.network = frozen_copy(student)
        self.other: VideoNetwork | None = None

    @property
    def labeler(self) -> VideoNetwork:
        """The network that labels; if it is another model that was not given, a UserError."""
        if self.other is None and self.config.is_another:
            raise missing_teacher(self.config)
        return self.other or self.network

    def start(self, student: VideoNetwork) -> None:
        """Before the first step: take over the student's batch-norm statistics, if those were estimated."""
        if self.statistics.config.estimated:
            copy_statistics(self.network, student)

    @torch.no_grad()
    def predict(self, frames: Tensor, optical_flow: OpticalFlowTable) -> Tensor:
        """Probabilities (B, K, H, W) of the newest frame; batch-norm statistics follow the frames if estimated."""
        with self.statistics.following(self.network) if self.other is None else nullcontext():
            probabilities = self._probabilities(frames, optical_flow)
            if self.config.flip:
                mirrored = {pair: flow.flipped() for pair, flow in optical_flow.items()}
                probabilities = (probabilities + self._probabilities(frames.flip(-1), mirrored).flip(-1)) / 2
        return probabilities

    def _probabilities(self, frames: Tensor, optical_flow: OpticalFlowTable) -> Tensor:
        output = run(self.labeler, frames, optical_flow)
        return self.labeler.enlarged(output.logits.float(), (frames.shape[-2], frames.shape[-1])).softmax(1)

    def update(self, student: VideoNetwork, step: int) -> None:
        """Move towards the student after step `step`."""
        moving = self.statistics.config.statistics == "moving"
        update_ema(self.network, student, self.config.decay_at(step), buffers=moving)

    def deployed(self, student: VideoNetwork) -> VideoNetwork:
        """The network that is saved and evaluated."""
        return self.network if self.config.deploy == "teacher" else student
