"""Weigh what the class names say about the target against what was learned from labels, without labels of the target.

Names and a narrow source make different mistakes, so the product of their probabilities beats both. But names fail on
parts, on jargon and where they mislead. Each name therefore gets one weight, from how well it segments its class where
that is known: on the labeled source, and in a first head's predictions for the target.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.label_space import IGNORE
from crossfade.teachers.rules import Rules

NOTICEABLE = 0.5
"""With no more than this weight, the name of an unlabeled class wins no pixel, and that of a labeled one few."""
MAX_EXPONENT = 2.0
"""The largest exponent of a name's probability."""
FLOOR = 0.05
"""What is added to a name's probability, so that no name overrules a head that is sure."""


class Check(NamedTuple):
    """The names' probabilities (N, K) for some labeled patches, and the classes (N,) that they are tested against."""

    probabilities: Tensor
    labels: Tensor

    @classmethod
    def of(cls, probabilities: Tensor, labels: Tensor) -> Self:
        """Take the probabilities (N, K, h, w) and classes (N, h, w) of whole frames."""
        known = labels != IGNORE
        return cls(probabilities.movedim(1, -1)[known], labels[known])

    def by_class(self) -> Tensor:
        """Return the mean probability (K, K) of each name (column) on the patches of each class (row)."""
        classes = self.probabilities.shape[1]
        sums = self.probabilities.new_zeros(classes, classes).index_add(0, self.labels, self.probabilities)
        return sums / self.labels.bincount(minlength=classes).clamp(min=1)[:, None]

    def iou(self) -> Tensor:
        """Return the IoU (K,) of the names' segmentation; 0 for a class without patches."""
        classes = self.probabilities.shape[1]
        nameless = 1 - self.probabilities.sum(1, keepdim=True)
        predicted = torch.cat([self.probabilities, nameless], 1).argmax(1)
        hits = self.labels[self.labels == predicted]
        true, named, both = (ids.bincount(minlength=classes)[:classes] for ids in (self.labels, predicted, hits))
        return both / (true + named - both).clamp(min=1)


@dataclass(frozen=True)
class NameWeights:
    """How much each name counts. Both weights (K,) are 0 for the classes that the other is for.

    Attributes:
        labeled: the exponents of the names' probabilities, for the classes that labels have taught.
        unlabeled: their factors, for the other classes.
    """

    labeled: Tensor
    unlabeled: Tensor

    @classmethod
    def of(cls, checks: Sequence[Check], taught: Tensor, named: Tensor, background: int | None, rules: Rules) -> Self:
        """Test the names; without `checks`, there is nothing but the names.

        A labeled class gets its best IoU. The name of an unlabeled one loses what it wrongly takes from another class.

        Args:
            checks: the first is the most reliable.
            taught: (K,) bool, the classes that labels have taught.
            named: (K,) bool, the classes whose names may be used.
            background: its id. A name knows what there is but not where it ends, so none moves this border.
        """
        if not checks:
            return cls(torch.zeros(len(named)), named.float())
        iou = torch.stack([check.iou() for check in checks]).amax(0) * (taught & named)
        if background is not None:
            iou[background] = 0
        taken = checks[0].by_class().amax(0)
        exponents = (rules.name_weight * iou).clamp(max=MAX_EXPONENT)
        return cls(exponents, (1 - taken) * (named & ~taught))

    @property
    def counts(self) -> Tensor:
        """Which names (K,) have a noticeable effect; a single one for a labeled class has nothing to choose from."""
        labeled = self.labeled > NOTICEABLE
        return (labeled & (labeled.sum() > 1)) | (self.unlabeled > NOTICEABLE)

    def combine(self, learned: Tensor, names: Tensor) -> Tensor:
        """Combine the probabilities (K, H, W) that were learned from labels with those of the names."""
        exponents = self.labeled[:, None, None]
        evidence = (names + FLOOR).log()
        # Against their weighted mean, so that a class whose name has no weight neither gains nor loses by the others.
        evidence -= (F.normalize(learned * exponents, 1, dim=0) * evidence).sum(0)
        weighed = F.normalize(learned * (exponents * evidence).exp(), 1, dim=0)
        new = names * self.unlabeled[:, None, None]
        return weighed * (1 - new.sum(0)) + new
