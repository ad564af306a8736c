"""STCL's category-aware spatio-temporal alignment, which pulls the class centroids of source and target together."""

from dataclasses import dataclass
from typing import Literal, final

import torch
import torch.nn.functional as F
from pydantic import NonNegativeFloat
from torch import Tensor

from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp
from crossfade.methods.components.forward import check_features, frame_before, fuse
from crossfade.models.frame.base import FrameOutput, best_classes, resized_labels
from crossfade.models.losses.alignment import (
    attraction_separation,
    certainty,
    class_centroids,
    combine_spans,
    mmd,
    span_weights,
)
from crossfade.models.video_network import VideoNetwork, VideoOutput

SEPARATION_WEIGHT = 0.5
"""For the kind "prototype": the weight of the separation term relative to the attraction term."""
MARGIN = 0.2
"""For the kind "prototype": the cosine similarity below which two classes' centroids count as separated."""
CENTROID_DECAY = 0.9
"""For the kind "prototype": the EMA decay of the stored centroids, which replace classes missing from a batch."""


class AlignmentConfig(Section):
    """Options of the alignment between the class centroids of source and target.

    Attributes:
        kind: "mmd": kernel MMD between class centroids of the fused logits (published code); "prototype": attraction
            within and separation between classes of the deep embeddings (the paper's text); "off".
        weight: Loss weight (published for the MMD: 0.01).
        spans: Frame distances at which target centroids are computed (published: both). Span 1 uses the augmented
            frames that the student trains on, and span 2 a pair of unaugmented frames. Spans act through the temporal
            module, so they have no effect on a per-frame network.
        centroid_weights: Weights of the spans: "equal", or "entropy", by which the less certain span weighs more.
        absent: What happens to a class that is missing from a domain or a span: "skip" leaves it out there; "zeros"
            gives it a zero centroid (published).
    """

    kind: Literal["mmd", "prototype", "off"] = "mmd"
    weight: NonNegativeFloat = 0.01
    spans: tuple[Literal[1, 2], ...] = (1, 2)
    centroid_weights: Literal["equal", "entropy"] = "equal"
    absent: Literal["skip", "zeros"] = "skip"

    @property
    def on(self) -> bool:
        """Whether the alignment is enabled."""
        return self.kind != "off" and self.weight > 0


@dataclass(frozen=True)
class Pair:
    """The network's outputs for a frame and one of its neighbors.

    Attributes:
        labels: (B, H, W) int64, true or pseudo-labels of the frame; 255 = ignore.
        now: Per-frame output of the frame.
        neighbor: Per-frame output of the neighbor; None: the frame is segmented alone.
        optical_flow: Optical flow from the frame to its neighbor.
    """

    labels: Tensor
    now: FrameOutput
    neighbor: FrameOutput | None = None
    optical_flow: OpticalFlow | None = None


@dataclass(frozen=True)
class View:
    """The alignment's input from one domain: a `Pair` per temporal span, and whether its labels are ground truth."""

    pairs: list[Pair]
    trusted: bool


