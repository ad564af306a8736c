"""Base classes of the self-training methods: EMA teacher, augmentation, pseudo-labels and the collapse monitor.

A step flips and zooms the clips of both domains, pseudo-labels the newest target frame, and weights those labels by
their confidence. The subclass then computes the student's loss terms in `student_terms`.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from typing import Any, Literal, final

import numpy as np
from pydantic import Field, NonNegativeFloat
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.data.dataset import Clips
from crossfade.data.label_space import IGNORE
from crossfade.data.transforms.geometric import GeometricConfig, geometric, randomly_placed
from crossfade.data.transforms.photometric import PhotometricConfig, photometric, photometric_frames
from crossfade.data.transforms.target_style import TargetStyleConfig, with_target_style
from crossfade.data.visualization import mixed_figure
from crossfade.methods.base import Method, MethodConfig, PseudoLabelRecord, StepOutput
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.methods.components.collapse_monitor import CollapseMonitor, GuardConfig
from crossfade.methods.components.ema_teacher import EMATeacher, TeacherConfig, frozen_copy, missing_teacher, update_ema
from crossfade.methods.components.forward import newest, supervised_terms, with_now_labels
from crossfade.methods.components.mic_parts import FeatureDistance, MICPartsConfig, hide, rare_class_sampling
from crossfade.methods.components.mixing import Layer, Mixed, clip_mask, compose, pick_classes, present_classes, whole
from crossfade.methods.components.pseudo_labels import (
    ClipLabels,
    LabelConfig,
    WeightingConfig,
    confidence_weight,
    pseudo_labels,
)
from crossfade.models.losses.cross_entropy import balanced_weights
from crossfade.models.video_network import VideoNetwork, VideoOutput
from crossfade.teachers.config import OfflineConfig, TeacherSource

MIN_CLASS_FREQUENCY = 1e-3
"""The class frequency below which a separate teacher's labels are not upweighted further; many of them are errors."""


class SelfTrainingMethodConfig(MethodConfig):
    """Options that every self-training method has.

    Attributes:
        teacher: Which model pseudo-labels the target, and which network is deployed.
        batch_norm: BatchNorm statistics of student, teacher and deployed network.
        guards: Guards against a training that makes the network worse; off by default.
        class_balance: Exponent of the inverse class frequency that weights pixels with ground-truth labels; 0: equal
            weights. Without it, rare classes are not learned in a few hundred steps. The student's own pseudo-labels
            never get these weights, because false positives of a rare class would reinforce themselves. A separate
            teacher's labels have their own weights; see TeacherSource.
        aux_weight: Weight of the auxiliary head's cross-entropy, where the network has one.
        source_geometric: Random flip and zoom of the source.
        target_geometric: Random flip and zoom of the target.
        source_photometric: Color augmentation of the supervised source frames.
        target_style: Style transfer from target frames to source frames, including pasted ones; null: off.
    """

    teacher: TeacherConfig = TeacherConfig()
    batch_norm: BatchNormConfig = BatchNormConfig()
    guards: GuardConfig = GuardConfig()
    class_balance: float = Field(default=0.5, ge=0.0, le=1.0)
    aux_weight: NonNegativeFloat = 0.1
    source_geometric: GeometricConfig = GeometricConfig()
    target_geometric: GeometricConfig = GeometricConfig(scale=(1.0, 1.25))
    source_photometric: PhotometricConfig = PhotometricConfig()
    target_style: TargetStyleConfig | None = None

    @property
    def other_teacher(self) -> TeacherSource | None:
        """The teacher's options if it is a separate model; otherwise None."""
        return self.teacher if self.teacher.is_another else None

    @property
    def offline(self) -> OfflineConfig | None:
        """The options for pseudo-labeling the target before training, or None."""
        return self.teacher.offline


