"""Temporal consistency losses, which ask for equal predictions at corresponding pixels of two frames (DA-VSN, ETC)."""

from typing import Final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.device import constant
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp


def confident_consistency(now: Tensor, propagated: Tensor) -> Tensor:
    """Compute DA-VSN's L1 loss between the current and the propagated prediction where the latter is more confident.

    With q_t the current and q̃ the propagated probabilities (ICCV 2021), the loss is the mean over samples, classes and
    pixels of w · |q_t − q̃|, w = (Σ_k q̃_k) · [H(q̃) < H(q_t)], with H the entropy. Only q_t carries a gradient. `now`
    are logits (B, K, h, w), `propagated` the probabilities of the previous frame on this frame's grid; 0 for all
    classes where no prediction was propagated to.
    """
    propagated = propagated.detach().float()
    probabilities = now.float().softmax(1)
    own, other = (-torch.xlogy(q, q).sum(1, keepdim=True) for q in (probabilities.detach(), propagated))
    weight = propagated.sum(1, keepdim=True) * (other < own)
    return (weight * (probabilities - propagated).abs()).mean()


IMAGENET_STD: Final = (0.229, 0.224, 0.225)
"""Standard deviation of red, green and blue in ImageNet, by which images in [0, 1] are divided for a comparison."""


def likeness(now: Tensor, neighbor: Tensor, flow: Tensor) -> Tensor:
    """Compute ETC's occlusion weight (B, 1, H, W), which is low where a frame and its warped neighbor differ.

    The weight is exp(−|d|), where d is the difference of the normalized images, summed over the color channels. Images
    are (B, 3, H, W) RGB in [0, 1]; `flow` leads from now to the neighbor, in pixels.
    """
    difference = (now - warp(neighbor, flow)[0]) / constant(IMAGENET_STD, now.device, now.dtype).view(1, 3, 1, 1)
    return torch.exp(-difference.sum(1, keepdim=True).abs())


def temporal_loss(
    now: Tensor,
    neighbor: Tensor,
    images: tuple[Tensor, Tensor],
    optical_flow: OpticalFlow,
    compat: bool = False,
    align_corners: bool = False,
) -> Tensor:
    """Compute ETC's temporal loss, the MSE between a frame's logits (B, K, h, w) and its neighbor's warped logits.

    Both are multiplied by the occlusion weight `likeness`, and both get gradients. The optical flow leads from the
    current frame to its neighbor. The logits are first upsampled to the size of the two `images` (B, 3, H, W). Only
    pixels with valid optical flow count, and the loss is 0 if there are none. With `compat`, occluded pixels count too,
    as published.
    """
    size = images[0].shape[-2:]
    both = (now, neighbor)
    here, there = (F.interpolate(z, size, mode="bilinear", align_corners=align_corners) for z in both)
    warped, inside = warp(there, optical_flow.flow)
    gap = (likeness(*images, optical_flow.flow) * (here - warped)).float().pow(2).mean(1, keepdim=True)
    if compat:
        return gap.mean()
    valid = optical_flow.valid & inside
    return (gap * valid).sum() / valid.sum().clamp_min(1)
