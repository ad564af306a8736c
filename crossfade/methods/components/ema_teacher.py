"""The teacher: the student's moving average (Mean Teacher, Tarvainen & Valpola, NeurIPS 2017), or another model."""

import copy
from contextlib import nullcontext
from typing import Annotated, Any, Literal, Self, TypeVar, final

import torch
from pydantic import Field, PositiveInt, model_validator
from torch import Tensor, nn

from crossfade.errors import UserError
from crossfade.methods.components.batch_norm_policy import BatchNormPolicy
from crossfade.methods.components.forward import OpticalFlowTable, run
from crossfade.models.batch_norm import copy_statistics
from crossfade.models.video_network import VideoNetwork
from crossfade.validation import Section

NetworkT = TypeVar("NetworkT", bound=nn.Module)


class TeacherSource(Section):
    """Whose predictions a student learns from.

    Attributes:
        kind: "ema": the moving average of the student; "frozen": the model that training starts from; "recipe": the
            model of the recipe that a recipe of `continued` names as `start`; "model": that in `folder`; "labels":
            the label images in `folder`.
        folder: of a model, or the name of a model that comes with crossfade; or of label images. Relative to the
            project.
        optional: where the model in `folder` has to be downloaded and cannot be, a smaller form of it that is at hand
            labels, or else the model that training starts from alone; a warning says so.
        table: name of the table of the ids in the label images; None: the ids are those of the pair's classes.
    """

    kind: Literal["ema", "frozen", "recipe", "model", "labels"]
    folder: str | None = None
    optional: bool = False
    table: str | None = None

    @model_validator(mode="before")
    @classmethod
    def _from_name(cls, raw: Any) -> Any:
        return {"kind": raw} if isinstance(raw, str) else raw

    @model_validator(mode="after")
    def _folder_where_read(self) -> Self:
        if (self.folder is not None) != (self.kind in ("model", "labels")):
            raise ValueError("`folder` belongs to `kind: model` and `kind: labels`, which need it")
        if self.table is not None and self.kind != "labels":
            raise ValueError("`table` belongs to `kind: labels`")
        if self.optional and self.kind != "model":
            raise ValueError("`optional` belongs to `kind: model`")
        return self

    @property
    def is_another(self) -> bool:
        """Whether the teacher is another model than the one that is trained."""
        return self.kind in ("recipe", "model", "labels")


def missing_teacher(source: TeacherSource) -> UserError:
    """The error if a method was not given the other model that its options name."""
    return UserError(
        f"the teacher of kind '{source.kind}' is missing: train with params.yaml, or pass a network with `set_teacher` "
        "and label images as the labels of the target's clips"
    )


class OfflineConfig(Section):
    """How a teacher that stays as it is labels the target once, before the training.

    The probabilities of a frame are averaged over several sizes and their mirror images, and multiplied by a spatial
    prior, as in CBST-SP (Zou et al., ECCV 2018), but one that is estimated on the target itself.

    Attributes:
        scales: Factors of the frame's height and width.
        flip: Read the mirror images too.
        start_weight: Power of the probabilities of the model that training starts from, by which those of another
            teacher are multiplied; 0: the teacher labels alone.
        spatial_prior: Power of the prior: how much more frequent a class is around a pixel's place than elsewhere in
            the target; 0: no prior.
        surfaces_only: The start model and the prior only choose among surfaces (see `islands`). They know the road from
            the sidewalk, but would erase the signs and poles that a better teacher finds.
        edges: Rounds in which the teacher's borders move to the edges of the frame; 0: they stay.
        islands: The largest share of a frame's pixels that a region of one surface (road, building, sky, vegetation and
            the like) may have to take the class of another surface that surrounds it; 0: none does.
        frames: The largest number of frames that are labeled, spread evenly; only these are trained on.
        class_balance: Power of the inverse class frequency by which labeled pixels weigh; 0: all the same. It is for
            another teacher alone, because a rare class that the start model sees wrongly would confirm itself.
    """

    scales: tuple[Annotated[float, Field(ge=0.25, le=4.0)], ...] = Field(default=(0.75, 1.0, 1.5), min_length=1)
    flip: bool = True
    start_weight: float = Field(default=0.0, ge=0.0, le=4.0)
    spatial_prior: float = Field(default=0.5, ge=0.0, le=1.0)
    surfaces_only: bool = False
    edges: int = Field(default=0, ge=0, le=50)
    islands: float = Field(default=0.03, ge=0.0, le=1.0)
    frames: PositiveInt = 200
    class_balance: float = Field(default=0.0, ge=0.0, le=1.0)

    @property
    def for_start_model(self) -> Self:
        """The same, but with the sizes and mirror images that suit the model that training starts from."""
        default = OfflineConfig()
        return self.model_copy(update={"scales": default.scales, "flip": default.flip})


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

    kind: Literal["ema", "frozen", "recipe", "model", "labels"] = "ema"
    offline: OfflineConfig | None = None
    decay: float = Field(default=0.99, ge=0.0, le=1.0)
    ramp: bool = False
    flip: bool = False
    deploy: Literal["teacher", "student"] = "teacher"

    @model_validator(mode="after")
    def _offline_where_it_stays(self) -> Self:
        if self.offline is None and self.kind == "frozen":
            raise ValueError("the start model teaches by labels that it writes before the training: add `offline: {}`")
        if self.offline is not None and self.kind in ("ema", "labels"):
            raise ValueError(
                f"`offline` is for teachers that stay as they are, not for `kind: {self.kind}`: try `frozen`"
            )
        if self.offline is None and self.optional:
            raise ValueError("an `optional` teacher writes its labels before the training: add `offline: {}`")
        return self

    @property
    def labels_before(self) -> bool:
        """Whether the target has its labels before the first step."""
        return self.kind == "labels" or self.offline is not None

    def decay_at(self, step: int) -> float:
        """The decay of the update that follows step `step` (from 0)."""
        return ramped_decay(step, self.decay) if self.ramp else self.decay


def frozen_copy(network: NetworkT) -> NetworkT:
    """A copy in eval mode whose parameters take no gradient."""
    return copy.deepcopy(network).eval().requires_grad_(False)


def ramped_decay(step: int, decay: float) -> float:
    """The decay after step `step` (from 0): at first lower, so that early weights soon count for nothing."""
    return min(1.0 - 1.0 / (step + 2), decay)


@torch.no_grad()
def update_ema(teacher: nn.Module, student: nn.Module, decay: float, buffers: bool) -> None:
    """θ' ← decay·θ' + (1 − decay)·θ over parameters and, if `buffers`, over floating-point buffers as well.

    Without `buffers`, the teacher keeps its own batch-norm statistics.
    """
    mine: list[Tensor] = list(teacher.parameters())
    theirs: list[Tensor] = list(student.parameters())
    if buffers:
        mine += [b for b in teacher.buffers() if b.is_floating_point()]
        theirs += [b for b in student.buffers() if b.is_floating_point()]
    torch._foreach_lerp_([p.data for p in mine], [p.data for p in theirs], 1.0 - decay)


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
