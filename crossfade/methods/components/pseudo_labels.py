"""Pseudo-labels: how a network labels clips, how labels are warped by optical flow, and how they are weighted.

The labeler predicts the newest frame (`own`) and the previous frame, whose prediction is warped by optical flow
(`warped`, as in TPS and STCL). They can also be kept only where both agree, as in UDA-VSS and MOM (see the study
UnifiedVideoDA, arXiv 2402.00868).
"""

from dataclasses import dataclass, replace
from typing import Literal

import torch
from pydantic import Field
from torch import Tensor

from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp
from crossfade.methods.components.forward import reading_at, run_frames
from crossfade.models.frame.base import best_classes
from crossfade.models.video_network import VideoNetwork

Weighting = Literal["share", "batch_share", "threshold", "none"]
OverOpticalFlow = Literal["now", "warped", "agreement"]


class WeightingConfig(Section):
    """Options for weighting pseudo-labels by their confidence.

    Attributes:
        threshold: Confidence above which a pixel counts as confident, in [0, 1].
        weighting: "share": all pseudo-labels of a frame are weighted by its share of confident pixels; "batch_share":
            by the batch's share (published for DACS, DAFormer and MIC); "threshold": confident pixels get weight 1 and
            the others 0; "none": all get weight 1.
    """

    threshold: float = Field(default=0.9, ge=0.0, le=1.0)
    weighting: Weighting = "share"


class LabelConfig(WeightingConfig):
    """Options for making and weighting the target's pseudo-labels.

    Attributes:
        labeler: The network that makes them. "ema": the EMA teacher; "self": the student in train mode. `stcl` also has
            "frozen": the source model; and "frozen_then_self": the source model until `switch`, then the student
            (published).
        switch: Share of the steps after which the student labels (published: 8,000 of 40,000).
        over_optical_flow: Which prediction is the label. "now": that for the current frame; "warped": that for the
            previous one, moved along the optical flow (published); "agreement": "now", ignored where the two differ.
            The last two need one more forward pass of the labeler.
        fill: What "warped" does where the optical flow is invalid. "own": use the current frame's prediction (one more
            forward pass); "ignore": ignore the pixel; "none": treat all optical flow as valid (published).
        mirror: Probability that the labeler's input is flipped horizontally (published: 0.5).
        mirror_warp: "correct": flipping negates the horizontal optical flow, and the prediction is flipped back before
            it is warped. "legacy": the optical flow is flipped without the sign change, and the flipped prediction is
            warped by unflipped optical flow (published).
        conf_previous: How confidence is measured in earlier frames: by the "softmax", or by the largest "raw_logit"
            (published).
    """

    labeler: Literal["ema", "frozen", "frozen_then_self", "self"] = "ema"
    switch: float = Field(default=0.2, ge=0.0, le=1.0)
    over_optical_flow: OverOpticalFlow = "now"
    fill: Literal["own", "ignore", "none"] = "own"
    mirror: float = Field(default=0.5, ge=0.0, le=1.0)
    mirror_warp: Literal["correct", "legacy"] = "correct"
    conf_previous: Literal["softmax", "raw_logit"] = "softmax"

    @property
    def needs_own(self) -> bool:
        """Whether pseudo-labeling needs a prediction for the newest frame, and not only the warped previous one."""
        return self.over_optical_flow != "warped" or self.fill == "own"

    def without_frozen(self, method: str) -> "LabelConfig":
        """Return these options, after checking that `labeler` names no frozen model, which `method` does not keep."""
        if self.labeler not in ("self", "ema"):
            raise ValueError(f"{method} has no labeler '{self.labeler}': choose self or ema")
        return self

    def past(self, network_past: int) -> int:
        """Return the number of earlier frames that the labeler needs."""
        return network_past + (0 if self.over_optical_flow == "now" else 1)


@dataclass(frozen=True)
class ClipLabels:
    """Pseudo-labels of the newest T frames of a batch of clips.

    Attributes:
        labels: (B, T, H, W) int64, newest last; 255 = ignore.
        confidence: (B, T, H, W) confidence of the labels.
        disagreement: Among the pixels with valid optical flow, the share where `own` and `warped` differ; None unless
            both exist.
        own: (B, H, W) int64 prediction for the newest frame alone, if the labels combine two frames' predictions.
        warped: (B, H, W) int64 prediction for the previous frame, warped to the newest; 255 where the optical flow is
            not valid.
    """

    labels: Tensor
    confidence: Tensor
    disagreement: Tensor | None = None
    own: Tensor | None = None
    warped: Tensor | None = None


