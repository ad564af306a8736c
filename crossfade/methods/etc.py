"""ETC (Liu et al., ECCV 2020): train for temporal consistency, so that inference can stay per frame.

The paper trains on one labeled domain. Only its cross-entropy needs labels, so the other terms also work on the
unlabeled target. A large teacher would take most of each step's time, so it can also label the target once, before the
training (`offline`).

The paper trains per-frame networks. For a multi-frame network, this method applies the temporal loss and the
distillation to the final logits, after the temporal module, for the newest frame and its neighbors. Per-frame logits
would not train the temporal module, and in TMANet they come from an auxiliary head. Clips are therefore longer by the
number of past frames that the network takes, and each frame is encoded once. Affinities are computed on the features
that enter the final classifier.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Literal, Self, final

import torch
from pydantic import Field, NonNegativeFloat, PositiveInt, model_validator
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.core.validation import Section
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.rest import rest_class
from crossfade.data.transforms.geometric import GeometricConfig, geometric
from crossfade.data.transforms.photometric import PhotometricConfig, photometric
from crossfade.data.transforms.shapes import with_shapes
from crossfade.methods.base import Method, MethodConfig, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy, statistics_needs
from crossfade.methods.components.ema_teacher import frozen_copy, missing_teacher
from crossfade.methods.components.forward import FrameReading, check_features, needs_of, read_at, supervised_terms
from crossfade.models.losses.distillation import (
    class_distillation,
    pair_distillation,
    self_distillation,
    sequence_distillation,
)
from crossfade.models.losses.temporal_consistency import temporal_loss
from crossfade.models.video_network import VideoNetwork, VideoOutput
from crossfade.teachers.config import OfflineConfig, TeacherSource


@final
class ConvLSTM(nn.Module):
    """A single ConvLSTM layer without peephole connections, with `inputs` input and `channels` state channels."""

    def __init__(self, inputs: int = 1, channels: int = 4, size: int = 3) -> None:
        super().__init__()
        self.channels = channels
        self.gates = nn.Conv2d(inputs + channels, 4 * channels, size, padding=size // 2)

    def forward(self, images: Sequence[Tensor]) -> tuple[Tensor, Tensor]:
        """Read images (B, inputs, h, w), oldest first; return hidden state and cell, (B, channels, h, w) each."""
        first = images[0]
        hidden = cell = first.new_zeros(first.shape[0], self.channels, *first.shape[-2:])
        for image in images:
            entrance, forget, candidate, out = self.gates(torch.cat([image, hidden], 1)).chunk(4, 1)
            cell = forget.sigmoid() * cell + entrance.sigmoid() * candidate.tanh()
            hidden = out.sigmoid() * cell.tanh()
        return hidden, cell


class DistillingTeacher(TeacherSource):
    """The teacher that ETC distills from.

    Attributes:
        offline: Null, or how another model labels the target before the training. The student then learns these masks.
    """

    kind: Literal["frozen", "recipe", "model"] = "frozen"
    offline: OfflineConfig | None = Field(default=None, repr=False)


class DistillationConfig(Section):
    """Options of ETC's knowledge distillation, which is off if all its weights are 0 and no teacher is `offline`.

    Attributes:
        teacher: The source model ("frozen"), or a separate model, which gets the frames without color augmentation.
        classes: Weight of the KL divergence of the class probabilities, summed over the frames.
        pair: Weight of the loss on the pixel affinities between the newest frame and its neighbor.
        own: Weight of the loss on the self-affinities of three frames; the two older frames count 0.4 each.
        sequence: Weight of the loss on the states of a frozen, random ConvLSTM that runs over those self-affinities.
        pool: Kernel size of the average pooling of the features for `pair` and `own`.
        compat: Whether `pair` uses the published normalization, which is not exactly a cosine.
    """

    teacher: DistillingTeacher = DistillingTeacher()
    classes: NonNegativeFloat = 0.0
    pair: NonNegativeFloat = 0.0
    own: NonNegativeFloat = 0.0
    sequence: NonNegativeFloat = 0.0
    pool: PositiveInt = 2
    compat: bool = False

    @model_validator(mode="after")
    def _check_offline(self) -> Self:
        if (offline := self.teacher.offline) is None:
            return self
        if self.on or not self.teacher.is_another:
            raise ValueError(
                "an `offline` teacher is another model, of which only the masks are kept: choose the kind recipe or "
                "model, and set classes, pair, own and sequence to 0"
            )
        if offline.class_balance:
            raise ValueError("etc does not weight the teacher's masks: remove `class_balance`, and set `dice_weight`")
        return self

    @property
    def on(self) -> bool:
        """Whether any distillation term has a weight above 0."""
        return self.classes + self.pair + self.own + self.sequence > 0

    @property
    def frames(self) -> int:
        """The number of earlier frames that the distillation needs."""
        return 2 if self.own + self.sequence > 0 else 1


class ETCConfig(MethodConfig):
    """Options of `etc`.

    Attributes:
        clips: The domains on which the temporal loss and the distillation are computed.
        weight: Weight of the temporal loss.
        span: Frames between the newest frame and its neighbor (published: -3 to 2; here the neighbor comes before).
        compat: Whether the temporal loss also counts occluded pixels, as published.
        distillation: Distillation from a teacher.
        batch_norm: BatchNorm statistics (published: "moving").
        class_balance: Exponent of the inverse class frequency that weights labeled pixels.
        aux_weight: Weight of the auxiliary head's cross-entropy.
        geometric: Random flip and zoom of either domain.
        photometric: Color augmentation of either domain, the same for all frames of a clip.
        source_weight: Weight of the loss on the source's labels. With 0 and `clips: target`, no source is read.
        dice_weight: Weight of the Dice loss beside each cross-entropy.
        shapes: The probability that random shapes are painted over the class `background` of a crop of the target. It
            needs an `offline` teacher, and single frames.
        start_share: The weight of the encoder's initial weights in its final ones (WiSE-FT, Wortsman et al., 2022).
    """

    name: Literal["etc"] = "etc"
    clips: Literal["source", "target", "both"] = "both"
    weight: NonNegativeFloat = 0.1
    span: PositiveInt = 1
    compat: bool = False
    distillation: DistillationConfig = DistillationConfig()
    batch_norm: BatchNormConfig = BatchNormConfig(statistics="moving")
    class_balance: float = Field(default=0.5, ge=0.0, le=1.0)
    aux_weight: NonNegativeFloat = 0.4
    geometric: GeometricConfig = GeometricConfig()
    photometric: PhotometricConfig = PhotometricConfig()
    source_weight: NonNegativeFloat = Field(default=1.0, repr=False)
    dice_weight: NonNegativeFloat = Field(default=0.0, repr=False)
    shapes: float = Field(default=0.0, ge=0.0, le=1.0, repr=False)
    start_share: float = Field(default=0.0, ge=0.0, lt=1.0, repr=False)

    @model_validator(mode="after")
    def _check_supervision(self) -> Self:
        if not (self.source_weight or self.distillation.on or self.offline):
            raise ValueError("with source_weight 0, nothing teaches the classes: raise it, or set up `distillation`")
        if self.offline and self.clips == "source":
            raise ValueError("an `offline` teacher labels the target: set `clips` to target or both")
        return self

    @property
    def offline(self) -> OfflineConfig | None:
        """See MethodConfig."""
        return self.distillation.teacher.offline

    @property
    def other_teacher(self) -> TeacherSource | None:
        """The distillation teacher's options if it is a separate model, not a copy of the student; otherwise None."""
        distillation = self.distillation
        return distillation.teacher if (distillation.on or self.offline) and distillation.teacher.is_another else None


