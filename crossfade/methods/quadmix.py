"""QuadMix on images (arXiv 2311.13254 v2 and later; TPAMI 2025): two mixed batches that share their patches.

Training begins with ClassMix and an EMA teacher, like `self_training`. After the fraction `switch` of the steps, two
mixed batches replace the ClassMix batch, each with half of its weight: the mixed source domain, built on source frames,
and the mixed target domain, built on target frames. The same patches are pasted onto both, in this order: two classes
of the previous source batch, two classes of the previous target batch where its pseudo-labels are confident, and two
patches of rare classes. This form uses no optical flow, feature blending or category alignment; for QuadMix on video,
use the method `stcl`.

These settings are as published: the number and order of the patches, a confidence above 0.9 for pasted pixels, and
MIC's teacher and weights of pseudo-labels (see `mic`). The published switch is after 6,000 (GTA) or 10,001 (SYNTHIA) of
40,000 steps. Differences from the published code:

- The target patch never shows the classes drawn for the source patch. (The published code means to exclude them, but
  compares class ids with positions in a list.)
- Patches of rare classes come from the source frames seen so far. (Published: from an index of all source frames, with
  values in another range than those of the network's input.)
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Literal, final

from pydantic import Field, NonNegativeFloat, NonNegativeInt, PositiveInt
from torch import Tensor

from crossfade.data.clip import Clip
from crossfade.methods.components.cross_domain_mixing import LongTailBank, MixingConfig, Templates, choose_patches
from crossfade.methods.components.ema_teacher import TeacherConfig
from crossfade.methods.components.mic_parts import MICPartsConfig
from crossfade.methods.components.mixing import Mixed, class_ids, compose, whole
from crossfade.methods.components.pseudo_labels import Weighting, WeightingConfig, confidence_weight
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    SelfTrainingMethod,
    SelfTrainingMethodConfig,
    Terms,
)
from crossfade.models.video_network import VideoNetwork


class QuadMixConfig(SelfTrainingMethodConfig, WeightingConfig, MICPartsConfig):
    """Options of `quadmix`.

    Attributes:
        switch: Fraction of the steps that use plain ClassMix (published: 0.15 for GTA, 0.25 for SYNTHIA).
        classes: The number of source classes that ClassMix pastes, or "half" of those in the frame.
        target_threshold: Confidence above which target pixels are pasted.
        long_tail: How many patches of rare classes are pasted; 0: none.
        tail_classes: Names of the rare classes; empty: those below 2 % of all source pixels seen so far.
        tail_min_pixels: The number of pixels of a rare class that a frame needs to enter the bank for that class.
        source_fused: Loss weight of the mixed source domain; ClassMix has the sum of both weights.
        target_fused: Loss weight of the mixed target domain.
    """

    name: Literal["quadmix"] = "quadmix"
    teacher: TeacherConfig = TeacherConfig(decay=0.999, ramp=True)
    threshold: float = Field(default=0.968, ge=0.0, le=1.0)
    weighting: Weighting = "batch_share"
    class_balance: float = Field(default=0.0, ge=0.0, le=1.0)
    switch: float = Field(default=0.15, ge=0.0, le=1.0)
    classes: PositiveInt | Literal["half"] = "half"
    target_threshold: float = Field(default=0.9, ge=0.0, le=1.0)
    long_tail: NonNegativeInt = 2
    tail_classes: tuple[str, ...] = ()
    tail_min_pixels: PositiveInt = 16
    source_fused: NonNegativeFloat = 0.5
    target_fused: NonNegativeFloat = 0.5

    @property
    def mixing(self) -> MixingConfig:
        """The patch-mixing options that correspond to this configuration, in the form that `choose_patches` takes."""
        return MixingConfig(source_classes=2, tail_always=False, target_threshold=self.target_threshold)


@final
class QuadMix(SelfTrainingMethod):
    """Adds cross-entropy on mixed frames to the source loss.

    The mixed frames come from ClassMix at first, and from the mixed source and target domains after the fraction
    `switch` of the steps.
    """

    config_class = QuadMixConfig
    config: QuadMixConfig

    single_frames = True

    def __init__(self, config: QuadMixConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, config, network, class_names)
        listed = class_ids(config.tail_classes, self.class_names, "tail_classes")
        self.bank = LongTailBank(self.num_classes, listed, config.tail_min_pixels)
        self.templates: Templates | None = None

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Run the student on the source and on one or two mixed batches, and return the loss terms."""
        p, source, target, weight = self.config, batch.source, batch.target, batch.weight
        self.bank.update(source.now, source.labels_now)
        _, _, terms = self.source_terms(source)
        labeled = replace(target, labels=batch.pseudo.labels)
        before = None if self.templates is None else self.templates.fitting(len(source.frames))
        self.templates = Templates(source, labeled, batch.pseudo.confidence)
        factors = {"source_fused": p.source_fused, "target_fused": p.target_fused}
        if batch.step < p.switch * batch.total or before is None:
            batches, factors = {"mixed": self.class_mixed(batch, p.classes)}, {"mixed": p.source_fused + p.target_fused}
        else:
            batches = self.fused(before, source, labeled, weight)
        pictures = {}
        for name, mixed in batches.items():
            if factors[name] == 0:
                continue
            more, pictures[name] = self.mixed_terms(name, mixed, target.names, p.mix_photometric, factors[name])
            terms |= more
        terms |= self.masked_terms(target, batch)
        return terms, self.figures(batch, "mixed", pictures)

    def fused(self, templates: Templates, source: Clip, target: Clip, weight: Tensor) -> dict[str, Mixed]:
        """Build the mixed source and target batches, with patches from `templates`, the previous step's clips.

        `target` carries pseudo-labels, whose loss weights are `weight` (B, H, W).
        """
        p = self.config
        drawn = self.bank.draw(len(source.frames), p.long_tail)
        patches = choose_patches(templates, p.mixing, self.bank.tail(), drawn).weighted(self.true_weight)
        trust = confidence_weight(templates.confidence[:, -1], p.threshold, p.weighting)[0]
        layers = [patches.source, replace(patches.target, weight=trust[:, None]), *patches.still]
        return {
            "source_fused": compose(whole(source, self.true_weight(source.labels_now)), layers),
            "target_fused": compose(whole(target, weight), layers),
        }

    def state_dict(self) -> dict[str, Any]:
        """Return the teacher, the bank of rare classes, and the previous step's clips."""
        kept = None if self.templates is None else self.templates.state_dict()
        return {**super().state_dict(), "bank": self.bank.state_dict(), "templates": kept}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        super().load_state_dict(state)
        kept, device = state["templates"], next(self.network.parameters()).device
        self.bank.load_state_dict(state["bank"], device)
        self.templates = None if kept is None else Templates.from_state(kept, device)
