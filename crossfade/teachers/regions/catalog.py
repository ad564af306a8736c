"""The regions of many frames with their embeddings, and cut-outs of typical ones."""

from collections.abc import Sequence
from typing import final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.data.visualization import cut_out
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.regions.similarity import DomainEmbeddings, group

QUALITY_WEIGHT = 0.2
"""How much a region's quality counts, beside its cosine with the center, when a group's typical member is chosen."""
MIN_RADIUS = 20
"""Half the side, in pixels, of the smallest square that is shown of a backdrop."""


@final
class Catalog:
    """All R regions of some frames, in order.

    Attributes:
        patches: the embeddings of the frames' patches.
        embeddings: (R, C), the mean direction of each region's patches.
        areas, quality, backdrops: (R,), see `Regions`.
    """

    def __init__(self, outlines: Outlines, domain: Domain, places: Sequence[Place]) -> None:
        self._outlines = outlines
        self._domain = domain
        self._places = places
        self.patches = DomainEmbeddings(outlines.network, domain, places)
        self._owners: list[tuple[Place, int]] = []
        columns = []
        for place in places:
            regions = outlines.regions(domain, place)
            embeddings = F.normalize(regions.pool(self.patches.of(place)), dim=1)
            columns.append((embeddings, regions.areas, regions.quality, regions.backdrops))
            self._owners += [(place, k) for k in range(len(embeddings))]
        self.embeddings, self.areas, self.quality, self.backdrops = map(torch.cat, zip(*columns, strict=True))

    def pool(self, maps: Tensor) -> Tensor:
        """Average the frames' maps (N, C, H, W) within each region, and return (R, C)."""
        regions = (self._outlines.regions(self._domain, place) for place in self._places)
        return torch.cat([each.pool(own) for each, own in zip(regions, maps, strict=True)])

    def typical(self, count: int) -> list[int]:
        """Divide the regions into at most `count` groups by their embeddings, and choose one of each."""
        if not self._owners:
            return []
        cosines = group(self.embeddings, count, self.quality * self.areas**0.25)
        members = cosines.masked_fill(cosines < cosines.amax(1, keepdim=True), -torch.inf)
        return sorted({*(members + QUALITY_WEIGHT * self.quality[:, None]).argmax(0).tolist()})

    def cut_out(self, region: int) -> NDArray[np.uint8]:
        """Show a region alone. Of a backdrop, only a piece is shown, because its holes have the shapes of things."""
        place, k = self._owners[region]
        image = self._outlines.network.image(self._domain, place)
        mask = cv2.resize(self._outlines.regions(self._domain, place).bare(k).numpy(), image.shape[1::-1]) > 0
        if not self.backdrops[region]:
            return cut_out(image, mask)
        depth = cv2.distanceTransform(np.pad(mask, 1).astype(np.uint8), cv2.DIST_C, 3)[1:-1, 1:-1]
        _, deepest, _, (x, y) = cv2.minMaxLoc(depth)
        radius = max(int(deepest), MIN_RADIUS)
        return np.ascontiguousarray(image[max(0, y - radius) : y + radius, max(0, x - radius) : x + radius])
