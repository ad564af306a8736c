"""ETC's distillation losses (Liu et al., ECCV 2020) on class probabilities, affinities and affinity sequences."""

from collections.abc import Callable, Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.device import without_autocast

Memory = Callable[[Sequence[Tensor]], tuple[Tensor, Tensor]]
"""A ConvLSTM: images (B, 1, h, w), oldest first → hidden state and cell after the last one."""


def class_distillation(student: Tensor, teacher: Tensor) -> Tensor:
    """Compute KL(teacher ‖ student) from logits (B, K, h, w), averaged over pixels *and* classes, as published."""
    log_p, log_q = student.float().log_softmax(1), teacher.float().log_softmax(1)
    return (log_q.exp() * (log_q - log_p)).mean()


def affinity(first: Tensor, second: Tensor, compat: bool = False) -> Tensor:
    """Compute the cosine similarity of all pairs of pixels in two feature maps (B, C, h, w); returns (B, h·w, h·w).

    `compat`, as published: entry (i, j) is divided by |y_i||x_j| instead of |x_i||y_j| (the matrix of norms is
    transposed), which makes a difference only where the two maps differ.
    """
    x, y = first.float().flatten(2), second.float().flatten(2)
    with without_autocast(x.device):  # bf16 would round away the student-teacher gap
        product = x.transpose(1, 2) @ y
    a, b = x.norm(dim=1), y.norm(dim=1)
    if compat:
        a, b = b, a
    return product / (a[:, :, None] * b[:, None, :]).clamp_min(1e-8)


def pair_distillation(
    student: Sequence[Tensor], teacher: Sequence[Tensor], pool: int = 1, compat: bool = False
) -> Tensor:
    """Compute the MSE between the student's and the teacher's affinity matrices of two frames.

    The feature maps (B, C, h, w) are first average-pooled with kernel size `pool` (published: 1).
    """
    mine, theirs = (affinity(pooled(now, pool), pooled(neighbor, pool), compat) for now, neighbor in (student, teacher))
    return F.mse_loss(mine, theirs)


def self_distillation(
    student: Sequence[Tensor], teacher: Sequence[Tensor], pool: int = 2, weights: Sequence[float] = (1.0, 0.4, 0.4)
) -> Tensor:
    """Compute the weighted sum over frames of the MSE between the student's and the teacher's self-affinities.

    Feature maps are first average-pooled with kernel size `pool`. The newest frame comes first, and `weights` has one
    entry per frame.
    """
    maps = zip(weights, (pooled(f, pool) for f in student), (pooled(f, pool) for f in teacher), strict=True)
    return torch.stack([weight * F.mse_loss(affinity(s, s), affinity(t, t)) for weight, s, t in maps]).sum()


def sequence_distillation(
    student: Sequence[Tensor], teacher: Sequence[Tensor], memory: Memory, pool: int = 16
) -> Tensor:
    """Compute the MSE between a ConvLSTM's final states for the student's and the teacher's affinity sequences.

    The ConvLSTM `memory` takes each frame's self-affinity matrix as a one-channel image, oldest first. Feature maps are
    first average-pooled with kernel size `pool`, which is halved until the result is at least 2x2.
    """
    states = []
    for frames in (student, teacher):
        side = pool
        while side > 1 and min(frames[0].shape[-2:]) < 2 * side:
            side //= 2
        small = [pooled(f, side) for f in frames]
        with without_autocast(frames[0].device):  # bf16 is too coarse for these states
            states.append(memory([affinity(f, f)[:, None] for f in small]))
    (hidden, cell), (wanted_hidden, wanted_cell) = states
    return F.mse_loss(hidden, wanted_hidden) + F.mse_loss(cell, wanted_cell)


def pooled(features: Tensor, side: int) -> Tensor:
    """Average-pool features (B, C, h, w) with kernel size `side`, dropping incomplete windows at the borders."""
    if side == 1:
        return features
    return F.avg_pool2d(features, (min(side, features.shape[-2]), min(side, features.shape[-1])))
