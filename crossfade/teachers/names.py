"""Weigh what the class names say about the target against what was learned from labels, without labels of the target.

Names and a narrow source make different mistakes, so the product of their probabilities beats both. But names fail on
parts, on backgrounds and where they mislead. Each name is therefore tested where the classes are known: on the labeled
source, and against the predictions for the target. A name that fails has no influence, and its class neither gains nor
loses by the other names. The names that pass count the more, the better they segment the source.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import IGNORE

NEIGHBORS, CANDIDATES = 24, 6000
"""A patch is blended with so many similar ones, out of so many random patches of all frames."""
SHARPNESS, SHARE_OF_OTHERS = 10.0, 0.5
"""The factor of the cosine in the softmax that weighs these neighbors, and their share in the result."""
CENTERING = 0.5
"""The share of a phrase's mean logit in a domain that is subtracted, because some phrases match everything a little."""
POWER_PER_IOU, MAX_POWER = 2.0, 1.0
"""The names' probabilities get a power of this many times their mean IoU on the source, up to a limit."""
MAX_STOLEN = 0.25
"""The mean probability that the name of an unlabeled class may have on another class, unless that one's is higher."""


def smoothed_across_frames(scores: Tensor, features: Sequence[Tensor]) -> Tensor:
    """Blend the logits (N, P, h, w) of N frames with those of similar patches in the other frames.

    An image-text model calls the water around a diver "diver", and that around a fish "fish". Over many frames, only
    "water" is left. `features` (C, h, w) of each frame tell which patches are similar.
    """
    if len(scores) < 2:
        return scores
    center = torch.stack([each.float().mean((1, 2)) for each in features]).mean(0)

    def directions(frame: int) -> Tensor:
        return F.normalize(features[frame].flatten(1).T.float() - center, dim=1)

    flat = scores.flatten(2).transpose(1, 2)
    drawn = [torch.randperm(flat.shape[1])[: max(NEIGHBORS, CANDIDATES // len(flat))] for _ in flat]
    keys = torch.cat([directions(k)[own] for k, own in enumerate(drawn)])
    values = torch.cat([flat[k, own] for k, own in enumerate(drawn)])
    frames, result = torch.arange(len(flat)).repeat_interleave(len(drawn[0])), torch.empty_like(flat)
    for k in range(len(flat)):
        similarity = (directions(k) @ keys.T).float().masked_fill_(frames == k, -torch.inf)
        similarity, nearest = similarity.topk(min(NEIGHBORS, len(drawn[0])), sorted=False)
        theirs = ((SHARPNESS * similarity).softmax(1)[..., None] * values[nearest]).sum(1)
        result[k] = flat[k].lerp(theirs, SHARE_OF_OTHERS)
    return result.transpose(1, 2).reshape(scores.shape)


def name_probabilities(scores: Tensor, counts: Sequence[int]) -> Tensor:
    """Turn the logits (N, P) of phrases for one domain's patches into probabilities (N, K) of classes.

    Class k has the next `counts[k]` phrases, and takes the best of them. Any phrases that are left stand for all that
    has no name; their probability is not returned.
    """
    groups = (scores - CENTERING * scores.mean(0)).split([*counts, scores.shape[1] - sum(counts)], 1)
    never = scores.new_full((len(scores),), -torch.inf)
    return torch.stack([group.amax(1) if group.shape[1] else never for group in groups], 1).softmax(1)[:, :-1]


class Check(NamedTuple):
    """The names' probabilities (N, K) for some patches, and the classes (N,) that they are tested against."""

    probabilities: Tensor
    labels: Tensor

    def by_class(self) -> Tensor:
        """Return the mean probability (K, K) of each name (column) on the patches of each class (row)."""
        probabilities, labels = self._labeled()
        classes = probabilities.shape[1]
        sums = probabilities.new_zeros(classes, classes).index_add(0, labels, probabilities)
        return sums / labels.bincount(minlength=classes).clamp(min=1)[:, None]

    def passed(self) -> Tensor:
        """Return which names (K,) match their own class better than any other."""
        means = self.by_class()
        return (means.diagonal() >= means.amax(0)) & (means.diagonal() > 0)

    def iou(self) -> Tensor:
        """Return the IoU (K,) of the names' segmentation."""
        probabilities, labels = self._labeled()
        classes = probabilities.shape[1]
        predicted = torch.cat([probabilities, 1 - probabilities.sum(1, keepdim=True)], 1).argmax(1)
        both = labels[labels == predicted].bincount(minlength=classes)
        either = labels.bincount(minlength=classes) + predicted.bincount(minlength=classes + 1)[:classes] - both
        return both / either.clamp(min=1)

    def _labeled(self) -> tuple[Tensor, Tensor]:
        known = self.labels != IGNORE
        return self.probabilities[known], self.labels[known]


@dataclass(frozen=True)
class Trust:
    """How far the names are believed.

    Attributes:
        helping: (K,) bool, the classes with labels whose names have passed.
        alone: (K,) bool, the classes without labels that are learned from their names.
        power: of the probabilities of the `helping` names.
    """

    helping: Tensor
    alone: Tensor
    power: float

    @classmethod
    def of(cls, checks: Sequence[Check], shown: Tensor, named: Tensor) -> Self:
        """Test the names; without `checks`, there is nothing but the names.

        Args:
            checks: the first is the most reliable, and a name has to pass one of them.
            shown: (K,) bool, the classes that labels have taught.
            named: (K,) bool, the classes whose names may be used.
        """
        if not checks:
            return cls(torch.zeros_like(named), named, 0.0)
        helping = torch.stack([check.passed() for check in checks]).any(0) & shown & named
        power = POWER_PER_IOU * float(checks[0].iou()[helping].sum()) / max(1, int((shown & named).sum()))
        means = checks[0].by_class()
        steals = ((means > MAX_STOLEN) & (means > means.diagonal()[:, None])).any(0)
        return cls(helping, named & ~shown & ~steals, min(MAX_POWER, power))

    def combine(self, learned: Tensor, names: Tensor) -> Tensor:
        """Combine the probabilities (N, K) that were learned from labels with those of the names."""
        tiny = torch.finfo(learned.dtype).tiny
        product = learned * names.clamp(min=1e-9) ** self.power * self.helping
        share = (learned * self.helping).sum(1, keepdim=True)
        weighed = torch.where(self.helping, share * product / product.sum(1, keepdim=True).clamp(min=tiny), learned)
        new = names * self.alone
        return weighed * (1 - new.sum(1, keepdim=True)) + new