@final
class ETC(Method):
    """Adds the temporal loss and the distillation, on the source, the target or both, to the source cross-entropy."""

    config_class = ETCConfig
    config: ETCConfig

    def __init__(self, config: ETCConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, network, class_names)
        self.statistics = BatchNormPolicy(config.batch_norm, network)
        distillation = config.distillation
        own = distillation.on and not distillation.teacher.is_another
        self.teacher = frozen_copy(network) if own else None
        with torch.random.fork_rng(devices=[]):
            torch.manual_seed(0)
            self.memory = ConvLSTM().requires_grad_(False)
        self.steps = distillation.frames if distillation.on else 1
        self._check_features(network)
        self._start = [each.detach().clone() for each in self._encoder] if config.start_share else None
        self._background = rest_class(class_names)
        if config.shapes and (self._background is None or network.past or not self._learns_single_frames):
            raise UserError(
                "shapes needs a class `background`, an `offline` teacher, the weight 0 and a network that reads single "
                "frames: set shapes to 0"
            )

    def set_teacher(self, network: VideoNetwork) -> None:
        """Use a frozen copy of a separate network as the distillation teacher."""
        self._check_features(network)
        self.teacher = frozen_copy(network).to(next(self.network.parameters()).device)

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the labeled source clips, with neighboring frames if the temporal loss is computed on the source."""
        if self.config.clips == "target":
            return needs_of(self.network, labels=True) if self.config.source_weight else None
        return self._with_neighbors(labels=True)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe the unlabeled target clips that the temporal loss needs.

        If that loss is computed only on the source, describe the frames on which BatchNorm statistics are estimated, or
        return None if none are estimated.
        """
        if self.config.clips != "source":
            return self._with_neighbors(labels=False)
        return statistics_needs(self.network) if self.config.batch_norm.estimated else None

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Estimate the BatchNorm statistics that training starts with."""
        self.statistics.start(self.network, target)

    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Compute the losses on labels and on the teacher's masks, and the other terms of each domain in `clips`."""
        p, terms = self.config, dict[str, Tensor]()
        self.statistics.train_mode(self.network)
        if source is not None:
            source = geometric(source, p.geometric)
            shown = photometric(source, p.photometric)
            weights = self.true_weight(source.labels_now)
            output, terms = supervised_terms(
                self.network, shown, "source", p.aux_weight, weights, p.source_weight, dice_weight=p.dice_weight
            )
            if p.clips != "target":
                terms |= self._temporal_terms("source", source, shown, output)
        if target is not None and p.clips != "source":
            if p.shapes and self._background is not None:
                target = with_shapes(target, self._background, p.shapes)
            target = geometric(target, p.geometric)
            shown, known = photometric(target, p.photometric), None
            if p.offline is not None:
                if target.labels is None:
                    raise missing_teacher(p.distillation.teacher)
                known, taught = supervised_terms(self.network, shown, "target", p.aux_weight, dice_weight=p.dice_weight)
                terms |= taught
            terms |= self._temporal_terms("target", target, shown, known)
        return StepOutput(terms)

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Give the network its final encoder and BatchNorm statistics."""
        if self._start is not None:
            for weights, start in zip(self._encoder, self._start, strict=True):
                weights.detach().lerp_(start, self.config.start_share)
        self.statistics.finish(self.network, target, source)

    def state_dict(self) -> dict[str, Any]:
        """Return the teacher's weights, unless the teacher is a separate model."""
        return {} if self.teacher is None or self.config.other_teacher else {"teacher": self.teacher.state_dict()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        if self.teacher is not None and "teacher" in state:
            self.teacher.load_state_dict(state["teacher"])

    def _check_features(self, network: VideoNetwork) -> None:
        """Check that the student or a teacher exposes the features that the distillation compares."""
        d = self.config.distillation
        if d.pair + d.own + d.sequence > 0:
            check_features(network, "distillation")

    @property
    def _encoder(self) -> list[nn.Parameter]:
        return self.network.frame.parameter_groups()["encoder"]

    @property
    def _learns_single_frames(self) -> bool:
        return self.config.offline is not None and not self.config.weight

    def _with_neighbors(self, labels: bool) -> ClipNeeds:
        """Describe clips that cover all neighbors and their inputs, with optical flow to the nearest neighbor."""
        if self._learns_single_frames:
            return needs_of(self.network, labels=labels)
        past = self.network.past + self.steps * self.config.span
        own = ClipNeeds.of(past, labels, optical_flow=self.network.uses_optical_flow)
        pair = (past, past - self.config.span)
        return ClipNeeds(own.offsets, (*own.optical_flow, *({pair} - set(own.optical_flow))), labels)

    def _temporal_terms(self, side: str, clip: Clip, shown: Clip, output: VideoOutput | None) -> dict[str, Tensor]:
        """Compute the temporal loss and the distillation on one domain.

        The network gets the color-augmented `shown`, and occlusion weights are computed on the clean `clip`. `output`
        is the network's output for the newest frame, if that has been computed already.
        """
        if self._learns_single_frames:
            return {}
        p, last = self.config, clip.length - 1
        positions = [last - k * p.span for k in range(self.steps + 1)]
        readings = read_at(self.network, shown.frames, shown.optical_flow, positions, output)
        terms = {}
        if p.weight > 0:
            images = (clip.now, clip.frames[:, positions[1]])
            optical_flow = clip.optical_flow[last, positions[1]]
            loss = temporal_loss(
                readings[0].logits, readings[1].logits, images, optical_flow, p.compat, self.network.align_corners
            )
            terms[f"{side}_temporal"] = p.weight * loss
        if p.distillation.on:
            if self.teacher is None:
                raise missing_teacher(p.distillation.teacher)
            seen = clip if p.distillation.teacher.is_another else shown
            with torch.no_grad():
                wanted = read_at(self.teacher, seen.frames, seen.optical_flow, positions)
            terms |= {f"{side}_{name}": value for name, value in self._distillation_terms(readings, wanted).items()}
        return terms

    def _distillation_terms(self, student: list[FrameReading], teacher: list[FrameReading]) -> dict[str, Tensor]:
        """Compute the enabled distillation terms; both lists start with the newest frame."""
        d = self.config.distillation
        teacher = [o.resized(mine) for o, mine in zip(teacher, student, strict=True)]
        mine, theirs = [o.embedding for o in student], [o.embedding for o in teacher]
        terms = {}
        if d.classes > 0:
            losses = [class_distillation(o.logits, t.logits) for o, t in zip(student[:2], teacher, strict=False)]
            terms["classes"] = d.classes * torch.stack(losses).sum()
        if d.pair > 0:
            terms["pair"] = d.pair * pair_distillation(mine[1::-1], theirs[1::-1], d.pool, d.compat)
        if d.own > 0:
            terms["own"] = d.own * self_distillation(mine, theirs, pool=d.pool)
        if d.sequence > 0:
            terms["sequence"] = d.sequence * sequence_distillation(mine[::-1], theirs[::-1], self.memory)
        return terms
