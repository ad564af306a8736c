"""STCL, also called DA-STC (arXiv 2311.13254 v1): mixed source and target video, and alignment of the categories.

Two fused domains lie between source and target: S~, source clips with patches of other clips of both domains, and T~,
target clips with the same patches. In each step a labeler (by default an EMA teacher) makes pseudo labels of the
target, and the student learns from the source, from S~ and from T~. Its predictions are also aligned by category: those
for the source with those for the target, over two temporal spans. The first span reads the target's own pixels in T~,
the second a pair of clean target frames.

Each of these inputs has a forward pass of its own, so that batch norm normalizes it by its own statistics. The
published code has one more, of the augmented target without patches, for its self-training term and the first span;
`self_training` above 0 adds it here.

Other differences from the published code: optical flow is resized in x by the ratio of widths (published: of heights);
a clip has one table of colors (published: each frame); a pseudo label weighs the share of confident pixels (published:
1); and windows come from the zoom (published: random ones of 512x1024).
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Literal, Self, final

import torch
from pydantic import Field, NonNegativeFloat, PositiveInt, model_validator
from torch import Tensor

from crossfade.data.clip import IGNORE, Clip, ClipNeeds
from crossfade.data.transforms.photometric import as_input, photometric_frames, wrapped
from crossfade.data.transforms.target_style import transfer_color
from crossfade.losses.dice import dice_loss
from crossfade.methods.components.category_alignment import AlignmentConfig, CategoryAlignment
from crossfade.methods.components.cross_domain_mixing import (
    BlendConfig,
    LongTailBank,
    MixingConfig,
    Patches,
    Templates,
    blend_edits,
    check_fusion,
    choose_patches,
)
from crossfade.methods.components.ema_teacher import frozen_copy
from crossfade.methods.components.forward import (
    check_features,
    enlarged_cross_entropy,
    fuse,
    newest,
    run,
    supervised_terms,
    with_now_labels,
)
from crossfade.methods.components.mic_parts import MICPartsConfig
from crossfade.methods.components.mixing import Mixed, class_ids
from crossfade.methods.components.pseudo_labels import PseudoLabels
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    PseudoLabelMethod,
    PseudoLabelMethodConfig,
    Terms,
)
from crossfade.models.batch_norm import copy_statistics
from crossfade.models.frame.base import Edits
from crossfade.models.video_network import VideoNetwork, VideoOutput


class STCLConfig(PseudoLabelMethodConfig, MICPartsConfig):
    """Options of `stcl`; see also SelfTrainingMethodConfig, LabelConfig and MICPartsConfig.

    Attributes:
        mixing: The fused domains.
        feature_blend: Fusion of the two domains' features.
        alignment: Alignment of the categories.
        source_weight: Weight of the supervised source term; 0: no forward of the source alone. The alignment then reads
            the source's own pixels in S~.
        source_fused: Weight of the term on S~.
        target_fused: Weight of the term on T~.
        self_training: Weight of the term on the pure, augmented target (published: 1).
        target_weight: λ_T, a further factor of `target_fused` and `self_training`.
        color_transfer_probability: Probability that a source clip takes the histogram of a target frame (published: 1);
            0: off.
        augment: What has strong color changes: "mix": both fused domains; "by_domain": the same, but those of S~ are
            `source_photometric`; "base": the target frames alone, before patches are pasted onto them; "legacy_wrap":
            the same with the published range bug, see `wrapped`.
        clips_every: Every so many steps learn from clips, the others from their newest frames alone, as at the start of
            a video. These have the same terms, and half the forward passes with `temporal: fusion`.
        alternate: S~ and T~ take turns, so that a step has the forward pass of only one of them. With `source_weight:
            0`, the categories are aligned in the steps of S~.
        dice_weight: Weight of the Dice loss beside the cross-entropy of S~, T~ and the pure target, which keeps thin
            and rare things; 0: none.
    """

    name: Literal["stcl"] = "stcl"
    mixing: MixingConfig = MixingConfig()
    feature_blend: BlendConfig = BlendConfig()
    alignment: AlignmentConfig = AlignmentConfig()
    source_weight: NonNegativeFloat = 1.0
    source_fused: NonNegativeFloat = 1.0
    target_fused: NonNegativeFloat = 1.0
    self_training: NonNegativeFloat = 0.0
    target_weight: NonNegativeFloat = 1.0
    color_transfer_probability: float = Field(default=0.5, ge=0.0, le=1.0)
    augment: Literal["mix", "by_domain", "base", "legacy_wrap"] = "mix"
    clips_every: PositiveInt = 1
    alternate: bool = False
    dice_weight: NonNegativeFloat = 0.0

    @model_validator(mode="after")
    def _single_frames_suffice(self) -> Self:
        if self.clips_every > 1 and (self.mixing.templates != "batch" or self.labels.over_optical_flow != "now"):
            raise ValueError(
                "with clips_every above 1, most steps read single frames: set mixing.templates: batch and "
                "labels.over_optical_flow: now, or clips_every: 1"
            )
        return self

    @model_validator(mode="after")
    def _source_is_read(self) -> Self:
        read = self.has_source_fused and self.mixing.templates == "batch" and self.feature_distance is None
        if self.source_weight == 0 and not read:
            raise ValueError(
                "with source_weight: 0, the source is read in S~ alone: set source_fused above 0, leave S->S or T->S "
                "in mixing.directions, set mixing.templates: batch, and leave out feature_distance"
            )
        return self

    @model_validator(mode="after")
    def _blend_has_both(self) -> Self:
        if self.alternate and self.feature_blend.begun(1, 1):
            raise ValueError("features are blended between S~ and T~ of one step: set feature_blend.level: 'off'")
        return self

    @property
    def has_source_fused(self) -> bool:
        """Whether the student learns from S~."""
        return self.mixing.onto("S") and self.source_fused > 0

    @property
    def has_target_fused(self) -> bool:
        """Whether the student learns from T~."""
        return self.mixing.onto("T") and self.target_fused * self.target_weight > 0

    def fused_domains(self, step: int) -> tuple[bool, bool]:
        """Whether the student learns from S~ and from T~ in a step."""
        if self.alternate and self.has_source_fused and self.has_target_fused:
            return step % 2 == 0, step % 2 == 1
        return self.has_source_fused, self.has_target_fused


@final
class STCL(PseudoLabelMethod):
    """Cross-entropy of the source, S~ and T~, and the alignment of the categories."""

    config_class = STCLConfig
    config: STCLConfig

    def __init__(self, config: STCLConfig, network: VideoNetwork, class_names: Sequence[str]) -> None:
        super().__init__(config, network, class_names)
        m = config.mixing
        check_fusion(m, network.temporal)
        if config.feature_blend.begun(1, 1):
            check_features(network, "feature_blend")
        frozen = config.labels.labeler.startswith("frozen") and not config.teacher.is_another
        self.frozen = frozen_copy(network) if frozen else None
        self.aligner = CategoryAlignment(config.alignment, network, self.num_classes)
        listed = class_ids(m.tail_classes, self.class_names, "mixing.tail_classes")
        single = class_ids(tuple(m.tail_class_pixels), self.class_names, "mixing.tail_class_pixels")
        class_pixels = dict(zip(single, m.tail_class_pixels.values(), strict=True))
        self.bank = LongTailBank(self.num_classes, listed, m.tail_min_pixels, class_pixels)
        self.templates: Templates | None = None

    @property
    def source_needs(self) -> ClipNeeds | None:
        """As many frames as are mixed, with labels."""
        return ClipNeeds.of(self.network.past, labels=True)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """The frames that are mixed, read by the labeler, or reached by a temporal span; without labels."""
        wide = 2 in self.aligner.spans
        past = max(self.config.labels.past(self.network.past), 2 if wide else 0)
        needs = ClipNeeds.of(past, labels=False)
        return ClipNeeds(needs.offsets, (*needs.optical_flow, (past, past - 2)), labels=False) if wide else needs

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """As every self-training method; the frozen labeler gets the same batch-norm statistics."""
        super().prepare(source, target)
        if self.frozen is not None:
            copy_statistics(self.frozen, self.teacher.network)

    def frames_read(self, step: int, clip: Clip) -> Clip:
        """The newest frame alone, except in the steps of `clips_every`."""
        return newest(clip, 1) if step % self.config.clips_every else clip

    def labeler(self, step: int, total: int) -> VideoNetwork:
        """The teacher, the frozen start model, or the student."""
        p = self.config.labels
        if self.frozen is not None and (p.labeler == "frozen" or step < p.switch * total):
            return self.frozen
        return super().labeler(step, total)

    def label(self, step: int, total: int, target: Clip) -> PseudoLabels:
        """Pseudo labels of as many frames as are mixed."""
        return self.labels_by(self.labeler(step, total), target, min(self.network.past + 1, target.length))

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """All terms of a step; the fused domains' are absent in the first one with `templates: previous`."""
        p, source = self.config, batch.source
        target = newest(batch.target, self.network.past + 1)
        same_pairs = {pair: target.optical_flow[pair] for pair in source.optical_flow}
        target = replace(target, labels=batch.pseudo.labels, optical_flow=same_pairs)
        self.bank.update(source.now, source.labels_now)
        recolored = transfer_color(source.frames, batch.target.now, p.color_transfer_probability)
        source = replace(source, frames=recolored)
        terms: Terms = {}
        seen: dict[str, tuple[VideoOutput, Clip]] = {}  # what the alignment reads of either side
        pictures: dict[str, tuple[Tensor, Tensor]] = {}

        if p.source_weight > 0:
            output, shown, supervised = self.source_terms(source)
            terms = {name: p.source_weight * term for name, term in supervised.items()}
            seen["source"] = output, shown

        patches, edits = self._patches(Templates(source, target, batch.pseudo.confidence)), None
        on_source, on_target = p.fused_domains(batch.step)
        if patches is not None and on_source:
            weight = self.true_weight(source.labels_now)
            loss, output, mixed = self._learned(patches, "S", source, weight)
            terms["source_fused"], pictures["source_fused"] = p.source_fused * loss, (mixed.frames, mixed.labels)
            seen.setdefault("source", (output, own_pixels(source, mixed)))
            if p.feature_blend.begun(batch.step, batch.total):
                edits = blend_edits(p.feature_blend, output.now.features, patches, batch.pseudo)
        if patches is not None and on_target:
            base = target if p.augment in ("mix", "by_domain") else replace(target, frames=self.strong(target.frames))
            loss, output, mixed = self._learned(patches, "T", base, batch.weight, edits)
            terms["target_fused"] = p.target_fused * p.target_weight * loss
            pictures["target_fused"] = mixed.frames, mixed.labels
            seen["target"] = output, own_pixels(target, mixed)

        factor, aligned = p.self_training * p.target_weight, p.alignment.on and "source" in seen
        if factor > 0 or (aligned and "target" not in seen):
            shown = replace(target, frames=self.strong(target.frames))
            output, alone = supervised_terms(
                self.network, shown, "self_training", p.aux_weight, batch.weight, factor, dice_weight=p.dice_weight
            )
            seen["target"] = output, shown
            terms |= alone if factor > 0 else {}

        view = self.aligner.target(*seen["target"], batch.target, batch.labels) if aligned else None
        terms |= self.masked_terms(target, batch)
        if view is not None:
            terms |= self.aligner.terms(self.aligner.source(*seen["source"]), view)
        return terms, self.figures(batch, "mixed", pictures)

    def _patches(self, now: Templates) -> Patches | None:
        """Patches of other clips than those of this step; None if there are no such clips, or no fused domain."""
        p = self.config
        if p.mixing.templates == "batch":
            others = now.rolled() if p.has_source_fused or p.has_target_fused else None
        else:
            before, self.templates = self.templates, now
            others = None if before is None else before.fitting(len(now.confidence))
        if others is None:
            return None
        drawn = self.bank.draw(len(now.confidence), p.mixing.long_tail)
        return choose_patches(others, p.mixing, self.bank.tail(), drawn).weighted(self.true_weight)

    def _learned(
        self, patches: Patches, domain: Literal["S", "T"], clip: Clip, weight: Tensor | None, edits: Edits | None = None
    ) -> tuple[Tensor, VideoOutput, Mixed]:
        """The student's loss on a fused domain over a clip, its output, and what it saw."""
        mixed, last = patches.over(domain, clip, weight), clip.length - 1
        if self.config.augment == "by_domain" and domain == "S":
            mixed = replace(mixed, frames=photometric_frames(mixed.frames, self.config.source_photometric))
        elif self.config.augment in ("mix", "by_domain"):
            mixed = replace(mixed, frames=self.strong(mixed.frames))
        output = run(self.network, mixed.frames, mixed.optical_flow, edits)
        logits = output.logits
        if self.config.mixing.tail_mask == "sum" and patches.still and -1 in output.past:
            optical_flow = mixed.optical_flow[last, last - 1]
            logits = fuse(self.network, output.now, output.past[-1], optical_flow, patches.still_sum())
        loss = enlarged_cross_entropy(self.network, logits, mixed.labels[:, -1], mixed.weight[:, -1])
        if self.config.dice_weight > 0:
            loss = loss + self.config.dice_weight * dice_loss(logits, mixed.labels[:, -1])
        return loss, output, mixed

    def strong(self, frames: Tensor) -> Tensor:
        """Strong color changes of frames (B, T, 3, H, W) in [0, 1]; with the published range bug, if configured."""
        if self.config.augment == "legacy_wrap":
            return as_input(photometric_frames(wrapped(frames), self.config.mix_photometric))
        return photometric_frames(frames, self.config.mix_photometric)

    def state_dict(self) -> dict[str, Any]:
        """The teacher, the frozen labeler, the bank, the remembered centroids, and the previous step's clips."""
        return {
            **super().state_dict(),
            "frozen": None if self.frozen is None else self.frozen.state_dict(),
            "bank": self.bank.state_dict(),
            "centroids": dict(self.aligner.memory),
            "templates": None if self.templates is None else self.templates.state_dict(),
        }

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        super().load_state_dict(state)
        if self.frozen is not None:
            self.frozen.load_state_dict(state["frozen"])
        self.aligner.memory = dict(state["centroids"])
        kept, device = state["templates"], next(self.network.parameters()).device
        self.bank.load_state_dict(state["bank"], device)
        self.templates = None if kept is None else Templates.from_state(kept, device)


def own_pixels(clip: Clip, mixed: Mixed) -> Clip:
    """A fused domain over a clip, of which only the clip's own pixels have labels."""
    labels = torch.where(mixed.origin[:, -1] == 0, clip.labels_now, IGNORE)
    return with_now_labels(Clip(mixed.frames, None, mixed.optical_flow, clip.names), labels)
