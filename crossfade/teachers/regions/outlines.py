"""Redraw a teacher's probabilities along regions, as far as the regions can be believed.

A region outvotes a patch only if one around it is similar to it; SAM finds only some of a hundred cells, and the fluid
would outvote the others. A door is similar to its car, though. So where regions cannot redraw the labeled objects,
these count as parts without an outline, for which mostly the patches decide.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.models.frame.base import best_classes
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.sam import RegionFinder
from crossfade.teachers.regions.similarity import frame_embeddings
from crossfade.teachers.rules import Rules

STEEPNESS = 15.0
"""The slope of the sigmoids at a threshold of similarity."""


@dataclass(frozen=True)
class Outlines:
    """The regions in the frames that a network reads. Several threads may use it.

    Attributes:
        finder: None: no frame has any region, and nothing is redrawn.
        parts: the ids of the classes without an outline.
    """

    network: EncodedNetwork
    finder: RegionFinder | None
    rules: Rules = field(default_factory=Rules)
    parts: frozenset[int] = frozenset()

    def find(self, domain: Domain, places: Sequence[Place], name: str) -> None:
        """Cache the regions of some frames, several at a time."""
        if self.finder is not None:
            list(self.network.map(lambda place: self.regions(domain, place).areas, places, f"regions of the {name}"))

    def regions(self, domain: Domain, place: Place) -> Regions:
        """Return the regions of a frame."""
        if self.finder is None:
            return Regions(torch.zeros(0, 1, 1), torch.zeros(0))
        return self.finder.regions(self.network.image(domain, place))

    def voters(self, domain: Domain, place: Place) -> Regions:
        """Return the regions of a frame, with the `outliers` that their vote leaves alone."""
        regions = self.regions(domain, place)
        similarity = regions.similarity(frame_embeddings(self.network.embed(domain, place)))
        return replace(regions, outliers=STEEPNESS * (self.rules.region_similarity - similarity))

    def redraw(self, probabilities: Tensor, domain: Domain, place: Place) -> Tensor:
        """Let the probabilities (K, H, W) of a frame vote in its regions."""
        if self.finder is None:
            return probabilities
        own = probabilities.cpu()
        return self.keep_parts(own, self.voters(domain, place).vote(own)).to(probabilities.device)

    def keep_parts(self, own: Tensor, voted: Tensor) -> Tensor:
        """Take the `voted` probabilities (K, H, W), but mostly their `own` wherever either shows one of the `parts`."""
        if not self.parts:
            return voted
        kept = torch.isin(best_classes(torch.stack([own, voted])), torch.tensor([*self.parts])).any(0)
        return voted.lerp(own, self.rules.patch_weight * kept)

    def tested_on(self, domain: Domain, frames: Iterable[tuple[Place, NDArray[np.uint8]]]) -> Self:
        """Take all classes but the largest for `parts` if the regions cannot redraw their ids (H, W) in some frames."""
        if self.finder is None:
            return self
        classes = len(domain.label_space.classes)
        matrix = ConfusionMatrix(classes)
        for place, ids in frames:
            regions = self.voters(domain, place)
            side = regions.logits.shape[1]
            truth = torch.from_numpy(resize_labels(ids, (side, side)).copy()).long()
            shown = F.one_hot(truth.clamp(max=classes), classes + 1).permute(2, 0, 1)[:classes]
            matrix.update(best_classes(regions.vote(shown.float())[None])[0], truth)
        pixels = matrix.counts.sum(1)
        objects = [k for k in range(classes) if pixels[k] and k != pixels.argmax()]
        fails = bool(objects) and matrix.iou()[objects].mean() < self.rules.min_outline_iou
        return replace(self, parts=frozenset(objects if fails else ()))