@dataclass(frozen=True)
class LabeledBatch:
    """The student's training data at step `step` (counted from 0) of `total`; `draw` asks for figures.

    Attributes:
        labeled: The labeled source clip, flipped and zoomed but without color augmentation; None if the method uses no
            source.
        target: The unlabeled target clip, transformed in the same way.
        pseudo: Pseudo-labels of the target.
        weight: (B, H, W) loss weights of the pseudo-labels of the newest frame.
    """

    labeled: Clip | None
    target: Clip
    pseudo: ClipLabels
    weight: Tensor
    step: int
    total: int
    draw: bool

    @property
    def source(self) -> Clip:
        """The source clip; only for methods that use the source."""
        assert self.labeled is not None
        return self.labeled

    @property
    def labels(self) -> Tensor:
        """(B, H, W) int64 pseudo-labels of the newest frame, 255 = none."""
        return self.pseudo.labels[:, -1]


Terms = dict[str, Tensor]
Figures = dict[str, np.ndarray]


class SelfTrainingMethod(Method, ABC):
    """A method whose student learns from pseudo-labels of the target."""

    config: SelfTrainingMethodConfig

    def __init__(
        self,
        config: SelfTrainingMethodConfig,
        weighting: WeightingConfig,
        network: VideoNetwork,
        class_names: Sequence[str],
    ) -> None:
        """Copy the network as the EMA teacher; `weighting` says how pseudo-labels are weighted."""
        super().__init__(config, network, class_names)
        self.statistics = BatchNormPolicy(config.batch_norm, network)
        self.teacher = EMATeacher(config.teacher, self.statistics, network)
        self.weighting = weighting
        self.label_weights: Tensor | None = None
        self.monitor = None if config.guards.collapse is None else CollapseMonitor(self.class_names)
        self.start = frozen_copy(network) if config.guards.start_share > 0 else None
        self.parts = config if isinstance(config, MICPartsConfig) else MICPartsConfig()
        distance = self.parts.feature_distance
        self.distance = None if distance is None else FeatureDistance(distance, network, class_names)

    def set_teacher(self, network: VideoNetwork) -> None:
        """Use a frozen copy of a separate network as the teacher.

        If a clip is shorter than that network's input, it counts as the start of a video.
        """
        self.teacher.other = frozen_copy(network).to(next(self.network.parameters()).device)

    def set_label_pixels(self, pixels: Sequence[int]) -> None:
        """Set the class frequencies of the offline pseudo-labels, for the teacher's `class_balance`."""
        balance = (self.config.offline or self.config.teacher).class_balance
        if balance > 0:
            self.label_weights = balanced_weights(pixels, balance, MIN_CLASS_FREQUENCY)

    def sampling_weights(self, source: Clips) -> np.ndarray | None:
        """Return the probabilities of rare-class sampling, or None if `rare_classes` is off."""
        return rare_class_sampling(source, self.parts.rare_classes)

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Estimate the BatchNorm statistics that training starts with, and the class shares of the source model."""
        assert target is not None
        self.statistics.start(self.network, target)
        self.teacher.start(self.network)
        if self.monitor is not None:
            self.monitor.start(self.network, self.teacher.network, target)

    @final
    def step(self, step: int, total: int, source: Clip | None, target: Clip | None, draw: bool = False) -> StepOutput:
        """Augment, label the target, and compute the student's terms."""
        assert target is not None
        p = self.config
        read = target
        source, target = source and self.frames_read(step, source), self.frames_read(step, target)
        source = source and geometric(source, p.source_geometric)
        target, placement = randomly_placed(target, p.target_geometric)
        source = source and with_target_style(source, target.now, p.target_style)
        self.statistics.train_mode(self.network)
        pseudo = self._offline_labels(target) if p.teacher.labels_before else self.label(step, total, target)
        target = replace(target, labels=None)
        labels, confidence = pseudo.labels[:, -1], pseudo.confidence[:, -1]
        weight, confident_share = confidence_weight(confidence, self.weighting.threshold, self.weighting.weighting)
        if self.label_weights is not None:
            weight = weight * self.label_weights[labels.clamp(max=self.num_classes - 1)]
        terms, figures = self.student_terms(LabeledBatch(source, target, pseudo, weight, step, total, draw))
        scalars: dict[str, float | Tensor] = {"confident_share": confident_share, "confidence": confidence.mean()}
        if pseudo.disagreement is not None:
            scalars["disagreement_over_optical_flow"] = pseudo.disagreement
        if self.monitor is not None:
            self.monitor.observe(labels)
            scalars["lowest_class_share"] = self.monitor.lowest
        record = PseudoLabelRecord(target.names, labels, confidence, placement, pseudo.own, pseudo.warped)
        return StepOutput(terms | self.uncropped_terms(read), scalars, figures, record)

    def uncropped_terms(self, target: Clip) -> Terms:
        """Return the loss terms that need the target's frames as they were read; by default none."""
        return {}

    def frames_read(self, step: int, clip: Clip) -> Clip:
        """Return the frames of a clip that a step uses; by default all."""
        return clip

    def _offline_labels(self, target: Clip) -> ClipLabels:
        """Return the clip's offline pseudo-labels, with a confidence of 1."""
        labels = newest(target, self.network.past + 1).labels
        if labels is None:
            raise missing_teacher(self.config.teacher)
        return ClipLabels(labels, (labels != IGNORE).float())

    def label(self, step: int, total: int, target: Clip) -> ClipLabels:
        """Pseudo-label the newest frame of a flipped and zoomed clip, by default with the teacher."""
        probabilities = self.teacher.predict(target.frames, target.optical_flow)
        confidence, labels = probabilities.max(1)
        return ClipLabels(labels[:, None], confidence[:, None])

    @abstractmethod
    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Return the loss terms of the student, which is in train mode, and figures if `batch.draw` is set."""

    def source_terms(self, source: Clip) -> tuple[VideoOutput, Clip, Terms]:
        """Color-augment a labeled clip and run the student; returns its output, its input and the loss terms."""
        shown = photometric(source, self.config.source_photometric)
        weights = self.true_weight(source.labels_now)
        output, terms = supervised_terms(self.network, shown, "source", self.config.aux_weight, weights)
        if self.distance is not None:
            terms["feature_distance"] = self.distance.term(output.now, shown.now, source.labels_now)
        return output, shown, terms

    def class_mixed(self, batch: LabeledBatch, classes: int | Literal["half"]) -> Mixed:
        """Paste `classes` source classes, or "half" of those in the frame, onto the target (ClassMix).

        All frames of a clip get the same classes. With 0 classes, the target is returned unmixed.
        """
        base = whole(with_now_labels(batch.target, batch.labels), batch.weight)
        if classes == 0:
            return compose(base, [])
        source = batch.source
        assert source.labels is not None
        picked = pick_classes(present_classes(source.labels[:, -1], self.num_classes), classes)
        mask, weight = clip_mask(source.labels, picked), self.true_weight(source.labels)
        return compose(base, [Layer(source.frames, source.labels, mask, source.optical_flow, weight)])

    def mixed_terms(
        self,
        name: str,
        mixed: Mixed,
        names: tuple[str, ...],
        colors: PhotometricConfig,
        factor: float,
        dice_weight: float = 0.0,
    ) -> tuple[Terms, tuple[Tensor, Tensor]]:
        """Color-augment mixed clips and compute their loss terms; also returns frames and labels for `figures`."""
        frames = photometric_frames(mixed.frames, colors)
        clip, weight = Clip(frames, mixed.labels, mixed.optical_flow, names), mixed.weight[:, -1]
        _, terms = supervised_terms(
            self.network, clip, name, self.config.aux_weight, weight, factor, dice_weight=dice_weight
        )
        return terms, (frames, mixed.labels)

    def masked_terms(self, target: Clip, batch: LabeledBatch) -> Terms:
        """Compute the masked consistency loss on color-augmented target frames; empty if `masked` is off."""
        p, aux_weight = self.parts, self.config.aux_weight
        if p.masked is None:
            return {}
        frames = hide(photometric_frames(target.frames, p.mix_photometric), p.masked)
        clip = with_now_labels(Clip(frames, None, target.optical_flow, target.names), batch.labels)
        return supervised_terms(self.network, clip, "masked", aux_weight, batch.weight, p.masked.weight)[1]

    def figures(self, batch: LabeledBatch, name: str, shown: dict[str, tuple[Tensor, Tensor]]) -> Figures:
        """Draw frames (B, T, 3, H, W) next to their labels (B, T, H, W) in one figure, if `batch.draw` is set."""
        return {name: mixed_figure(shown, self.num_classes)} if batch.draw and shown else {}

    def after_step(self, step: int) -> None:
        """Update the EMA teacher; after a class collapse, restore earlier weights of teacher and student."""
        self.teacher.update(self.network, step)
        if self.monitor is not None:
            self.monitor.after_step(step, self.network, self.teacher.network)

    @property
    def finished(self) -> bool:
        """Whether the collapse monitor has stopped training because a class vanished from the pseudo-labels."""
        return self.monitor is not None and self.monitor.stopped

    def finish(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Set the deployed network's final BatchNorm statistics, and interpolate it with the source model."""
        self.statistics.finish(self.deployed(), target, source)
        if self.start is not None:
            update_ema(self.deployed(), self.start, 1.0 - self.config.guards.start_share, buffers=True)

    def state_dict(self) -> dict[str, Any]:
        """Return the state of the teacher and the collapse monitor."""
        return {
            "teacher": self.teacher.changing_weights(),
            "monitor": None if self.monitor is None else self.monitor.state_dict(),
        }

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        self.teacher.network.load_state_dict(state["teacher"], strict=not self.teacher.is_idle)
        if self.monitor is not None:
            self.monitor.load_state_dict(state["monitor"])

    def deployed(self) -> VideoNetwork:
        """Return the EMA teacher or the student, as `teacher.deploy` says."""
        return self.teacher.deployed(self.network)

    def kept_step(self, total: int) -> int:
        """Return the step whose weights are deployed: the last one, or after a class collapse the last good one."""
        return self.monitor.good_step if self.monitor is not None and self.monitor.stopped else total

    @property
    def rule(self) -> str:
        """A phrase for the report: the last step's teacher or student is deployed, unless a collapse ended the run."""
        step = "last step" if self.monitor is None else self.monitor.rule
        return f"{step}, {self.config.teacher.deploy}"


