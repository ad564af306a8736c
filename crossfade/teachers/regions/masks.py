"""The regions of one frame, and how the probabilities of its pixels vote in them."""

from dataclasses import dataclass

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.models.frame.base import upsample

OWN_WEIGHT = 0.05
"""The weight of a pixel's own value beside those of its regions; it counts where they are unsure or missing."""
MIN_AREA = 1e-3
"""A region that covers less of the frame weighs as if it covered this much."""
BACKDROP_AREA, BACKDROP_EDGES = 0.06, 2
"""A region that covers so much of the frame and touches so many of its edges is a backdrop, such as sky or floor."""
AT_ONCE = 16
"""Masks that are enlarged to a frame's size at a time, which bounds the memory."""


@dataclass(frozen=True)
class Regions:
    """Masks that may overlap and leave gaps; there may be none. All maps span the whole frame, at any size.

    Attributes:
        logits: (R, S, S), positive inside.
        quality: (R,), in [0, 1].
    """

    logits: Tensor
    quality: Tensor

    @property
    def areas(self) -> Tensor:
        """The fraction (R,) of the frame that each region covers."""
        return (self.logits > 0).float().mean((1, 2))

    @property
    def backdrops(self) -> Tensor:
        """Which regions (R,) lie behind things, so that their shape is not their own."""
        inside = self.logits > 0
        edges = inside[:, :2], inside[:, -2:], inside[:, :, :2], inside[:, :, -2:]
        touched = torch.stack([edge.flatten(1).any(1) for edge in edges]).sum(0)
        return (self.areas > BACKDROP_AREA) & (touched >= BACKDROP_EDGES)

    def pool(self, maps: Tensor) -> Tensor:
        """Average maps (C, H, W) within each region, and return (R, C)."""
        height, width = (min(sides) for sides in zip(maps.shape[1:], self.logits.shape[1:], strict=True))
        masks = F.adaptive_avg_pool2d((self.logits[:, None] > 0).float(), (height, width)).flatten(1)
        return F.normalize(masks, 1, dim=1) @ F.adaptive_avg_pool2d(maps, (height, width)).flatten(1).T

    def paint(self, values: Tensor, own: Tensor, weights: Tensor | float = 1.0) -> Tensor:
        """Mix the values (R, C) of the regions over each pixel with its `own` (C, H, W); small regions count most."""
        weighted = F.pad(values, (0, 1), value=1.0).T * weights * self.quality / self.areas.clamp(min=MIN_AREA).sqrt()
        sums = OWN_WEIGHT * torch.cat([own, torch.ones_like(own[:1])]).flatten(1)
        for first in range(0, len(values), AT_ONCE):
            some = slice(first, first + AT_ONCE)
            masks = upsample(self.logits[None, some], (own.shape[1], own.shape[2]))[0] > 0
            sums.addmm_(weighted[:, some], masks.flatten(1).float())
        return (sums[:-1] / sums[-1]).view(own.shape)

    def vote(self, probabilities: Tensor) -> Tensor:
        """Average probabilities (K, H, W) within the regions; one that holds several classes counts little."""
        means = self.pool(probabilities)
        return self.paint(means, probabilities, means.amax(1).square())
