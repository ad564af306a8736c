"""Category-aware spatio-temporal alignment (STCL): class centroids of both domains over temporal spans."""

from dataclasses import dataclass
from typing import Literal, final

import torch
import torch.nn.functional as F
from pydantic import NonNegativeFloat
from torch import Tensor

from crossfade.data.clip import IGNORE, Clip
from crossfade.losses.alignment import (
    attraction_separation,
    certainty,
    class_centroids,
    combine_spans,
    mmd,
    span_weights,
)
from crossfade.methods.components.forward import check_features, frame_before, fuse
from crossfade.models.frame.base import FrameOutput, best_classes, resized_labels
from crossfade.models.video_network import VideoNetwork, VideoOutput
from crossfade.optical_flow.field import OpticalFlow
from crossfade.optical_flow.warp import warp
from crossfade.validation import Section

SEPARATION = 0.5
"""Kind "prototype": weight of the separation relative to the attraction."""
MARGIN = 0.2
"""Kind "prototype": two classes are separated once the cosine of their centroids is below this."""
MEMORY = 0.9
"""Kind "prototype": decay of the remembered centroids, which stand in for classes that a batch lacks."""


class AlignmentConfig(Section):
    """How the categories of both domains are aligned.

    Attributes:
        kind: "mmd": kernel MMD between class centroids of the fused logits (published code); "prototype": attraction
            within and separation between classes of the deep embeddings (the paper's text); "off".
        weight: Weight of the term (published for the MMD: 0.01).
        spans: Temporal spans of the target, in frames: 1 reads the augmented frames that the student learns from, 2 a
            pair of clean frames (published: both). Spans come in through the temporal module; a per-frame network has
            none.
        centroid_weights: Weights of the spans, see `span_weights`.
        absent: Classes that a domain or a temporal span lacks: "skip": they do not count there; "zeros": their centroid
            is a row of zeros (published).
    """

    kind: Literal["mmd", "prototype", "off"] = "mmd"
    weight: NonNegativeFloat = 0.01
    spans: tuple[Literal[1, 2], ...] = (1, 2)
    centroid_weights: Literal["equal", "entropy"] = "equal"
    absent: Literal["skip", "zeros"] = "skip"

    @property
    def on(self) -> bool:
        """Whether the term exists."""
        return self.kind != "off" and self.weight > 0


@dataclass(frozen=True)
class Pair:
    """The network's outputs for a frame and one of its neighbors.

    Attributes:
        labels: (B, H, W) int64, true or pseudo labels of the frame; 255 = ignore.
        now: Per-frame output of the frame.
        neighbor: Per-frame output of the neighbor; None: the frame is read alone.
        optical_flow: Optical flow from the frame to its neighbor.
    """

    labels: Tensor
    now: FrameOutput
    neighbor: FrameOutput | None = None
    optical_flow: OpticalFlow | None = None


@dataclass(frozen=True)
class View:
    """What the alignment reads of one domain: a pair for each temporal span, and whether their labels are true."""

    pairs: list[Pair]
    trusted: bool


@final
class CategoryAlignment:
    """Computes the alignment terms of a network over the temporal spans `spans`, and keeps centroids between steps."""

    def __init__(self, config: AlignmentConfig, network: VideoNetwork, num_classes: int) -> None:
        self.config, self.network, self.num_classes = config, network, num_classes
        self.spans = config.spans if config.on and network.past > 0 else ()
        self.memory: dict[str, Tensor] = {}
        if config.on and config.kind == "prototype":
            check_features(network, "alignment.kind")

    def source(self, output: VideoOutput, shown: Clip) -> View:
        """What is read of the source: the network's output for a clip with true labels."""
        return View([self.pair(output, shown)], trusted=True)

    def target(self, output: VideoOutput, shown: Clip, clean: Clip, labels: Tensor) -> View:
        """What is read of the target.

        `shown` is T~, where only the target's own pixels have labels, or the augmented target without patches; `output`
        belongs to it. The second span reads `clean`, the target in its own colors, with its pseudo labels (B, H, W).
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
        """The newest frame of a clip with the one before it; the frame alone if the network reads no other."""
        if self.network.past == 0 or shown.length == 1:
            return Pair(shown.labels_now, output.now)
        last = shown.length - 1
        before = frame_before(self.network, output, shown.frames)
        return Pair(shown.labels_now, output.now, before, shown.optical_flow[last, last - 1])

    def terms(self, source: View, target: View) -> dict[str, Tensor]:
        """The weighted alignment terms of a step."""
        p = self.config
        (s, s_present), (t, t_present) = self._centroids(source), self._centroids(target)
        if p.kind == "mmd":
            both = s_present & t_present if p.absent == "skip" else None
            return {"alignment_mmd": p.weight * mmd(s, t, present=both)}
        s, s_present = self._remembered("source", s, s_present)
        t, t_present = self._remembered("target", t, t_present)
        attraction, separation = attraction_separation(s, s_present, t, t_present, MARGIN)
        return {
            "alignment_attraction": p.weight * attraction,
            "alignment_separation": p.weight * SEPARATION * separation,
        }

    def _centroids(self, view: View) -> tuple[Tensor, Tensor]:
        logits = [fuse(self.network, pair.now, pair.neighbor, pair.optical_flow) for pair in view.pairs]
        centroids = []
        for pair, scores in zip(view.pairs, logits, strict=True):
            labels = resized_labels(pair.labels, scores.shape[-2:])
            if self.config.kind == "mmd":
                features, weights = scores, None
                here = _by_prediction(labels, scores, view.trusted)
            else:
                features, weights = _embedding(pair), certainty(scores)
                here = resized_labels(labels, features.shape[-2:])
                weights = F.interpolate(weights[:, None], features.shape[-2:], mode="nearest-exact")[:, 0]
            centroids.append(class_centroids(features, here, self.num_classes, weights))
        weights = span_weights(logits, self.config.centroid_weights)
        return combine_spans(centroids, weights, skip_absent=self.config.absent == "skip")

    def _remembered(self, side: str, centroids: Tensor, present: Tensor) -> tuple[Tensor, Tensor]:
        """Present classes as they are and absent ones from memory; the memory then moves towards the present ones."""
        memory = self.memory.get(f"{side}_centroids", torch.zeros_like(centroids)).to(centroids.device)
        known = self.memory.get(f"{side}_known", torch.zeros_like(present)).to(present.device)
        filled = torch.where(present[:, None], centroids, memory)
        moved = torch.where(known[:, None], memory.lerp(centroids.detach(), 1 - MEMORY), centroids.detach())
        self.memory[f"{side}_centroids"] = torch.where(present[:, None], moved, memory)
        self.memory[f"{side}_known"] = known | present
        return filled, known | present


def _by_prediction(labels: Tensor, scores: Tensor, trusted: bool) -> Tensor:
    """Each pixel counts for its predicted class; on the source only where the true label agrees."""
    predicted = best_classes(scores.detach())
    keep = labels == predicted if trusted else labels != IGNORE
    return torch.where(keep, predicted, IGNORE)


def _embedding(pair: Pair) -> Tensor:
    """Mean of a pixel's embeddings in a frame and in its neighbor, where the optical flow is valid."""
    own = pair.now.embedding
    if pair.neighbor is None or pair.optical_flow is None:
        return own
    optical_flow = pair.optical_flow.resized((own.shape[-2], own.shape[-1]))
    warped, inside = warp(pair.neighbor.embedding, optical_flow.flow)
    return torch.where(optical_flow.valid & inside, (own + warped) / 2, own)
