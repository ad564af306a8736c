"""Losses of DAVSS's optical flow, distortion and correction networks (Zhuang et al., TCSVT 2021)."""

from collections.abc import Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.losses.cross_entropy import cross_entropy

EPSILON = 1e-6
"""Added before a logarithm is taken, so that a distortion of exactly 0 or 1 keeps a gradient."""


def distortion_loss(distortion: Tensor, propagated: Tensor, seen: Tensor) -> Tensor:
    """Compute the binary cross-entropy of the distortion map against the pixels where propagation is wrong.

    `distortion` is (B, 1, H, W) in [0, 1]. A pixel is wrong if the logits (B, K, H, W) that were `propagated` from the
    key frame predict another class than `seen`, the per-frame network's logits for this frame.
    """
    wrong = propagated.max(1).indices != seen.max(1).indices  # faster than argmax
    d = distortion[:, 0].float()
    return -torch.where(wrong, d, 1 - d).add(EPSILON).log().mean()


def semantic_loss(propagated: Tensor, blended: Tensor, labels: Tensor) -> Tensor:
    """Average the cross-entropies of the propagated and the blended logits (B, K, H, W) against labels (B, H, W)."""
    return (cross_entropy(propagated, labels) + cross_entropy(blended, labels)) / 2


def correction_loss(correction: Tensor, distortion: Tensor, labels: Tensor) -> Tensor:
    """Compute the correction network's cross-entropy weighted by the distortion, so that it learns where it is used.

    Its logits are (B, K, H, W), the distortion D (B, 1, H, W) in [0, 1].
    """
    losses = F.cross_entropy(correction.float(), labels, ignore_index=IGNORE, reduction="none")
    return (distortion[:, 0] * losses).mean()


def optical_flow_loss(pyramid: Sequence[Tensor], truth: OpticalFlow) -> Tensor:
    """Compute the end-point error in pixels over valid optical flow, averaged over the levels of a FlowNetS.

    Each level is (B, 2, h, w), in units of 20 frame pixels. `truth` is at the frames' resolution.
    """
    losses = []
    for flow in pyramid:
        size = (flow.shape[-2], flow.shape[-1])
        known = F.interpolate(truth.valid.float(), size, mode="nearest-exact")[:, 0]
        wanted = F.interpolate(truth.flow, size, mode="bilinear", align_corners=False)
        error = (20 * flow.float() - wanted).pow(2).sum(1).add(1e-6).sqrt()
        losses.append((error * known).sum() / known.sum().clamp_min(1))
    return torch.stack(losses).mean()