@final
class CategoryAlignment:
    """Computes the alignment loss over the configured temporal spans, and stores centroids between steps."""

    def __init__(self, config: AlignmentConfig, network: VideoNetwork, num_classes: int) -> None:
        self.config, self.network, self.num_classes = config, network, num_classes
        self.spans = config.spans if config.on and network.past > 0 else ()
        self.memory: dict[str, Tensor] = {}
        if config.on and config.kind == "prototype":
            check_features(network, "alignment.kind")

    def source(self, output: VideoOutput, shown: Clip) -> View:
        """Build the source's input to the alignment loss from a labeled clip, `shown`, and the network's `output`."""
        return View([self.pair(output, shown)], trusted=True)

    def target(self, output: VideoOutput, shown: Clip, clean: Clip, labels: Tensor) -> View:
        """Build the target's input to the alignment loss: one pair of frames for each temporal span (frame distance).

        `shown` is the student's input and `output` its output. `shown` is either a clip of the mixed target domain
        whose pasted pixels are ignored, or the augmented target without patches. Span 2 uses `clean`, the target
        without color augmentation, and its pseudo-labels `labels` (B, H, W).
        """
        pairs = [self.pair(output, shown)] if 1 in self.spans else []
        if 2 in self.spans and clean.length > 1:
            last = clean.length - 1
            now = self.network.frame(clean.now)
            with torch.no_grad():
                neighbor = self.network.frame(clean.frames[:, last - 2])
            pairs.append(Pair(labels, now, neighbor, clean.optical_flow[last, last - 2]))
        return View(pairs or [Pair(shown.labels_now, output.now)], trusted=False)

    def pair(self, output: VideoOutput, shown: Clip) -> Pair:
        """Pair the newest frame of a clip with the previous one, if the network uses previous frames."""
        if self.network.past == 0 or shown.length == 1:
            return Pair(shown.labels_now, output.now)
        last = shown.length - 1
        before = frame_before(self.network, output, shown.frames)
        return Pair(shown.labels_now, output.now, before, shown.optical_flow[last, last - 1])

    def terms(self, source: View, target: View) -> dict[str, Tensor]:
        """Compute the weighted alignment terms of a step."""
        p = self.config
        (s, s_present), (t, t_present) = self._centroids(source), self._centroids(target)
        if p.kind == "mmd":
            both = s_present & t_present if p.absent == "skip" else None
            return {"alignment_mmd": p.weight * mmd(s, t, present=both)}
        s, s_present = self._fill_from_memory("source", s, s_present)
        t, t_present = self._fill_from_memory("target", t, t_present)
        attraction, separation = attraction_separation(s, s_present, t, t_present, MARGIN)
        return {
            "alignment_attraction": p.weight * attraction,
            "alignment_separation": p.weight * SEPARATION_WEIGHT * separation,
        }

    def _centroids(self, view: View) -> tuple[Tensor, Tensor]:
        logits = [fuse(self.network, pair.now, pair.neighbor, pair.optical_flow) for pair in view.pairs]
        centroids = []
        for pair, scores in zip(view.pairs, logits, strict=True):
            labels = resized_labels(pair.labels, scores.shape[-2:])
            if self.config.kind == "mmd":
                features, weights = scores, None
                here = _assign_by_prediction(labels, scores, view.trusted)
            else:
                features, weights = _average_embedding(pair), certainty(scores)
                here = resized_labels(labels, features.shape[-2:])
                weights = F.interpolate(weights[:, None], features.shape[-2:], mode="nearest-exact")[:, 0]
            centroids.append(class_centroids(features, here, self.num_classes, weights))
        weights = span_weights(logits, self.config.centroid_weights)
        return combine_spans(centroids, weights, skip_absent=self.config.absent == "skip")

    def _fill_from_memory(self, side: str, centroids: Tensor, present: Tensor) -> tuple[Tensor, Tensor]:
        """Replace the centroids of absent classes by stored ones, and update the stored ones of the present classes."""
        memory = self.memory.get(f"{side}_centroids", torch.zeros_like(centroids)).to(centroids.device)
        known = self.memory.get(f"{side}_known", torch.zeros_like(present)).to(present.device)
        filled = torch.where(present[:, None], centroids, memory)
        moved = torch.where(known[:, None], memory.lerp(centroids.detach(), 1 - CENTROID_DECAY), centroids.detach())
        self.memory[f"{side}_centroids"] = torch.where(present[:, None], moved, memory)
        self.memory[f"{side}_known"] = known | present
        return filled, known | present


def _assign_by_prediction(labels: Tensor, scores: Tensor, trusted: bool) -> Tensor:
    """Assign each pixel to its predicted class; on the source, ignore pixels where the label disagrees."""
    predicted = best_classes(scores.detach())
    keep = labels == predicted if trusted else labels != IGNORE
    return torch.where(keep, predicted, IGNORE)


def _average_embedding(pair: Pair) -> Tensor:
    """Average each pixel's embedding with its warped neighbor's, where the optical flow is valid."""
    own = pair.now.embedding
    if pair.neighbor is None or pair.optical_flow is None:
        return own
    optical_flow = pair.optical_flow.resized((own.shape[-2], own.shape[-1]))
    warped, inside = warp(pair.neighbor.embedding, optical_flow.flow)
    return torch.where(optical_flow.valid & inside, (own + warped) / 2, own)
