"""How methods run a video network on clips of frames, and the cross-entropy terms of such a run."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from crossfade.data.clip import Clip, ClipNeeds
from crossfade.errors import error_context
from crossfade.losses.cross_entropy import Denominator, cross_entropy
from crossfade.losses.dice import dice_loss
from crossfade.models.batch_norm import batch_norms
from crossfade.models.frame.base import Edits, FrameOutput, upsample
from crossfade.models.temporal.base import Reading, Slot
from crossfade.models.video_network import VideoNetwork, VideoOutput
from crossfade.optical_flow.field import OpticalFlow

OpticalFlowTable = dict[tuple[int, int], OpticalFlow]
"""Optical flow from the frame at position i to the one at position j of a clip, by (i, j)."""


def needs_of(network: VideoNetwork, labels: bool) -> ClipNeeds:
    """Clips of as many frames as the network reads, with optical flow if it uses any."""
    return ClipNeeds.of(network.past, labels, optical_flow=network.uses_optical_flow)


def check_features(network: VideoNetwork, option: str) -> None:
    """Raise a UserError if a network lacks the features that `option` has read: models of one's own have logits alone.

    Methods call it before a training begins.
    """
    with error_context(option):
        _ = network.frame.channels


def newest(clip: Clip, count: int) -> Clip:
    """The newest `count` frames of a clip, or all that it has, with their optical flow by their new positions."""
    spare = clip.length - count
    if spare <= 0:
        return clip
    return replace(
        clip,
        frames=clip.frames[:, spare:],
        labels=None if clip.labels is None else clip.labels[:, spare:],
        optical_flow=newest_optical_flow(clip.optical_flow, spare),
    )


def with_now_labels(clip: Clip, labels: Tensor) -> Clip:
    """A clip whose frames all carry the newest frame's labels (B, H, W); losses read those of the newest alone."""
    return replace(clip, labels=labels[:, None].expand(-1, clip.length, -1, -1))


def newest_optical_flow(optical_flow: OpticalFlowTable, spare: int) -> OpticalFlowTable:
    """The optical flow that remains, by new positions, when a clip's oldest `spare` frames are dropped."""
    return {(i - spare, j - spare): m for (i, j), m in optical_flow.items() if min(i, j) >= spare}


def run(
    network: VideoNetwork, frames: Tensor, optical_flow: OpticalFlowTable, edits: Edits | None = None
) -> VideoOutput:
    """Unroll a network over the newest frames (B, T, 3, H, W) of a clip; frames it does not read are left out.

    Where the network reads more frames, those given count as the first of a video. `edits` replace encoder features of
    the newest frame, by stride.
    """
    spare = max(0, frames.shape[1] - 1 - network.past)
    return network.unroll(frames[:, spare:], newest_optical_flow(optical_flow, spare), edits=edits)


@dataclass(frozen=True)
class FrameReading:
    """The deployed output of a network for one frame of a clip, as if that frame were the newest.

    Attributes:
        logits: (B, K, h, w) deployed logits.
        embedding: (B, D, h, w) features that the deployed classifier reads.
    """

    logits: Tensor
    embedding: Tensor

    def resized(self, other: "FrameReading") -> "FrameReading":
        """The same at the sizes of another network's output."""
        pairs = ((self.logits, other.logits), (self.embedding, other.embedding))
        return FrameReading(*(upsample(mine, (x.shape[-2], x.shape[-1])) for mine, x in pairs))


def read_at(
    network: VideoNetwork,
    frames: Tensor,
    optical_flow: OpticalFlowTable,
    positions: Sequence[int],
    known: VideoOutput | None = None,
) -> list[FrameReading]:
    """The deployed outputs of a network for the frames at `positions` of a clip; each frame is encoded once.

    Gradients reach the per-frame network through these frames and, if the temporal module learns through the past,
    through those that they read. A frame with fewer frames before it than the network reads is read alone.

    `known` is the network's output for the last frame, if it was run before; `positions` then start with that frame.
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
    """The temporal module's reading of the frame at position `at`, with `outputs` by position in `frames`.

    If an output that it reads is missing, the frame is read alone.
    """
    whole = all(at + offset in outputs for offset in network.offsets)
    past = {offset: outputs[at + offset] for offset in network.offsets} if whole else {}
    return network.reading(outputs[at], past, frames[:, : at + 1], optical_flow)


def run_frames(network: VideoNetwork, frames: Sequence[Tensor]) -> list[FrameOutput]:
    """Run the per-frame network on batches (B, 3, H, W); in one forward where that does not change the outputs.

    Where batch norm normalizes by the statistics of its inputs (train mode) each batch has a forward of its own, as
    everywhere in training; in one forward the output for a frame would depend on the other frames.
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
    """The per-frame output one frame before the newest: from `output`, or by a forward of its own without gradient."""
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
    """Fused logits of a frame and one neighbor, however far away; `past` None: there is none.

    With `still`, L (B, 1, H, W), w ← (1 − L)·w + L·z replaces validity, w being the neighbor's warped logits and z the
    frame's own (the published `tail_mask: sum`, where L may exceed 1). For score fusion only.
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
    """Cross-entropy of the newest frame as term `name` and, if the head has auxiliary logits, as `name`_aux.

    Further logits of the temporal module are supervised along with the fused ones: Σ wᵢ·CEᵢ / Σ wᵢ, the fused with 1.

    Args:
        network: The network, in the mode it should run in.
        clip: Frames with labels, true or pseudo.
        name: Name of the term.
        aux_weight: Weight of the auxiliary logits relative to the main ones; 0: none.
        weights: (B, H, W) weights of the pixels.
        factor: Factor of all terms.
        denominator: See `cross_entropy`.
        dice_weight: Weight of the term `name`_dice, in which all pixels weigh the same; 0: none.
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
    """`cross_entropy` of a network's logits, enlarged in the way in which they are enlarged when deployed."""
    return cross_entropy(logits, labels, weights, denominator, network.align_corners)
