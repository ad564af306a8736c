"""Weigh what the class names say about the target against what was learned from labels, without labels of the target.

Names and a narrow source make different mistakes, so the product of their probabilities beats both. But names fail on
parts, on backgrounds and where they mislead. Each name is therefore tested where the classes are known: on the labeled
source, and against the predictions for the target. A name that fails has no influence, and its class neither gains nor
loses by the other names. The names that pass count the more, the better they segment the source.

A name knows what is there, but not where it ends. So it never moves the border to the rest of the picture, and if it is
mostly halo, or if regions cannot trim it, it may only rename the areas that the labels' head has drawn.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Self

import cv2
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import IGNORE

NEIGHBORS, CANDIDATES = 24, 6000
"""A patch is blended with so many similar ones, out of so many random patches of all frames."""
SHARPNESS, SHARE_OF_OTHERS = 10.0, 0.5
"""The factor of the cosine in the softmax that weighs these neighbors, and their share in the result."""
POWER_PER_IOU, MAX_POWER = 3.0, 2.0
"""The names' probabilities get a power of this many times their mean IoU on the source, up to a limit."""
FLOOR = 0.05
"""What is added to a name's probability, so that no name overrules a head that is sure."""
MIN_IOU = 0.1
"""A name with a lower IoU would lose its class to the other names."""
HALO_RECALL, HALO_AREA = 0.8, 2.0
"""A name is mostly halo if it covers so much of its class, and so many times the class's area."""
MAX_STOLEN = 0.25
"""The mean probability that the name of an unlabeled class may have on another class, unless that one's is higher."""


