"""Category-aware alignment of source and target: class centroids, kernel MMD between them, attraction and separation.

STCL's paper and code (arXiv 2311.13254) differ. The code minimizes a multi-kernel maximum mean discrepancy (MMD)
between the class centroids of the fused logits (`mmd`). The paper aggregates deep features per class over space and
time, attracts the same class across the domains, and separates different classes (`attraction_separation`).
"""

from collections.abc import Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.device import without_autocast


def class_centroids(
    features: Tensor, labels: Tensor, num_classes: int, weights: Tensor | None = None, min_pixels: int = 5
) -> tuple[Tensor, Tensor]:
    """Compute the weighted mean feature of each class over a batch.

    Args:
        features: (B, C, h, w).
        labels: (B, h, w) int64 class ids, 255 = ignore.
        num_classes: The number of classes, K.
        weights: (B, h, w), at least 0; None: 1 everywhere.
        min_pixels: A class with fewer pixels is absent.

    Returns:
        Centroids (K, C), 0 in the rows of absent classes, and whether each class is present, (K,) bool.
    """
    flat = features.float().movedim(1, -1).flatten(0, 2)
    member = F.one_hot(labels.flatten().clamp(max=num_classes), num_classes + 1)[:, :num_classes].to(flat.dtype)
    present = member.sum(0) >= min_pixels
    if weights is not None:
        member = member * weights.flatten()[:, None].to(flat.dtype)
    mass = member.sum(0)
    present = present & (mass > 0)
    with without_autocast(flat.device):
        centroids = (member.T @ flat) / mass.clamp_min(1e-12)[:, None]
    return torch.where(present[:, None], centroids, 0.0), present


def certainty(logits: Tensor) -> Tensor:
    """Return 1 − the normalized entropy of logits (B, K, h, w), as a detached map (B, h, w) in [0, 1]."""
    log_p = logits.detach().float().log_softmax(1)
    entropy = -(log_p.exp() * log_p).sum(1) / torch.log(torch.tensor(float(logits.shape[1])))
    return (1 - entropy).clamp(0, 1)


def span_weights(logits: Sequence[Tensor], weighting: str) -> Tensor:
    """Return one weight per temporal span, summing to 1, given each span's logits (B, K, h, w).

    `weighting` is "equal", or "entropy": softmax over the spans of their mean normalized entropy over pixels *and*
    classes, so that the less certain span weighs more (the published adaptive form).
    """
    if weighting == "equal":
        return logits[0].new_full((len(logits),), 1 / len(logits), dtype=torch.float32)
    certain = torch.stack([certainty(z).mean() for z in logits])
    return ((1 - certain) / logits[0].shape[1]).softmax(0)


def combine_spans(
    centroids: Sequence[tuple[Tensor, Tensor]], weights: Tensor, skip_absent: bool = True
) -> tuple[Tensor, Tensor]:
    """Average the spans' centroids (K, C) with `weights`; also returns which classes (K,) occur in any span.

    With `skip_absent`, a class is averaged over the spans in which it occurs. Otherwise it is averaged over all spans,
    with a zero centroid where it is absent (published).
    """
    rows = torch.stack([c for c, _ in centroids])
    present = torch.stack([p for _, p in centroids])
    share = weights[:, None] * present
    if skip_absent:
        share = share / share.sum(0).clamp_min(1e-12)
    return (rows * share[:, :, None]).sum(0), present.any(0)


def mmd(source: Tensor, target: Tensor, kernels: int = 5, factor: float = 2.0, present: Tensor | None = None) -> Tensor:
    """Compute the multi-kernel Gaussian MMD between the rows of two matrices (K, C), like STCL's published `mmd_rbf`.

    With Z the 2K stacked rows, d_ij their squared distances, b = (Σ d_ij / ((2K)² − 2K)) / factor^(kernels // 2)
    (detached), k_ij = the sum of exp(−d_ij / (b·factor^s)) over s from 0 to kernels − 1: mean over i, j of k^SS + k^TT
    − k^ST − k^TS. That is at least 0 up to rounding, and 0 if the rows are equal or K is 0. With `present`, (K,) bool,
    only those rows of both matrices count.
    """
    if present is not None and present.is_cpu:
        source, target, present = source[present], target[present], None
    k = len(source)
    if k == 0:
        return (source.sum() + target.sum()) * 0.0
    rows = torch.cat([source, target])
    distance = (rows[None] - rows[:, None]).pow(2).sum(2)
    count: Tensor | int = k
    if present is not None:  # selecting the rows would make the host wait for the GPU to count them
        pairs, count = present[None] & present[:, None], present.sum().clamp_min(1)
        distance = distance * pairs.repeat(2, 2)  # the four kernels of an absent pair are then equal and cancel
    bandwidth = distance.detach().sum() / ((2 * count) ** 2 - 2 * count) / factor ** (kernels // 2)
    bandwidth = bandwidth.clamp_min(1e-12)
    kernel = torch.stack([torch.exp(-distance / (bandwidth * factor**s)) for s in range(kernels)]).sum(0)
    return (kernel[:k, :k] + kernel[k:, k:] - kernel[:k, k:] - kernel[k:, :k]).sum() / count**2


def attraction_separation(
    source: Tensor, source_present: Tensor, target: Tensor, target_present: Tensor, margin: float = 0.0
) -> tuple[Tensor, Tensor]:
    """Compute the cross-domain attraction and separation losses from the cosines between class centroids (K, C).

    attraction = mean over classes in both domains of 1 − cos(s_k, t_k), in [0, 2]; separation = mean over pairs of
    different classes, k of the source and l of the target, of max(0, cos(s_k, t_l) − margin). Both are 0 if there is no
    such class or pair.
    """
    with without_autocast(source.device):
        cosine = F.normalize(source, dim=1, eps=1e-6) @ F.normalize(target, dim=1, eps=1e-6).T
    both = (source_present & target_present).to(cosine.dtype)
    attraction = ((1 - cosine.diagonal()) * both).sum() / both.sum().clamp_min(1)
    pairs = (source_present[:, None] & target_present[None]).to(cosine.dtype)
    pairs = pairs * (1 - torch.eye(len(cosine), device=cosine.device))
    separation = ((cosine - margin).clamp_min(0) * pairs).sum() / pairs.sum().clamp_min(1)
    return attraction, separation