class PseudoLabelMethodConfig(SelfTrainingMethodConfig):
    """Options of a self-training method whose pseudo-labels may be warped from the previous frame.

    Attributes:
        labels: How pseudo-labels are made and weighted.
    """

    labels: LabelConfig = LabelConfig()


class PseudoLabelMethod(SelfTrainingMethod, ABC):
    """A self-training method whose pseudo-labels may be warped from the previous frame."""

    config: PseudoLabelMethodConfig

    def __init__(self, config: PseudoLabelMethodConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, config.labels, network, class_names)

    def label(self, step: int, total: int, target: Clip) -> ClipLabels:
        """Pseudo-label the newest frame with the teacher or the student."""
        return self.labels_by(self.labeler(step, total), target, 1)

    def labeler(self, step: int, total: int) -> VideoNetwork:
        """Return the network that labels at a step; a separate teacher takes precedence over `labels.labeler`."""
        p = self.config.labels
        if self.config.teacher.is_another and (p.labeler != "frozen_then_self" or step < p.switch * total):
            return self.teacher.labeler
        return self.teacher.network if p.labeler == "ema" else self.network

    def labels_by(self, network: VideoNetwork, target: Clip, frames: int) -> ClipLabels:
        """Pseudo-label the newest `frames` frames with a network in its current mode; see `pseudo_labels`."""
        with self.statistics.following(network) if network is self.teacher.network else nullcontext():
            return pseudo_labels(network, target, self.config.labels, frames)
