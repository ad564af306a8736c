"""STCL (spatio-temporal consistency learning; DA-STC, arXiv 2311.13254 v1): video mixing and category alignment.

STCL builds two mixed ("fused") domains between source and target. The mixed source domain consists of source clips onto
which patches from other source and target clips are pasted, and the mixed target domain of target clips with the same
patches. At each step, a labeler (by default the EMA teacher) pseudo-labels the target, and the student trains on the
source and on both mixed domains. In addition, the class centroids of the student's source and target predictions are
aligned over two temporal spans. The first span uses the unpasted target pixels of the mixed target domain, and the
second a pair of unaugmented target frames.

Each of these inputs has its own forward pass, so that BatchNorm normalizes it by its own statistics. The published code
has one more pass, on the augmented target without patches, for its self-training term and the first span;
`self_training` above 0 adds it here.

There are further differences from the published code. Horizontal optical flow is rescaled by the ratio of the widths
(published: of the heights). Histogram matching uses one table per clip (published: per frame). Pseudo-labels are
weighted by the share of confident pixels (published: by 1). Crops come from the random zoom (published: random crops of
512x1024).
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Literal, Self, final

import torch
from pydantic import Field, NonNegativeFloat, PositiveInt, model_validator
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.data.label_space import IGNORE
from crossfade.data.transforms.photometric import as_input, photometric_frames, wrapped
from crossfade.data.transforms.target_style import transfer_color
from crossfade.data.transforms.zoomed_crop import Uncropped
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
    read_at,
    run,
    supervised_terms,
    with_now_labels,
)
from crossfade.methods.components.mic_parts import MICPartsConfig
from crossfade.methods.components.mixing import Mixed, class_ids
from crossfade.methods.components.pseudo_labels import ClipLabels
from crossfade.methods.components.self_training_method import (
    Figures,
    LabeledBatch,
    PseudoLabelMethod,
    PseudoLabelMethodConfig,
    Terms,
)
from crossfade.methods.components.whole_frames import WholeFrames
from crossfade.models.batch_norm import copy_statistics
from crossfade.models.frame.base import Edits
from crossfade.models.frozen.patches import batch_loss
from crossfade.models.losses.cross_entropy import cross_entropy
from crossfade.models.losses.dice import dice_loss
from crossfade.models.losses.temporal_consistency import temporal_loss
from crossfade.models.video_network import VideoNetwork, VideoOutput


class STCLConfig(PseudoLabelMethodConfig, MICPartsConfig):
    """Options of `stcl`.

    Attributes:
        mixing: Which patches are pasted onto source clips and onto target clips, which gives the mixed source domain
            and the mixed target domain.
        feature_blend: Blending of the encoder features of the mixed source domain into those of the mixed target
            domain.
        alignment: Alignment of the class centroids of source and target.
        source_weight: Weight of the supervised source loss. 0 skips its forward pass, and the alignment then uses the
            unpasted source pixels of the mixed source domain.
        source_fused: Loss weight of the mixed source domain.
        target_fused: Loss weight of the mixed target domain.
        self_training: Loss weight of the augmented target without patches (published: 1).
        whole_frames: Loss weight of crops and patches from the features of the target's whole frames. It is
            for a `detailed_vit` with a frozen encoder, and needs offline pseudo-labels and the training's
            `keep_aspect`; 0: off.
        target_weight: λ_T, a further factor of `target_fused` and `self_training`.
        color_transfer_probability: Probability that a source clip is histogram-matched to a target frame (published:
            1).
        augment: Where strong color augmentation is applied. "mix": to both mixed domains; "by_domain": the same, but
            the mixed source domain uses `source_photometric`; "base": only to the target frames, before patches are
            pasted; "legacy_wrap": like "base", with the value-range bug of the published code.
        clips_every: Only every n-th step trains on whole clips; the others train on the newest frame alone, as at the
            start of a video. They have the same loss terms, and with `temporal: fusion` half the forward passes.
        alternate: Whether steps alternate between the two mixed domains, which saves one forward pass per step. With
            `source_weight: 0`, the alignment is computed only in the steps of the mixed source domain.
        dice_weight: Weight of a Dice loss that is added to the cross-entropy of both mixed domains and of the unmixed
            target. It helps thin and rare classes; 0: off.
        temporal_weight: Weight of ETC's temporal loss between neighboring frames of the unmixed target (published:
            0.1). It costs one more forward pass, and needs `self_training` above 0 and optical flow; 0: off.
    """

    name: Literal["stcl"] = "stcl"
    mixing: MixingConfig = MixingConfig()
    feature_blend: BlendConfig = BlendConfig()
    alignment: AlignmentConfig = AlignmentConfig()
    source_weight: NonNegativeFloat = 1.0
    source_fused: NonNegativeFloat = 1.0
    target_fused: NonNegativeFloat = 1.0
    self_training: NonNegativeFloat = 0.0
    whole_frames: NonNegativeFloat = 0.0
    target_weight: NonNegativeFloat = 1.0
    color_transfer_probability: float = Field(default=0.5, ge=0.0, le=1.0)
    augment: Literal["mix", "by_domain", "base", "legacy_wrap"] = "mix"
    clips_every: PositiveInt = 1
    alternate: bool = False
    dice_weight: NonNegativeFloat = 0.0
    temporal_weight: NonNegativeFloat = 0.0

    @model_validator(mode="after")
    def _check_temporal_weight(self) -> Self:
        if self.temporal_weight > 0 and (self.self_training * self.target_weight == 0 or self.clips_every > 1):
            raise ValueError(
                "the temporal loss is computed on clips of the unmixed target in every step: set self_training above 0 "
                "and clips_every: 1, or remove temporal_weight"
            )
        return self

    @model_validator(mode="after")
    def _check_clips_every(self) -> Self:
        if self.clips_every > 1 and (self.mixing.templates != "batch" or self.labels.over_optical_flow != "now"):
            raise ValueError(
                "with clips_every above 1, most steps train on single frames: set mixing.templates: batch and "
                "labels.over_optical_flow: now, or clips_every: 1"
            )
        return self

    @model_validator(mode="after")
    def _check_source_is_used(self) -> Self:
        read = self.has_source_fused and self.mixing.templates == "batch" and self.feature_distance is None
        if self.source_weight == 0 and not read:
            raise ValueError(
                "with source_weight: 0, the source is used only in the mixed source domain: set source_fused above "
                "0, leave S->S or T->S in mixing.directions, set mixing.templates: batch, and leave out "
                "feature_distance"
            )
        return self

    @model_validator(mode="after")
    def _check_feature_blend(self) -> Self:
        if self.alternate and self.feature_blend.begun(1, 1):
            raise ValueError(
                "feature blending needs both mixed domains in the same step, and `alternate` trains on "
                "one at a time: set feature_blend.level: 'off'"
            )
        return self

    @property
    def has_source_fused(self) -> bool:
        """Whether the student trains on the mixed source domain (source clips with pasted patches)."""
        return self.mixing.onto("S") and self.source_fused > 0

    @property
    def has_target_fused(self) -> bool:
        """Whether the student trains on the mixed target domain (target clips with pasted patches)."""
        return self.mixing.onto("T") and self.target_fused * self.target_weight > 0

    def check_training(self, batch: int, keep_aspect: bool) -> None:
        """See MethodConfig."""
        if self.whole_frames and not (keep_aspect and self.teacher.labels_before):
            raise UserError("whole_frames needs offline pseudo-labels and keep_aspect: true: set these, or set it to 0")
        if self.mixing.templates == "batch" and batch < 2 and (self.has_source_fused or self.has_target_fused):
            raise UserError(
                "templates: batch needs a batch of at least 2 clips: set templates: previous, or a larger batch"
            )

    def fused_domains(self, step: int) -> tuple[bool, bool]:
        """Return whether a step trains on the mixed source domain, and whether it trains on the mixed target domain."""
        if self.alternate and self.has_source_fused and self.has_target_fused:
            return step % 2 == 0, step % 2 == 1
        return self.has_source_fused, self.has_target_fused


@final
class STCL(PseudoLabelMethod):
    """Combines cross-entropy on the source and on both mixed domains with the alignment of class centroids."""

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
        self.whole_frames = WholeFrames(network) if config.whole_frames > 0 else None
        if self.whole_frames and any(each.requires_grad for each in network.frame.parameter_groups()["encoder"]):
            raise UserError(
                "whole_frames needs a network without trained_blocks: set whole_frames: 0, and self_training: 1 for a "
                "loss on the unmixed target"
            )

    @property
    def source_needs(self) -> ClipNeeds | None:
        """Describe the labeled source clips of a step: as long as the network's input, with optical flow."""
        return replace(ClipNeeds.of(self.network.past, labels=True), may_be_still=True)

    @property
    def target_needs(self) -> ClipNeeds | None:
        """Describe unlabeled target clips that are long enough for mixing, pseudo-labeling and category alignment."""
        wide = 2 in self.aligner.spans
        neighbor = self.network.past + 1 if self.config.temporal_weight > 0 else 0
        past = max(self.config.labels.past(self.network.past), 2 if wide else 0, neighbor)
        needs = ClipNeeds.of(past, labels=False)
        return ClipNeeds(needs.offsets, (*needs.optical_flow, (past, past - 2)), labels=False) if wide else needs

    def prepare(self, source: Iterable[Clip] | None, target: Iterable[Clip] | None) -> None:
        """Prepare like every self-training method, and copy the BatchNorm statistics to the frozen labeler."""
        super().prepare(source, target)
        if self.frozen is not None:
            copy_statistics(self.frozen, self.teacher.network)

    def frames_read(self, step: int, clip: Clip) -> Clip:
        """Return the whole clip at every `clips_every`-th step, and otherwise only its newest frame."""
        return newest(clip, 1) if step % self.config.clips_every else clip

    def labeler(self, step: int, total: int) -> VideoNetwork:
        """Return the network that labels at this step: the teacher, the frozen source model or the student."""
        p = self.config.labels
        if self.frozen is not None and (p.labeler == "frozen" or step < p.switch * total):
            return self.frozen
        return super().labeler(step, total)

    def label(self, step: int, total: int, target: Clip) -> ClipLabels:
        """Pseudo-label all frames that take part in mixing."""
        return self.labels_by(self.labeler(step, total), target, min(self.network.past + 1, target.length))

    def student_terms(self, batch: LabeledBatch) -> tuple[Terms, Figures]:
        """Compute all loss terms. With `templates: previous`, the first step has none for the mixed domains."""
        p, source = self.config, batch.source
        target = newest(batch.target, self.network.past + 1)
        same_pairs = {pair: target.optical_flow[pair] for pair in source.optical_flow}
        target = replace(target, labels=batch.pseudo.labels, optical_flow=same_pairs)
        self.bank.update(source.now, source.labels_now)
        recolored = transfer_color(source.frames, batch.target.now, p.color_transfer_probability)
        source = replace(source, frames=recolored)
        terms: Terms = {}
        seen: dict[str, tuple[VideoOutput, Clip]] = {}  # the alignment's input from each domain
        pictures: dict[str, tuple[Tensor, Tensor]] = {}

        if p.source_weight > 0:
            output, shown, supervised = self.source_terms(source)
            terms = {name: p.source_weight * term for name, term in supervised.items()}
            seen["source"] = output, shown

        patches, edits = self._cut_patches(Templates(source, target, batch.pseudo.confidence)), None
        on_source, on_target = p.fused_domains(batch.step)
        if patches is not None and on_source:
            weight = self.true_weight(source.labels_now)
            loss, output, mixed = self._mixed_domain_loss(patches, "S", source, weight)
            terms["source_fused"], pictures["source_fused"] = p.source_fused * loss, (mixed.frames, mixed.labels)
            seen.setdefault("source", (output, own_pixels(source, mixed)))
            if p.feature_blend.begun(batch.step, batch.total):
                edits = blend_edits(p.feature_blend, output.now.features, patches, batch.pseudo)
        if patches is not None and on_target:
            base = target if p.augment in ("mix", "by_domain") else replace(target, frames=self.strong(target.frames))
            loss, output, mixed = self._mixed_domain_loss(patches, "T", base, batch.weight, edits)
            terms["target_fused"] = p.target_fused * p.target_weight * loss
            pictures["target_fused"] = mixed.frames, mixed.labels
            seen["target"] = output, own_pixels(target, mixed)

        factor, aligned = p.self_training * p.target_weight, p.alignment.on and "source" in seen
        if factor > 0 or (aligned and "target" not in seen):
            output, shown, alone = self._unmixed_target_terms(target, batch, factor)
            seen["target"] = output, shown
            terms |= alone if factor > 0 else {}

        view = self.aligner.target(*seen["target"], batch.target, batch.labels) if aligned else None
        terms |= self.masked_terms(target, batch)
        if view is not None:
            terms |= self.aligner.terms(self.aligner.source(*seen["source"]), view)
        return terms, self.figures(batch, "mixed", pictures)

    def uncropped_terms(self, target: Clip) -> Terms:
        """Compute the loss on crops and patches of the features of whole frames; empty if `whole_frames` is off."""
        if self.whole_frames is None:
            return {}
        p = self.config
        frames = Uncropped.of(target.uncropped, target.now.shape[2:])
        crops, labels, patches = self.whole_frames.sample(frames, self.whole_frames.encoded(target))
        output = self.network.frame.decode(crops | {1: self.strong(crops[1][:, None])[:, 0]})
        _, on_patches, quarters = batch_loss(self.network.frame, patches)
        assert output.aux is not None

        def loss(logits: Tensor, ids: Tensor, dice_weight: float = p.dice_weight) -> Tensor:
            weight = None if self.label_weights is None else self.label_weights[ids.clamp(max=self.num_classes - 1)]
            return cross_entropy(logits, ids, weight) + dice_weight * dice_loss(logits, ids)

        on_crops = loss(output.logits, labels) + p.aux_weight * loss(output.aux, labels, 0.0)
        return {"whole_frames": p.whole_frames * (on_crops + loss(on_patches, quarters))}

    def _unmixed_target_terms(
        self, target: Clip, batch: LabeledBatch, factor: float
    ) -> tuple[VideoOutput, Clip, Terms]:
        """Color-augment the target clip and run the student; returns its output, its input and the loss terms."""
        p = self.config
        longer = newest(batch.target, target.length + (p.temporal_weight > 0))
        frames = self.strong(longer.frames)
        shown = replace(target, frames=frames[:, -target.length :])
        output, terms = supervised_terms(
            self.network, shown, "self_training", p.aux_weight, batch.weight, factor, dice_weight=p.dice_weight
        )
        if p.temporal_weight > 0:
            last = longer.length - 1
            now, before = read_at(self.network, frames, longer.optical_flow, [last, last - 1], output)
            images, optical_flow = (longer.now, longer.frames[:, -2]), longer.optical_flow[last, last - 1]
            loss = temporal_loss(now.logits, before.logits, images, optical_flow, False, self.network.align_corners)
            terms["target_temporal"] = p.temporal_weight * loss
        return output, shown, terms

    def _cut_patches(self, now: Templates) -> Patches | None:
        """Cut patches from other clips; None if there are no such clips yet, or no mixed domain is in use."""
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

    def _mixed_domain_loss(
        self, patches: Patches, domain: Literal["S", "T"], clip: Clip, weight: Tensor | None, edits: Edits | None = None
    ) -> tuple[Tensor, VideoOutput, Mixed]:
        """Paste the patches onto a clip and run the student; returns the loss, the output and the mixed clip."""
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
        """Apply the strong color augmentation to frames (B, T, 3, H, W) in [0, 1]; see the option `augment`."""
        if self.config.augment == "legacy_wrap":
            return as_input(photometric_frames(wrapped(frames), self.config.mix_photometric))
        return photometric_frames(frames, self.config.mix_photometric)

    def state_dict(self) -> dict[str, Any]:
        """Return the teacher, frozen labeler, bank of rare classes, stored centroids and previous step's clips."""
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
    """Return a mixed clip in which pasted pixels are ignored and only the base clip's pixels have labels."""
    labels = torch.where(mixed.origin[:, -1] == 0, clip.labels_now, IGNORE)
    return with_now_labels(Clip(mixed.frames, None, mixed.optical_flow, clip.names), labels)
