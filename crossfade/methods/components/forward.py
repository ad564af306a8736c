"""Forward passes of a video network over clips, and the cross-entropy terms of their outputs."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from crossfade.core.errors import error_context
from crossfade.data.clip import Clip, ClipNeeds
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.batch_norm import batch_norms
from crossfade.models.frame.base import Edits, FrameOutput, resized_labels, upsample
from crossfade.models.frame.detailed_vit import reduced, shrink_of
from crossfade.models.losses.cross_entropy import Denominator, cross_entropy
from crossfade.models.losses.dice import dice_loss
from crossfade.models.temporal.base import Reading, Slot
from crossfade.models.video_network import VideoNetwork, VideoOutput

OpticalFlowTable = dict[tuple[int, int], OpticalFlow]
"""Optical flow from the frame at position i to the one at position j of a clip, by (i, j)."""


def needs_of(network: VideoNetwork, labels: bool) -> ClipNeeds:
    """Describe clips as long as the network's input, with optical flow if the network uses it."""
    return ClipNeeds.of(network.past, labels, optical_flow=network.uses_optical_flow)


def check_features(network: VideoNetwork, option: str) -> None:
    """Raise a UserError if `option` needs features and the network, like a user's own model, exposes only logits."""
    with error_context(option):
        _ = network.frame.channels


def newest(clip: Clip, count: int) -> Clip:
    """Return the newest `count` frames of a clip (all, if it is shorter), with their optical flow reindexed."""
    spare = clip.length - count
    if spare <= 0:
        return clip
    return replace(
        clip,
        frames=clip.frames[:, spare:],
        labels=None if clip.labels is None else clip.labels[:, spare:],
        optical_flow=newest_optical_flow(clip.optical_flow, spare),
    )


def for_encoder(network: VideoNetwork, clips: Iterable[Clip]) -> Iterator[Clip]:
    """Reduce clips without optical flow to the size at which a network's encoder reads them."""
    shrink = shrink_of(network.frame)
    for clip in clips:
        frames = reduced(clip.frames.flatten(0, 1), shrink).unflatten(0, clip.frames.shape[:2])
        labels = None if clip.labels is None else resized_labels(clip.labels.flatten(0, 1), frames.shape[-2:])
        yield Clip(frames, None if labels is None else labels.unflatten(0, frames.shape[:2]), {}, clip.names)


def with_now_labels(clip: Clip, labels: Tensor) -> Clip:
    """Return the clip with the newest frame's `labels` (B, H, W) repeated for all frames.

    The losses use only the labels of the newest frame.
    """
    return replace(clip, labels=labels[:, None].expand(-1, clip.length, -1, -1))


def newest_optical_flow(optical_flow: OpticalFlowTable, spare: int) -> OpticalFlowTable:
    """Drop the optical flow of a clip's oldest `spare` frames, and reindex the rest."""
    return {(i - spare, j - spare): m for (i, j), m in optical_flow.items() if min(i, j) >= spare}


def run(
    network: VideoNetwork, frames: Tensor, optical_flow: OpticalFlowTable, edits: Edits | None = None
) -> VideoOutput:
    """Run a video network on clips (B, T, 3, H, W) and return its output for the newest frame.

    Frames that are older than the network needs are dropped. A clip that is too short counts as the start of a video.
    `edits` maps a stride to a function that is applied to the newest frame's encoder features at that stride.
    """
    spare = max(0, frames.shape[1] - 1 - network.past)
    return network.unroll(frames[:, spare:], newest_optical_flow(optical_flow, spare), edits=edits)


@dataclass(frozen=True)
class FrameReading:
    """A network's final output for one frame of a clip, computed as if that frame were the newest.

    Attributes:
        logits: (B, K, h, w) logits after the temporal module.
        embedding: (B, D, h, w) features that enter the final classifier.
    """

    logits: Tensor
    embedding: Tensor

    def resized(self, other: "FrameReading") -> "FrameReading":
        """Resize the logits and the embedding to those of another network's output."""
        pairs = ((self.logits, other.logits), (self.embedding, other.embedding))
        return FrameReading(*(upsample(mine, (x.shape[-2], x.shape[-1])) for mine, x in pairs))


def read_at(
    network: VideoNetwork,
    frames: Tensor,
    optical_flow: OpticalFlowTable,
    positions: Sequence[int],
    known: VideoOutput | None = None,
) -> list[FrameReading]:
    """Compute a network's final outputs for the frames at `positions` in a clip, encoding each frame once.

    Gradients reach the per-frame network through these frames, and through their past frames if the temporal module
    allows it. A frame that lacks enough past frames is segmented alone.

    `known` is the network's output for the last frame, if that is available; `positions` must then start with that
    frame.
    """
    learns, last = network.temporal.learns_through_past, frames.shape[1] - 1
    outputs: dict[int, FrameOutput] = {}
    readings: dict[int, Reading] = {}
    if known is not None:
        outputs[last], readings[last] = known.now, known.reading
        outputs |= {last + offset: output for offset, output in known.past.items() if learns}
    for at in positions:
        if at not in outputs:
            outputs[at] = network.frame(frames[:, at])
    for at in positions:
        if at not in readings:
            for before in (at + offset for offset in network.offsets):
                if before >= 0 and before not in outputs:
                    with torch.set_grad_enabled(torch.is_grad_enabled() and learns):
                        outputs[before] = network.frame(frames[:, before])
            readings[at] = reading_at(network, outputs, frames, optical_flow, at)
    return [
        FrameReading(readings[at].logits, readings[at].maps.get("embedding", outputs[at].embedding)) for at in positions
    ]