@torch.no_grad()
def pseudo_labels(network: VideoNetwork, clip: Clip, config: LabelConfig, frames: int) -> ClipLabels:
    """Pseudo-label the newest `frames` frames of a clip, encoding each frame once.

    Only the newest frame's labels can include a warped prediction; earlier frames get their own predictions. Frames
    older than the previous one are labeled only if the network takes them as input, and are otherwise ignored, with
    confidence 0.

    Args:
        network: The labeler, in the mode it should run in.
        clip: Target frames, reaching back `config.past(network.past)` and `frames` - 1 frames before the newest.
        config: How labels are made.
        frames: How many frames are labeled.
    """
    mirrored = bool(torch.rand(()) < config.mirror)
    legacy = config.mirror_warp == "legacy"
    seen = _flip_clip(clip, legacy) if mirrored else clip
    last = clip.length - 1
    want_now, want_previous = config.needs_own, config.over_optical_flow != "now"
    positions = _positions(network, config, last, frames)
    outputs = dict(zip(positions, run_frames(network, [seen.frames[:, t] for t in positions]), strict=True))
    size = (clip.frames.shape[-2], clip.frames.shape[-1])

    def fused(at: int) -> Tensor:
        """Return the labeler's logits (B, K, H, W) for frame `at` of the clip, still flipped if its input was."""
        reading = reading_at(network, outputs, seen.frames, seen.optical_flow, at)
        return network.enlarged(reading.logits.float(), size)

    own = warped = valid = previous = None
    if want_now:
        own = _flip_if(fused(last), mirrored).softmax(1)
    if want_previous or frames > 1:
        logits = fused(last - 1)
        previous = _flip_if(logits, mirrored)
        if want_previous:
            to_warp = logits if legacy and mirrored else previous
            optical_flow = clip.optical_flow[last, last - 1]
            warped, inside = warp(to_warp.softmax(1), optical_flow.flow)
            warped = _flip_if(warped, legacy and mirrored)
            known = torch.ones_like(inside) if config.fill == "none" else optical_flow.valid & inside
            valid = _flip_if(known, legacy and mirrored)
    labels, confidence = combine_over_optical_flow(own, warped, valid, config.over_optical_flow)
    newest = ClipLabels(labels[:, None], confidence[:, None])
    if own is not None and warped is not None and valid is not None:
        here, there = best_classes(own), best_classes(warped).masked_fill(~valid[:, 0], IGNORE)
        disagreement = (valid[:, 0] & (here != there)).sum() / valid.sum().clamp_min(1)
        newest = replace(newest, disagreement=disagreement, own=here, warped=there)
    if frames == 1:
        return newest
    assert previous is not None
    labeled = [(labels, confidence)]
    for at in range(last - 1, last - frames, -1):
        if at not in outputs:
            labeled.append((torch.full_like(labels, IGNORE), torch.zeros_like(confidence)))
            continue
        if at < last - 1:
            previous = _flip_if(fused(at), mirrored)
        scores, label = (previous if config.conf_previous == "raw_logit" else previous.softmax(1)).max(1)
        labeled.append((label, scores))
    every, confidences = (torch.stack(values[::-1], 1) for values in zip(*labeled, strict=True))
    return replace(newest, labels=every, confidence=confidences)


def _positions(network: VideoNetwork, config: LabelConfig, last: int, frames: int) -> list[int]:
    """Return the positions of the frames that the labeler encodes, in ascending order."""
    reads = (*network.offsets, 0)
    want_previous = config.over_optical_flow != "now"
    positions = {last + offset for offset in reads} if config.needs_own else set()
    if want_previous or frames > 1:
        positions |= {last - 1 + offset for offset in (reads if want_previous else (0,))}
    if frames > 2:
        positions |= {last + offset for offset in network.offsets}
    return sorted(position for position in positions if position >= 0)  # a frame without a past is segmented alone


def _flip_if(image: Tensor, mirrored: bool) -> Tensor:
    return image.flip(-1) if mirrored else image


def _flip_clip(clip: Clip, legacy: bool) -> Clip:
    def flip(optical_flow: OpticalFlow) -> OpticalFlow:
        if legacy:
            return OpticalFlow(optical_flow.flow.flip(-1), optical_flow.valid.flip(-1))
        return optical_flow.flipped()

    return Clip(clip.frames.flip(-1), None, {pair: flip(m) for pair, m in clip.optical_flow.items()}, clip.names)


def combine_over_optical_flow(
    own: Tensor | None, warped: Tensor | None, valid: Tensor | None, how: OverOpticalFlow
) -> tuple[Tensor, Tensor]:
    """Combine the predictions for the current and the warped previous frame into pseudo-labels and confidences.

    Args:
        own: (B, K, H, W) probabilities of the frame itself; None only with "warped": pixels without valid optical flow
            are then ignored.
        warped: (B, K, H, W) probabilities of the previous frame, warped to this one; None only with "now".
        valid: (B, 1, H, W) bool, where the optical flow is valid; elsewhere every combination falls back on `own`.
        how: "now": own alone; "warped": the neighbor's; "agreement": own, ignored where the two differ.

    Returns:
        Labels (B, H, W) int64 with 255 = ignore, and confidences (B, H, W) in [0, 1], 0 where ignored.
    """
    if how == "now":
        assert own is not None
        confidence, label = own.max(1)
        return label, confidence
    assert warped is not None
    assert valid is not None
    known = valid[:, 0]
    if own is None:
        confidence, label = warped.max(1)
        return torch.where(known, label, IGNORE), torch.where(known, confidence, 0.0)
    if how == "warped":
        confidence, label = torch.where(valid, warped, own).max(1)
        return label, confidence
    confidence, label = own.max(1)
    ignored = known & (best_classes(warped) != label)
    return label.masked_fill(ignored, IGNORE), confidence.masked_fill(ignored, 0.0)


def confidence_weight(confidence: Tensor, threshold: float, weighting: Weighting) -> tuple[Tensor, Tensor]:
    """Compute the loss weights of pseudo-labels (DACS, Tranheden et al., WACV 2021, equation 4); see WeightingConfig.

    Returns:
        Weights (B, H, W), and the share of confident pixels of the batch, a scalar.
    """
    confident = (confidence > threshold).to(confidence.dtype)
    if weighting == "share":
        weight = confident.mean(dim=(1, 2), keepdim=True).expand_as(confidence)
    elif weighting == "batch_share":
        weight = confident.mean().expand_as(confidence)
    else:
        weight = confident if weighting == "threshold" else torch.ones_like(confidence)
    return weight, confident.mean()
