"""The regions of one frame, and how the probabilities of its pixels vote in them."""

from dataclasses import dataclass, replace
from functools import cached_property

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
CLEAR_THING = 0.6
"""The quality from which a region on a backdrop is taken for a thing of its own."""
MIN_COVER = 0.25
"""The fraction of a patch that a region has to cover to be there."""
AT_ONCE = 16
"""Masks that are enlarged to a frame's size at a time, which bounds the memory."""


@dataclass(frozen=True)
class Regions:
    """Masks that may overlap and leave gaps; there may be none. All maps span the whole frame, at any size.

    Attributes:
        logits: (R, H, W), positive inside.
        quality: (R,), in [0, 1].
        outliers: (h, w), logits that are positive where a pixel keeps its own probabilities in a `vote`.
    """

    logits: Tensor
    quality: Tensor
    outliers: Tensor | None = None

    @cached_property
    def _inside(self) -> Tensor:
        return (self.logits > 0).float()

    @cached_property
    def areas(self) -> Tensor:
        """The fraction (R,) of the frame that each region covers."""
        return self._inside.mean((1, 2))

    @property
    def backdrops(self) -> Tensor:
        """Which regions (R,) lie behind things, so that their shape is not their own."""
        inside = self.logits > 0
        edges = inside[:, :2], inside[:, -2:], inside[:, :, :2], inside[:, :, -2:]
        touched = torch.stack([edge.flatten(1).any(1) for edge in edges]).sum(0)
        return (self.areas > BACKDROP_AREA) & (touched >= BACKDROP_EDGES)

    def at(self, size: tuple[int, int]) -> "Regions":
        """Resize the masks to (H, W)."""
        return replace(self, logits=upsample(self.logits[:, None], size)[:, 0])

    def pool(self, maps: Tensor) -> Tensor:
        """Average maps (C, H, W) within each region, and return (R, C)."""
        height, width = (min(sides) for sides in zip(maps.shape[1:], self.logits.shape[1:], strict=True))
        masks = _shrunk(self._inside[:, None], (height, width)).flatten(1)
        return masks / masks.sum(1, keepdim=True).clamp(min=1e-12) @ _shrunk(maps, (height, width)).flatten(1).T

    def similarity(self, embeddings: Tensor) -> Tensor:
        """Return the cosine (h, w) of each patch's embedding (C, h, w) with the most similar region around it, or -1.

        The regions beside a patch count too, because one on a border is similar to the object even outside of it.
        """
        if not len(self.quality):
            return -torch.ones_like(embeddings[0])
        cosines = torch.einsum("rc,chw->rhw", F.normalize(self.pool(embeddings), dim=1), embeddings)
        cover = F.adaptive_avg_pool2d(self._inside, (embeddings.shape[1], embeddings.shape[2]))
        return cosines.masked_fill(F.max_pool2d(cover, 3, 1, 1) < MIN_COVER, -1).amax(0)

    def without_things(self, others: "Regions") -> "Regions":
        """Cut the clear things among `others` out of the backdrops, since SAM's table often includes what is on it."""
        things = others.logits[~others.backdrops & (others.quality > CLEAR_THING)]
        if not len(things):
            return self
        cut = Regions(self.logits.minimum(-things.amax(0)), self.quality)
        is_cut = self.backdrops & (2 * cut.areas > self.areas)  # otherwise they are its own parts
        return Regions(torch.where(is_cut[:, None, None], cut.logits, self.logits), self.quality)

    def bare(self, k: int) -> Tensor:
        """Return the logits (H, W) of region `k`, less all things on it if what is left is most of the frame.

        SAM's sky may include a faint object, and a picture of plain sky with an object is named after the object.
        """
        bare = torch.cat([self.logits[k, None], -self.logits[~self.backdrops]]).amin(0)
        return bare if (bare > 0).float().mean() > 0.5 else self.logits[k]

    def paint(self, values: Tensor, own: Tensor) -> Tensor:
        """Mix the values (R, C) of the regions over each pixel with its `own` (C, H, W); small regions count most."""
        weighted = F.pad(values, (0, 1), value=1.0).T * self.quality / self.areas.clamp(min=MIN_AREA).sqrt()
        sums = OWN_WEIGHT * torch.cat([own, torch.ones_like(own[:1])]).flatten(1)
        for first in range(0, len(values), AT_ONCE):
            some = slice(first, first + AT_ONCE)
            masks = upsample(self.logits[None, some], (own.shape[1], own.shape[2]))[0] > 0
            sums.addmm_(weighted[:, some], masks.flatten(1).float())
        return (sums[:-1] / sums[-1]).view(own.shape)

    def vote(self, probabilities: Tensor) -> Tensor:
        """Average probabilities (K, H, W) within the regions, except at the `outliers`."""
        voted = self.paint(self.pool(probabilities), probabilities)
        if self.outliers is None:
            return voted
        kept = upsample(self.outliers[None, None], (voted.shape[1], voted.shape[2]))[0].sigmoid()
        return voted.lerp(probabilities, kept)


def _shrunk(maps: Tensor, size: tuple[int, int]) -> Tensor:
    return maps if maps.shape[-2:] == size else F.adaptive_avg_pool2d(maps, size)
