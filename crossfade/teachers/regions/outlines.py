"""Redraw a teacher's probabilities along regions, except for the classes that regions would destroy.

A nose has no outline within a face, and SAM finds only some of a hundred cells. The region around them would outvote
both. Two tests find such classes: regions have to redraw a class's true labels, and to keep its surest predictions.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import best_classes
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.sam import RegionFinder

MIN_IOU = 0.65
"""The IoU that the true labels of a class need with themselves after they have voted in regions."""
MIN_KEPT = 0.6
"""The fraction of the more confident half of a class's predictions that has to survive the vote."""
PATCH_WEIGHT = 0.75
"""The weight of the patches against the regions wherever either shows a class without an outline."""


@dataclass(frozen=True)
class Outlines:
    """The regions in the frames that a network reads. Several threads may use it.

    Attributes:
        finder: None: no frame has any region, and nothing is redrawn.
        lacking: the ids of the classes without an outline.
    """

    network: EncodedNetwork
    finder: RegionFinder | None
    lacking: frozenset[int] = frozenset()

    def find(self, domain: Domain, places: Sequence[Place], name: str) -> None:
        """Cache the regions of some frames, several at a time."""
        if self.finder is not None:
            list(self.network.map(lambda place: self.regions(domain, place).areas, places, f"regions of the {name}"))

    def regions(self, domain: Domain, place: Place) -> Regions:
        """Return the regions of a frame."""
        if self.finder is None:
            return Regions(torch.zeros(0, 1, 1), torch.zeros(0))
        return self.finder.regions(self.network.image(domain, place))

    def redraw(self, probabilities: Tensor, domain: Domain, place: Place) -> Tensor:
        """Let the probabilities (K, H, W) of a frame vote in its regions."""
        if self.finder is None:
            return probabilities
        own = probabilities.cpu()
        return self.sparing(own, self.regions(domain, place).vote(own)).to(probabilities.device)

    def sparing(self, own: Tensor, voted: Tensor) -> Tensor:
        """Take the `voted` probabilities (K, H, W), but mostly their `own` around the classes without an outline."""
        if not self.lacking:
            return voted
        kept = torch.isin(best_classes(torch.stack([own, voted])), torch.tensor([*self.lacking])).any(0)
        return voted.lerp(own, PATCH_WEIGHT * kept)

    def tested_on_labels(self, domain: Domain, places: Sequence[Place]) -> Self:
        """Add the classes to `lacking` whose true labels in some frames the regions cannot redraw."""
        if self.finder is None:
            return self
        classes = len(domain.label_space.classes)
        matrix = ConfusionMatrix(classes)
        for place in places:
            regions = self.regions(domain, place)
            side = regions.logits.shape[1]
            truth = torch.from_numpy(resize_labels(domain.label_of(*place), (side, side)).copy()).long()
            shown = F.one_hot(truth.clamp(max=classes), classes + 1).permute(2, 0, 1)[:classes]
            matrix.update(best_classes(regions.vote(shown.float())[None])[0], truth)
        lacking = {k for k, iou in enumerate(matrix.iou()) if iou < MIN_IOU}
        things = {*matrix.counts.sum(1).nonzero().flatten().tolist()} - {int(matrix.counts.sum(1).argmax())}
        # If half of them fail, they are parts of one object, whose region each vote would hand to its largest part.
        return replace(self, lacking=self.lacking | lacking | (things if 2 * len(lacking) >= len(things) else set()))

    def tested_on(self, predictions: Iterable[Tensor], domain: Domain, places: Sequence[Place]) -> Self:
        """Add the classes to `lacking` that the regions would erase from the probabilities (K, H, W) of some frames."""
        if self.finder is None:
            return self
        votes = ((own, self.regions(domain, place).vote(own)) for own, place in zip(predictions, places, strict=True))
        return replace(self, lacking=self.lacking | erased_classes(votes))


def erased_classes(votes: Iterable[tuple[Tensor, Tensor]]) -> set[int]:
    """Find the classes that regions erase, given the probabilities (K, H, W) of frames before and after their vote."""
    found = [(*own.max(0), voted.max(0).indices) for own, voted in votes]
    confidence, before, after = (torch.stack(maps).flatten() for maps in zip(*found, strict=True))
    erased = set()
    for k in before.bincount().nonzero().flatten().tolist():
        own = (before == k).nonzero().flatten()
        sure = own[confidence[own] >= confidence[own].median()]
        if (after[sure] == k).float().mean() < MIN_KEPT:
            erased.add(k)
    return erased
