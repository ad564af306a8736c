"""The disputed regions of the candidates, as the stage `candidates` stores them, and the scores from them."""

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from copy import deepcopy
from typing import Self

import cv2
import numpy as np
from numpy.typing import NDArray
from pydantic import BaseModel

from crossfade.teachers.answers.marks import Corner, pixel_at

SOFTNESS = 0.05
"""The odds that a region has its class grow by a factor of e with so much likeness."""
UNUSUAL = 0.1
"""So much of a class may be unlike it and still be true, such as an object in an overexposed frame."""


class Dispute(BaseModel, frozen=True):
    """A connected area of one class in the mask of a `candidate`, which is `missed_by` others or unlike its class.

    Attributes:
        frame: its position among the frames that the teacher chooses.
        point: (x, y) deep inside it, as fractions of the frame's width and height.
        area: in cells of the vote.
        likeness: to the class `label`; its examples in the target have 1 on average. None if it has none there.
        answer: whether it has that class, if a person has answered about a region like it.
        group: a number that it shares with the regions like it.
    """

    candidate: str
    missed_by: tuple[str, ...]
    frame: int
    point: Corner
    label: int
    area: int
    likeness: float | None
    answer: bool | None = None
    group: int = 0

    def belief(self, min_likeness: float) -> float | None:
        """Return how sure it is that the region has its class, in [0, 1]; None without any evidence."""
        if self.answer is not None:
            return float(self.answer)
        return None if self.likeness is None else (1 + math.tanh((self.likeness - min_likeness) / SOFTNESS / 2)) / 2

    def mask(self, ids: NDArray[np.uint8]) -> NDArray[np.bool_]:
        """Find the region (h, w) in its candidate's class ids."""
        _, numbers = cv2.connectedComponents((ids == self.label).view(np.uint8))
        return np.asarray((numbers == numbers[pixel_at(self.point, ids.shape)]) & (ids == self.label))


class Disputes(BaseModel):
    """The disputed `regions`, the largest first, and the whole `areas` that each candidate gives each class.

    Attributes:
        background: the id of the class that takes all other things, if there is one.
        source_likeness: for each class of the source, the likeness that all but the `UNUSUAL` of its true regions have
            there. It is low if the encoder cannot tell the class, and a low likeness then proves nothing.
    """

    areas: dict[str, list[int]] = {}
    regions: list[Dispute] = []
    background: int | None = None
    source_likeness: dict[int, float] = {}

    def rejected(self, false_likeness: float) -> list[Dispute]:
        """List the look-alikes, which go to the background: they are unlike their class, and nobody confirms it."""
        if self.background is None:
            return []
        judged = [(each.likeness, each) for each in self.regions if each.likeness is not None and not each.answer]
        limits = {k: min(usual, false_likeness) for k, usual in self.source_likeness.items()}
        unlike = [each for likeness, each in judged if likeness < limits.get(each.label, -math.inf)]
        shares: defaultdict[tuple[str, int], float] = defaultdict(float)
        for each in unlike:
            shares[each.candidate, each.label] += each.area / self.areas[each.candidate][each.label]
        return [each for each in unlike if shares[each.candidate, each.label] >= UNUSUAL]

    def without(self, regions: Iterable[Dispute]) -> Self:
        """Return the disputes as if the candidates had not found some of the regions."""
        gone, areas = {*regions}, deepcopy(self.areas)
        for each in gone:
            areas[each.candidate][each.label] -= each.area
        return self.model_copy(update={"areas": areas, "regions": [each for each in self.regions if each not in gone]})

    def region_scores(self, min_likeness: float, classes: Sequence[int]) -> dict[str, float]:
        """Estimate each candidate's mIoU in some classes as if its borders were exact.

        It loses by its regions that are unlike their class, and by missing those of the others that are like theirs.
        A mistake that all share tells none of them apart.
        """
        names, areas = [*self.areas], np.array([*self.areas.values()], float)
        invented, missed = np.zeros_like(areas), np.zeros((len(names), *areas.shape))
        for each in self.regions:
            if each.missed_by and (belief := each.belief(min_likeness)) is not None:
                finder = names.index(each.candidate)
                invented[finder, each.label] += (1 - belief) * each.area
                missed[finder, [*map(names.index, each.missed_by)], each.label] += belief * each.area
        missed = missed.max(0)  # several finders have mostly found the same things
        errors = ((invented + missed) / (areas + missed).clip(1))[:, [k for k in classes if areas[:, k].any()]]
        return dict(zip(names, (1 - errors.sum(1) / max(1, errors.shape[1])).tolist(), strict=True))
