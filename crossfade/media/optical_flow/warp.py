"""Warping of frames, probabilities and labels by optical flow, and the forward-backward consistency check.

kornia.geometry.transform.remap gives the same values bit for bit. grid_sample is called directly, because importing
kornia takes a second in every process that reads data.
"""

from typing import Literal

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.media.optical_flow.field import OpticalFlow

INSIDE_TOLERANCE = 1e-3
"""Pixels by which a point may lie outside the frame and still count as inside (rounding of resized optical flow)."""


def sampling_points(flow: Tensor) -> tuple[Tensor, Tensor]:
    """Return the coordinates x and y, each (B, H, W) float32, that optical flow (B, 2, H, W) points to.

    Both are in pixels of the other frame; 0 is the center of its first pixel.
    """
    height, width = flow.shape[-2:]
    flow = flow.float()
    x = torch.arange(width, dtype=torch.float32, device=flow.device) + flow[:, 0]
    y = torch.arange(height, dtype=torch.float32, device=flow.device)[:, None] + flow[:, 1]
    return x, y


def inside_frame(flow: Tensor) -> Tensor:
    """Return a (B, 1, H, W) mask of where optical flow (B, 2, H, W) points inside the other frame; NaN does not."""
    return _inside(*sampling_points(flow))


def _inside(x: Tensor, y: Tensor) -> Tensor:
    """Return a (B, 1, H, W) mask of the points x, y (B, H, W) that lie inside a frame of size (H, W)."""
    (height, width), low = x.shape[-2:], -INSIDE_TOLERANCE
    return ((x >= low) & (x <= width - 1 - low) & (y >= low) & (y <= height - 1 - low))[:, None]


def warp(image: Tensor, flow: Tensor, mode: Literal["bilinear", "nearest"] = "bilinear") -> tuple[Tensor, Tensor]:
    """Reconstruct frame i from frame j: ``warped(x, y) = image(x + u, y + v)`` with the optical flow i→j.

    Points outside the image take the nearest border pixel. The result equals that of FlowNet2's resample layer (Ilg et
    al., CVPR 2017; bilinear, kernel size 1), with gradients to both the image and the flow.

    Args:
        image: (B, C, H, W) floating point: frame j, or features or probabilities on its grid.
        flow: (B, 2, H, W), in pixels of the same grid; ValueError on another (use `OpticalFlow.resized` first).
        mode: "bilinear" for images and probabilities, "nearest" for labels and masks.

    Returns:
        The warped image, (B, C, H, W) in the image's dtype, and (B, 1, H, W) bool: whether the sampled point lies
            inside the image.
    """
    _check_grid(image, flow)
    height, width = image.shape[-2:]
    x, y = sampling_points(flow)
    grid = torch.stack([x * (2 / max(width - 1, 1)) - 1, y * (2 / max(height - 1, 1)) - 1], dim=-1)
    sampled = F.grid_sample(image.float(), grid, mode=mode, padding_mode="border", align_corners=True)
    return sampled.to(image.dtype), _inside(x, y)


def warp_labels(labels: Tensor, optical_flow: OpticalFlow, ignore: int = 255) -> Tensor:
    """Warp the labels of frame j, (B, H, W) int64, onto frame i's grid by nearest neighbor, given the optical flow i→j.

    Where that is not valid or leaves the frame, the result is `ignore`.
    """
    warped, inside = warp(labels[:, None].float(), optical_flow.flow, mode="nearest")
    return torch.where(inside & optical_flow.valid, warped.to(labels.dtype), ignore)[:, 0]


RELATIVE_TOLERANCE = 0.01
ABSOLUTE_TOLERANCE = 0.5
"""The relative and the absolute (px²) tolerance of the forward-backward check. Source: Sundaram, Brox and Keutzer,
"Dense point trajectories by GPU-accelerated large displacement optical flow", ECCV 2010, equation 5, as in UnFlow
(Meister et al., AAAI 2018)."""


def forward_backward_validity(
    forward: Tensor, backward: Tensor, relative: float = RELATIVE_TOLERANCE, absolute: float = ABSOLUTE_TOLERANCE
) -> Tensor:
    """Return a (B, 1, H, W) mask of the pixels that pass the forward-backward consistency check.

    A pixel p of frame i is valid where ``|f(p) + b(p + f(p))|² < relative · (|f(p)|² + |b(p + f(p))|²) + absolute`` and
    p + f(p) lies inside frame j. A pixel that is occluded in frame j lands on the occluder, whose backward flow leads
    elsewhere, so it fails the check. `forward` (f, i→j) and `backward` (b, j→i) are (B, 2, H, W), in pixels.
    """
    back, _ = warp(backward, forward)
    error = (forward + back).square().sum(1, keepdim=True)
    length = forward.square().sum(1, keepdim=True) + back.square().sum(1, keepdim=True)
    return torch.logical_and(error < relative * length + absolute, inside_frame(forward))


def splat(image: Tensor, flow: Tensor) -> tuple[Tensor, Tensor]:
    """Forward-warp frame j to frame i: push each pixel along the negated optical flow i→j to the nearest pixel.

    DA-VSN's published code propagates in this way. Unlike `warp`, it leaves holes, and pixels can collide.

    The pixel (x, y) of frame j goes to (round(x − u), round(y − v)), with halves rounded to even, if that lies inside.
    The optical flow is read at (x, y) although it is defined on frame i's grid, which is right where it changes slowly.
    Of pixels that collide, the rightmost one is kept, and of those in one column the lowest. Pixels that none reaches
    are 0.

    Image (B, C, H, W) and flow (B, 2, H, W), in pixels, are on one grid, else there is a ValueError. Which pixels were
    reached is returned as well, (B, 1, H, W) bool.
    """
    _check_grid(image, flow)
    batch, channels, height, width = image.shape
    count = height * width
    column = torch.arange(width, device=flow.device)
    row = torch.arange(height, device=flow.device)[:, None]
    x, y = torch.round(column - flow[:, 0]), torch.round(row - flow[:, 1])
    lands = (x >= 0) & (x < width) & (y >= 0) & (y < height)
    # Pixels that leave the frame share one bin past the end.
    place = torch.where(lands, y * width + x, count).long().flatten(1)
    turn = (column * height + row).flatten().expand(batch, -1)
    last = turn.new_full((batch, count + 1), -1).scatter_reduce(1, place, turn, "amax")[:, :count]
    origin = (last % height) * width + last // height
    reached = last >= 0
    pushed = image.flatten(2).gather(2, origin.clamp_min(0)[:, None].expand(-1, channels, -1))
    pushed = torch.where(reached[:, None], pushed, 0.0)
    return pushed.view_as(image), reached.view(batch, 1, height, width)


def _check_grid(image: Tensor, flow: Tensor) -> None:
    if image.shape[-2:] != flow.shape[-2:] or image.shape[0] != flow.shape[0] or flow.shape[1] != 2:
        raise ValueError(f"image {tuple(image.shape)} and flow {tuple(flow.shape)} are not on the same grid")