def reading_at(
    network: VideoNetwork, outputs: Mapping[int, FrameOutput], frames: Tensor, optical_flow: OpticalFlowTable, at: int
) -> Reading:
    """Apply the temporal module at position `at`, given per-frame `outputs` by position in `frames`.

    If a past output that the module needs is missing, the frame is segmented alone.
    """
    whole = all(at + offset in outputs for offset in network.offsets)
    past = {offset: outputs[at + offset] for offset in network.offsets} if whole else {}
    return network.reading(outputs[at], past, frames[:, : at + 1], optical_flow)


def run_frames(network: VideoNetwork, frames: Sequence[Tensor]) -> list[FrameOutput]:
    """Run the per-frame network on several batches (B, 3, H, W), concatenated if that does not change the outputs.

    If BatchNorm is in train mode, each batch gets its own forward pass, because its output would otherwise depend on
    the other batches.
    """
    if any(layer.training for layer in batch_norms(network.frame)):
        return [network.frame(images) for images in frames]
    output = network.frame(torch.cat(list(frames)))
    count = len(frames)
    features = {stride: maps.chunk(count) for stride, maps in output.features.items()}
    aux = [None] * count if output.aux is None else output.aux.chunk(count)
    parts = zip(output.logits.chunk(count), output.embedding.chunk(count), aux, strict=True)
    return [
        FrameOutput(logits, {s: maps[k] for s, maps in features.items()}, embedding, a)
        for k, (logits, embedding, a) in enumerate(parts)
    ]


def frame_before(network: VideoNetwork, output: VideoOutput, frames: Tensor) -> FrameOutput:
    """Return the per-frame output for the previous frame, from `output` or else computed without gradient."""
    if -1 in output.past:
        return output.past[-1]
    with torch.no_grad():
        return network.frame(frames[:, -2])


def fuse(
    network: VideoNetwork,
    now: FrameOutput,
    past: FrameOutput | None,
    optical_flow: OpticalFlow | None,
    still: Tensor | None = None,
) -> Tensor:
    """Fuse a frame's logits with those of a neighboring frame, `past`, which is None if there is no neighbor.

    With `still`, a mask L (B, 1, H, W), the neighbor's warped logits w become (1 − L)·w + L·z, where z are the frame's
    own logits. This is the published `tail_mask: sum`, in which L may exceed 1. It works only with score fusion.
    """
    if network.past == 0 or past is None:
        return network.temporal.read(now, []).logits
    slot: Slot = network.temporal.advance(network.temporal.encode(past), now.features[1], optical_flow)
    if still is not None:
        weight = torch.nn.functional.interpolate(still, slot["logits"].shape[-2:], mode="nearest-exact")
        slot = {**slot, "logits": (1 - weight) * slot["logits"] + weight * now.logits}
        slot["valid"] = slot["valid"] | (weight > 0)
    return network.temporal.read(now, [slot]).logits


def supervised_terms(
    network: VideoNetwork,
    clip: Clip,
    name: str,
    aux_weight: float,
    weights: Tensor | None = None,
    factor: float = 1.0,
    denominator: Denominator = "valid",
    dice_weight: float = 0.0,
) -> tuple[VideoOutput, dict[str, Tensor]]:
    """Run the network, and return its output and the newest frame's cross-entropy terms, `name` and `name`_aux.

    Any extra logits of the temporal module are supervised too: the term is Σ wᵢ·CEᵢ / Σ wᵢ, with w = 1 for the final
    logits.

    Args:
        network: The network, in the mode it should run in.
        clip: Frames with ground-truth labels or pseudo-labels.
        name: Name of the term.
        aux_weight: Weight of the auxiliary logits relative to the main ones; 0: none.
        weights: (B, H, W) weights of the pixels.
        factor: Factor of all terms.
        denominator: See `cross_entropy`.
        dice_weight: Weight of the Dice term, `name`_dice, which ignores `weights`; 0: none.
    """

    def mean(logits: Tensor) -> Tensor:
        return enlarged_cross_entropy(network, logits, clip.labels_now, weights, denominator)

    output = run(network, clip.frames, clip.optical_flow)
    loss, total = mean(output.logits), 1.0
    for logits, share in output.reading.also.values():
        loss, total = loss + share * mean(logits), total + share
    terms = {name: factor * (loss / total if total > 1 else loss)}
    if output.now.aux is not None and aux_weight > 0:
        terms[f"{name}_aux"] = factor * aux_weight * mean(output.now.aux)
    if dice_weight > 0:
        terms[f"{name}_dice"] = factor * dice_weight * dice_loss(output.logits, clip.labels_now)
    return output, terms


def enlarged_cross_entropy(
    network: VideoNetwork,
    logits: Tensor,
    labels: Tensor,
    weights: Tensor | None = None,
    denominator: Denominator = "valid",
) -> Tensor:
    """Compute `cross_entropy` after upsampling the logits in the same way as at inference."""
    return cross_entropy(logits, labels, weights, denominator, network.align_corners)
