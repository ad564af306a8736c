"""Random horizontal flips and zooms of clips, applied consistently to frames, labels and optical flow.

kornia.augmentation is not used, because it does not transform optical flow and its validity, and the order in which it
draws random numbers may change from release to release.
"""

import math
from typing import NamedTuple

import torch
import torch.nn.functional as F
from pydantic import Field, model_validator
from torch import Tensor

from crossfade.core.device import constant, may_be_any
from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp


class GeometricConfig(Section):
    """Options of the random horizontal flip and zoom.

    Attributes:
        flip: probability of flipping a clip horizontally.
        scale: range of the zoom factor, drawn log-uniformly. Above 1 a random window is cropped and enlarged; below 1
            the clip is shrunk, the rest is filled by reflection, and its labels are ignored.
    """

    flip: float = Field(default=0.5, ge=0.0, le=1.0)
    scale: tuple[float, float] = (0.8, 1.5)

    @model_validator(mode="after")
    def _check_scale(self) -> "GeometricConfig":
        if not 0.3 <= self.scale[0] <= self.scale[1] <= 4.0:
            raise ValueError(f"scale {self.scale} must be an increasing pair within [0.3, 4]")
        return self


class Placement(NamedTuple):
    """Each clip's flip, (B,) bool; zoom factor, (B,); and shift, (B, 2) as x and y in input pixels."""

    mirror: Tensor
    scale: Tensor
    shift: Tensor


def geometric(clip: Clip, config: GeometricConfig) -> Clip:
    """Flip and zoom each clip at random, together with its labels and optical flow."""
    return randomly_placed(clip, config)[0]


def randomly_placed(clip: Clip, config: GeometricConfig) -> tuple[Clip, Placement]:
    """Flip and zoom each clip at random; return the clips, and the flips, zooms and shifts that were drawn."""
    placement = draw_placement(clip, config)
    if config.scale == (1, 1):
        return _flip_clips(clip, placement.mirror), placement
    return transform(clip, *placement), placement


def draw_placement(clip: Clip, config: GeometricConfig) -> Placement:
    """Draw a flip and a zoom for each clip of a batch from torch's global generator, on the clips' device."""
    batch, (height, width), device = clip.frames.shape[0], clip.frames.shape[-2:], clip.frames.device
    low, high = (math.log(s) for s in config.scale)
    mirror = torch.rand(batch, device=device) < config.flip
    scale = torch.exp(low + (high - low) * torch.rand(batch, device=device))
    place = 2 * torch.rand(batch, 2, device=device) - 1
    slack = constant([width - 1.0, height - 1.0], device) / 2 * (1 - 1 / scale).abs()[:, None]
    return Placement(mirror, scale, place * slack)


def transform(clip: Clip, mirror: Tensor, scale: Tensor, shift: Tensor) -> Clip:
    """Flip and zoom clips, so that output pixel x shows input pixel center + shift ± (x - center) / scale.

    Frames are sampled bilinearly (reflected beyond the border), labels by nearest neighbor (ignored beyond it), and
    optical flow bilinearly, multiplied by the zoom factor, with x negated under a flip. Optical flow is valid where all
    the pixels it was interpolated from are valid, and where it still leads into the frame. `mirror` (B,) says which
    clips are flipped, `scale` (B,) is the zoom factor, and `shift` (B, 2) is x and y in input pixels.
    """
    device = clip.frames.device
    mirror, scale, shift = mirror.to(device), scale.to(device), shift.to(device)
    if not may_be_any(scale != 1) and not may_be_any(shift != 0):
        return _flip_clips(clip, mirror)
    height, width = clip.frames.shape[-2:]
    sign = torch.where(mirror, -1.0, 1.0).to(scale)
    x = torch.arange(width, device=device, dtype=torch.float32) - (width - 1) / 2
    y = torch.arange(height, device=device, dtype=torch.float32) - (height - 1) / 2
    x = (sign / scale)[:, None] * x + shift[:, :1] + (width - 1) / 2
    y = (1 / scale)[:, None] * y + shift[:, 1:] + (height - 1) / 2
    inside = _is_inside(x, width, 0.5)[:, None, :] & _is_inside(y, height, 0.5)[:, :, None]
    covered = _is_inside(x, width, 0.0)[:, None, :] & _is_inside(y, height, 0.0)[:, :, None]
    across, down = (2 * x / (width - 1) - 1)[:, None, :], (2 * y / (height - 1) - 1)[:, :, None]
    grid = torch.stack(torch.broadcast_tensors(across, down), dim=-1)
    frames = _sample(clip.frames.flatten(1, 2), grid, "bilinear", "reflection").view_as(clip.frames)
    labels = None
    if clip.labels is not None:
        labels = _sample(clip.labels.float(), grid, "nearest", "border").long()
        labels = torch.where(inside[:, None], labels, IGNORE)
    factor = torch.stack([sign * scale, scale], dim=1)[:, :, None, None]
    optical_flow = {
        pair: OpticalFlow(
            _sample(m.flow, grid, "bilinear", "border") * factor,
            _sample(m.valid.float(), grid, "bilinear", "zeros") > 0.999,
        )
        for pair, m in clip.optical_flow.items()
    }
    return Clip(frames, labels, {pair: valid_inside(m, covered) for pair, m in optical_flow.items()}, clip.names)


def _flip_clips(clip: Clip, mirror: Tensor) -> Clip:
    """Flip the clips for which `mirror` is true, without interpolation."""
    if not may_be_any(mirror):
        return clip
    pick = mirror.view(-1, 1, 1, 1)
    optical_flow = {}
    for pair, m in clip.optical_flow.items():
        other = m.flipped()
        flow, valid = torch.where(pick, other.flow, m.flow), torch.where(pick, other.valid, m.valid)
        optical_flow[pair] = OpticalFlow(flow, valid)
    labels = None if clip.labels is None else torch.where(pick, clip.labels.flip(-1), clip.labels)
    return Clip(torch.where(pick[..., None], clip.frames.flip(-1), clip.frames), labels, optical_flow, clip.names)


def valid_inside(optical_flow: OpticalFlow, covered: Tensor | None = None) -> OpticalFlow:
    """Mark optical flow as invalid where it leads out of the frame or to pixels that are not `covered`, (B, H, W)."""
    if covered is None:
        covered = torch.ones_like(optical_flow.flow[:, 0])
    filled, within = warp(covered[:, None].float(), optical_flow.flow)
    return OpticalFlow(optical_flow.flow, optical_flow.valid & within & (filled > 0.999))


def _is_inside(position: Tensor, size: int, margin: float) -> Tensor:
    return (position >= -margin) & (position <= size - 1 + margin)


def _sample(image: Tensor, grid: Tensor, mode: str, padding: str) -> Tensor:
    return F.grid_sample(image, grid.to(image.dtype), mode=mode, padding_mode=padding, align_corners=True)