def smoothed_across_frames(scores: Tensor, features: Sequence[Tensor], device: torch.device | str = "cpu") -> Tensor:
    """Blend the logits (N, P, h, w) of N frames with those of similar patches in the other frames.

    An image-text model calls the water around a diver "diver", and that around a fish "fish". Over many frames, only
    "water" is left. `features` (C, h, w) of each frame tell which patches are similar. They are compared on `device`.
    """
    if len(scores) < 2:
        return scores
    center = torch.stack([each.float().mean((1, 2)) for each in features]).mean(0)

    def directions(frame: int) -> Tensor:
        return F.normalize(features[frame].flatten(1).T.float() - center, dim=1).to(device)

    flat = scores.flatten(2).transpose(1, 2)
    drawn = [torch.randperm(flat.shape[1])[: max(1, CANDIDATES // len(flat))] for _ in flat]
    keys = torch.cat([directions(k)[own] for k, own in enumerate(drawn)])
    values = torch.cat([flat[k, own] for k, own in enumerate(drawn)]).to(device)
    frames, result = torch.arange(len(flat), device=device).repeat_interleave(len(drawn[0])), torch.empty_like(flat)
    for k in range(len(flat)):
        similarity = (directions(k) @ keys.T).float().masked_fill_(frames == k, -torch.inf)
        similarity, nearest = similarity.topk(min(NEIGHBORS, len(keys) - len(drawn[0])), sorted=False)
        theirs = ((SHARPNESS * similarity).softmax(1)[..., None] * values[nearest]).sum(1)
        result[k] = flat[k].lerp(theirs.to(flat), SHARE_OF_OTHERS)
    return result.transpose(1, 2).reshape(scores.shape)


def within_areas(maps: Tensor, labels: Tensor) -> Tensor:
    """Average maps (K, H, W) within each connected area of one class in `labels` (H, W)."""
    areas = torch.zeros_like(labels)
    for k in labels.unique():
        own = torch.from_numpy(cv2.connectedComponents((labels == k).byte().numpy(), connectivity=4)[1])
        areas = torch.where(labels == k, own + areas.max(), areas)
    sizes = areas.flatten().bincount().clamp(min=1)
    return (maps.new_zeros(len(maps), len(sizes)).index_add(1, areas.flatten(), maps.flatten(1)) / sizes)[:, areas]


class Check(NamedTuple):
    """The names' probabilities (N, K) for some patches, and the classes (N,) that they are tested against."""

    probabilities: Tensor
    labels: Tensor

    @classmethod
    def of(cls, probabilities: Tensor, labels: Tensor) -> Self:
        """Take the probabilities (N, K, h, w) and classes (N, h, w) of whole frames."""
        return cls(probabilities.movedim(1, -1).flatten(0, 2), labels.flatten())

    def by_class(self) -> Tensor:
        """Return the mean probability (K, K) of each name (column) on the patches of each class (row)."""
        probabilities, labels = self._labeled()
        classes = probabilities.shape[1]
        sums = probabilities.new_zeros(classes, classes).index_add(0, labels, probabilities)
        return sums / labels.bincount(minlength=classes).clamp(min=1)[:, None]

    def passed(self) -> Tensor:
        """Return which names (K,) match their own class better than any other, and find some of it."""
        means = self.by_class()
        return (means.diagonal() >= means.amax(0)) & (self.iou() > MIN_IOU)

    def iou(self) -> Tensor:
        """Return the IoU (K,) of the names' segmentation; NaN for a class without patches."""
        true, named, both = self._areas()
        return torch.where(true > 0, both / (true + named - both), torch.nan)

    def halos(self) -> Tensor:
        """Return which names (K,) find their class, but even more around it."""
        true, named, both = self._areas()
        return (both > HALO_RECALL * true) & (named > HALO_AREA * true)

    def _areas(self) -> list[Tensor]:
        """Count the patches (K,) of each class by the labels, by the names, and by both."""
        probabilities, labels = self._labeled()
        classes = probabilities.shape[1]
        predicted = torch.cat([probabilities, 1 - probabilities.sum(1, keepdim=True)], 1).argmax(1)
        return [ids.bincount(minlength=classes)[:classes] for ids in (labels, predicted, labels[labels == predicted])]

    def _labeled(self) -> tuple[Tensor, Tensor]:
        known = self.labels != IGNORE
        return self.probabilities[known], self.labels[known]


@dataclass(frozen=True)
class Trust:
    """How far the names are believed.

    Attributes:
        helping: (K,) bool, the classes with labels whose names have passed.
        alone: (K,) bool, the classes without labels that are learned from their names.
        blurred: (K,) bool, the classes whose borders the names may not move.
        power: of the probabilities of the `helping` names.
    """

    helping: Tensor
    alone: Tensor
    blurred: Tensor
    power: float

    @classmethod
    def of(
        cls,
        checks: Sequence[Check],
        shown: Tensor,
        named: Tensor,
        rest: int | None = None,
        without_outline: Collection[int] = (),
    ) -> Self:
        """Test the names; without `checks`, there is nothing but the names.

        Args:
            checks: the first is the most reliable, and the last is on the target. A name has to pass one of them.
            shown: (K,) bool, the classes that labels have taught.
            named: (K,) bool, the classes whose names may be used.
            rest, without_outline: the ids of the class for the rest, and of those that regions cannot draw.
        """
        if not checks:
            return cls(torch.zeros_like(named), named, torch.zeros_like(named), 0.0)
        tested = shown & named & torch.tensor([k != rest for k in range(len(named))])
        helping = torch.stack([check.passed() for check in checks]).any(0) & tested
        helping &= helping.sum() > 1  # one name has nothing to choose between
        power = POWER_PER_IOU * float((checks[0].iou() * helping)[tested].nanmean().nan_to_num())
        means = checks[0].by_class()
        steals = ((means > MAX_STOLEN) & (means > means.diagonal()[:, None])).any(0)
        blurred = checks[-1].halos() | torch.tensor([k in without_outline for k in range(len(named))])
        return cls(helping, named & ~shown & ~steals, blurred, min(MAX_POWER, power))

    def combine(self, learned: Tensor, names: Tensor) -> Tensor:
        """Combine the probabilities (K, H, W) that were learned from labels with those of the names."""
        helping, new = self.helping[:, None, None], names * self.alone[:, None, None]
        labels = learned.max(0).indices
        keeps_border = self.blurred[labels] | self.blurred[names.max(0).indices]
        names = torch.where(keeps_border, within_areas(names, labels), names)
        product = F.normalize(learned * (names + FLOOR) ** self.power * helping, 1, dim=0)
        weighed = torch.where(helping, (learned * helping).sum(0) * product, learned)
        return weighed * (1 - new.sum(0)) + new
