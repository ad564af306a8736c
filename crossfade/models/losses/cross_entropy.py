"""Cross-entropy with pixel weights and ignored pixels."""

from collections.abc import Sequence
from typing import Literal

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.label_space import IGNORE

Denominator = Literal["valid", "all"]

VECTOR = 16
"""The floats in the widest register of a CPU. A softmax over fewer neighboring values than that is not vectorized."""


def cross_entropy(
    logits: Tensor,
    labels: Tensor,
    weights: Tensor | None = None,
    denominator: Denominator = "valid",
    align_corners: bool = False,
) -> Tensor:
    """Compute the mean cross-entropy; the loss and its gradient are 0 if every pixel is ignored.

    Args:
        logits: (B, K, h, w). A grid smaller than the labels' is upsampled bilinearly first.
        labels: (B, H, W) int64 class ids, 255 = ignore.
        weights: (B, H, W) or (B, 1, 1) factors of the pixels' losses; they do not enter the denominator.
        denominator: Divide by the number of pixels that are not ignored ("valid"), or by the number of "all" pixels
            (DACS, and mmseg 0.x: DTERN, TMANet).
        align_corners: How logits are upsampled.
    """
    by_planes = logits.is_cpu and logits.shape[1] < VECTOR  # so that the softmax is vectorized across pixels
    logits = logits.contiguous() if by_planes else logits
    if logits.shape[-2:] != labels.shape[-2:]:
        logits = F.interpolate(logits, labels.shape[-2:], mode="bilinear", align_corners=align_corners)
    scores, ids = (logits, labels) if by_planes else (logits.permute(0, 2, 3, 1).flatten(0, 2), labels.flatten())
    losses = F.cross_entropy(scores.float(), ids, ignore_index=IGNORE, reduction="none").view(labels.shape)
    if weights is not None:
        losses = losses * weights
    count = (labels != IGNORE).sum().clamp_min(1) if denominator == "valid" else labels.numel()
    return losses.sum() / count


def balanced_weights(pixels: Sequence[int], power: float, rarest: float = 1e-4) -> Tensor:
    """Return class weights (K,) proportional to frequency ** -power, scaled so that the mean pixel weight is 1.

    Args:
        pixels: (K,) number of labeled pixels of each class.
        power: 0 weights all pixels equally, 0.5 by the inverse square root, and 1 gives every class the same total
            weight.
        rarest: lower frequencies count as this one.
    """
    frequency = torch.tensor(pixels, dtype=torch.float64)
    frequency = (frequency / frequency.sum().clamp_min(1)).clamp_min(rarest)
    weights = frequency**-power
    return (weights / (weights * frequency).sum() * frequency.sum()).float()
