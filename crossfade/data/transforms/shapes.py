"""Random shapes behind the objects, as in domain randomization (Tobin et al., IROS 2017).

A small network that sees only a few scenes takes whatever is dark, or stands out, for an object.
"""

import math
from dataclasses import replace

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import Clip

SHAPES = 12
"""The number of shapes in an image."""
SMALLEST, LARGEST = 0.03, 0.9
"""The range of a shape's sides, as shares of the image's."""
UPRIGHT = 0.4
"""The share of the shapes that are not turned, like furniture and doors."""


def with_shapes(clip: Clip, background: int, probability: float) -> Clip:
    """Give parts of the class `background` in some single frames random colors and contrasts; their texture stays."""
    images = clip.now
    (count, _, height, width), device = images.shape, images.device
    top = torch.zeros(count, height, width, dtype=torch.long, device=device)
    for k in range(1, SHAPES + 1):
        top.masked_fill_(_shape(top), k)

    def spread(values: Tensor) -> Tensor:
        return values.gather(2, top.view(count, 1, -1).expand(-1, values.shape[1], -1)).view(count, -1, height, width)

    light, saturation, contrast = torch.rand(3, count, 1, SHAPES + 1, device=device)
    colors = light**2 * (1 + 0.5 * saturation * torch.randn(count, 3, SHAPES + 1, device=device))
    texture = images - images.mean((2, 3), keepdim=True)
    painted = _blurred(spread(colors.clamp(0, 1))) + spread(3 * contrast - 1.5) * texture
    # Squared, because a rim of the old background would give the objects away.
    kept = _blurred((clip.labels_now != background)[:, None].float()) ** 2
    happens = torch.rand(count, 1, 1, 1, device=device) < probability
    return replace(clip, frames=images.lerp(painted.clamp(0, 1), happens * (1 - kept))[:, None], uncropped=())


def _shape(like: Tensor) -> Tensor:
    """Draw one ellipse or rectangle into each mask of a batch (B, H, W)."""
    (count, height, width), device = like.shape, like.device
    row, column, turn, tilt, length, breadth, roundness = torch.rand(7, count, 1, 1, device=device)
    down = torch.linspace(-1, 1, height, device=device)[:, None] - (2 * row - 1)
    across = torch.linspace(-1, 1, width, device=device) - (2 * column - 1)
    angle = math.pi * turn * (tilt >= UPRIGHT)
    u = (across * angle.cos() + down * angle.sin()) / (SMALLEST * (LARGEST / SMALLEST) ** length)
    v = (down * angle.cos() - across * angle.sin()) / (SMALLEST * (LARGEST / SMALLEST) ** breadth)
    return torch.where(roundness < 0.5, u * u + v * v, torch.maximum(u.abs(), v.abs())) < 1


def _blurred(maps: Tensor) -> Tensor:
    return F.avg_pool2d(maps, 3, 1, 1, count_include_pad=False)
