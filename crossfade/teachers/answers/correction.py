"""Correct a foundation teacher by a person's answers, in closed form.

A ridge regression on the encoder's features fits what the teacher's probabilities lack in the answered regions and
patches. Its prediction is added everywhere, and votes in the regions. An answer therefore changes all that looks like
it, in all frames at once. The constants were chosen with simulated answers on the first halves of seven sets.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple, final

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.models.frame.base import best_classes, upsample
from crossfade.teachers.answers.marks import Mark, coverage, painted, remaining_marks
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.outlines import Outlines

MAX_FRAMES = 60
"""The largest number of frames on which the principal components are estimated, and about which a lesson asks."""
CACHED_FRAMES = 4 * MAX_FRAMES
"""The largest number of frames that are kept in memory."""
COMPONENTS, SAMPLED_PATCHES = 256, 4000
"""How many principal components of the features the regression reads, and on how many patches they are estimated."""
INTERCEPT = 0.3
"""The constant feature. Through it, a few answers shift a class that the teacher sees too often everywhere."""
ANSWER_WEIGHT = 0.3
"""How much an answer counts against the head's own prediction."""
RIDGE = 0.6
"""The penalty, for answers of weight 1. A weaker one lets single wrong answers harm a good teacher."""
REGION_WEIGHT = 4.0
"""A region or a line counts as so many points."""
TEMPERATURE = 2.0
"""Softens the teacher's probabilities, because a head that has learned from its own labels is overconfident."""
MIN_TRUST, HALF_TRUST = 0.3, 40
"""The weight of the teacher's probabilities falls from 1 toward the first, and is halfway after so many points."""
SHARPNESS = 8.0
"""The factor in the softmax that turns corrected scores into probabilities."""
MIN_KEPT = 0.6
"""The fraction of the more confident half of a class's predictions that has to survive the vote in regions."""


class Frame(NamedTuple):
    """What the regression reads of a frame: `vectors` (h, w, D), and the teacher's `probabilities` (K, 2h, 2w)."""

    vectors: Tensor
    probabilities: Tensor

    @property
    def grid(self) -> tuple[int, int]:
        """The rows and columns of patches."""
        return self.vectors.shape[0], self.vectors.shape[1]

    @property
    def patches(self) -> Tensor:
        """The vector and then the probabilities (h * w, D + K) of each patch."""
        return torch.cat([self.vectors.flatten(0, 1), F.avg_pool2d(self.probabilities, 2).flatten(1).T], 1)


def region_weights(means: Tensor) -> Tensor:
    """Weigh the mean vectors (N, D) of regions so that a varied one, whose mean is short, is fitted as well as any."""
    return REGION_WEIGHT / means.square().sum(1)


@dataclass(frozen=True)
class Correction:
    """A solved regression. It may have more classes than the teacher.

    Attributes:
        trust: the weight of the teacher's probabilities.
        weights: (D, K), from the vectors of patches to what is added.
        covariance: (D, D) of the weights; it is large in the directions that no answer covers.
        marks: the answers that count, by their frames.
    """

    trust: float
    weights: Tensor
    covariance: Tensor
    marks: Mapping[Place, Sequence[Mark]]

    def scores(self, frame: Frame) -> Tensor:
        """Compute the corrected scores (K, 2h, 2w) of a frame, which are roughly probabilities."""
        known, height, width = frame.probabilities.shape
        scores = upsample((frame.vectors @ self.weights).permute(2, 0, 1)[None], (height, width))[0].contiguous()
        scores[:known] += self.trust * frame.probabilities
        return scores


@final
class Corrector:
    """Solves the regression for a teacher and a target; all of it runs on the CPU."""

    def __init__(self, outlines: Outlines, target: Domain, frames: Sequence[Place]) -> None:
        """Find the principal components of some `frames`."""
        self.outlines = outlines
        self.target = target
        self.places = spread_evenly(frames, MAX_FRAMES)
        network = outlines.network
        generator = torch.Generator().manual_seed(0)
        patches = (each.flatten(1).T for each in network.each(network.features.of, target, self.places, "features"))
        count = -(-SAMPLED_PATCHES // len(self.places))
        sample = torch.cat([each[torch.randperm(len(each), generator=generator)[:count]] for each in patches]).float()
        deviation, self._mean = torch.std_mean(sample, 0, correction=0)
        deviation = deviation.clamp(min=1e-4)
        with torch.random.fork_rng(devices=[]):
            torch.default_generator.manual_seed(0)
            _, _, axes = torch.svd_lowrank((sample - self._mean) / deviation, min(COMPONENTS, *sample.shape))
        self._axes = axes / deviation[:, None]
        self.frame = lru_cache(CACHED_FRAMES)(self._read)
        self.coarse_regions = lru_cache(CACHED_FRAMES)(self._shrink_regions)
        self._examples = lru_cache(CACHED_FRAMES)(self._list_examples)

    def solve(self, points: Sequence[LabeledPoint]) -> Correction:
        """Fit the regression to answers. One with the label 255, "can't tell", only says where not to ask again."""
        by_frame = defaultdict(list)
        dimensions = self._axes.shape[1] + 1
        for point in points:
            by_frame[point.place].append(point)
        examples = {place: self._examples(*own) for place, own in by_frame.items()}
        marks = {place: own for place, (own, _) in examples.items()}
        named = [mark.point for own in marks.values() for mark in own if mark.point.label != IGNORE]
        evidence = sum(REGION_WEIGHT if point.region else 1.0 for point in named)
        trust = MIN_TRUST + (1 - MIN_TRUST) * HALF_TRUST / (HALF_TRUST + evidence)

        known = self.outlines.network.frame.num_classes
        columns = [dimensions, known, 1, 1]
        rows = torch.cat([torch.zeros(0, sum(columns)), *(own for _, own in examples.values())])
        vectors, probabilities, weights, labels = rows.split(columns, 1)
        lacking = (labels == torch.arange(max([known, *(point.label + 1 for point in named)]))).float()
        lacking[:, :known] -= trust * probabilities
        penalty = RIDGE / ANSWER_WEIGHT * torch.eye(dimensions)
        weighted = (vectors * weights * (labels != IGNORE)).T
        solved = torch.linalg.solve(penalty + weighted @ vectors, weighted @ lacking)
        return Correction(trust, solved, torch.linalg.inv(penalty + (vectors * weights).T @ vectors), marks)

    def _read(self, place: Place) -> Frame:
        features = self.outlines.network.embed(self.target, place)
        vectors = F.normalize((features.permute(1, 2, 0).float() - self._mean) @ self._axes, dim=-1)
        probabilities = (self.outlines.network.logits(features).cpu() / TEMPERATURE).softmax(0)
        return Frame(F.pad(vectors, (0, 1), value=INTERCEPT), probabilities)

    def _shrink_regions(self, place: Place) -> Regions:
        rows, columns = self.frame(place).grid
        return self.outlines.voters(self.target, place).at((2 * rows, 2 * columns))

    def _list_examples(self, *points: LabeledPoint) -> tuple[list[Mark], Tensor]:
        """Return the marks of one frame, and their examples: rows as in `Frame.patches`, with a weight and a label."""
        frame = self.frame(points[0].place)
        marks = remaining_marks(points, frame.grid)
        patches = frame.patches
        examples = []
        for point, mask in marks:
            cells = torch.from_numpy(coverage(mask, frame.grid)).flatten()
            mean = (cells / cells.sum())[None] @ patches
            rows = mean if point.region else patches[cells > 0]
            # A line is as deliberate as a region, and has to overrule a teacher that is sure; a point may be a slip.
            total = float(region_weights(mean[:, : frame.vectors.shape[2]])) if point.region or point.stroke else 1.0
            weight = total / len(rows)
            examples.append(torch.cat([rows, torch.tensor([weight, point.label]).expand(len(rows), 2)], 1))
        return marks, torch.cat(examples)


@final
class Corrected:
    """The labels of a teacher with some answers, as a lesson shows them and as the head then learns them.

    Attributes:
        outlines: those of the teacher, in which points and lines may have taught further classes without an outline.
    """

    def __init__(self, corrector: Corrector, points: Sequence[LabeledPoint]) -> None:
        self._corrector = corrector
        self.correction = corrector.solve(points)
        self._votes = {place: self._vote(place) for place in corrector.places}
        by_hand = {point.label for point in points if not point.region} - {IGNORE}
        parts = corrector.outlines.parts | erased_classes([*self._votes.values()], by_hand)
        self.outlines = replace(corrector.outlines, parts=parts)

    def labels(self, place: Place, size: tuple[int, int] | None = None, wary: bool = False) -> NDArray[np.uint8]:
        """Compute the class ids (H, W) of a frame, at `size`, or else at twice that of its patches' grid.

        If `wary`, an answer that its look-alikes outvote is not painted. Most are slips, which a head would memorize.
        """
        own, voted = self._votes.get(place) or self._vote(place)
        if size is None:
            redrawn = self.outlines.keep_parts(own, voted)
        else:
            redrawn = self.outlines.redraw(upsample(own[None], size)[0], self._corrector.target, place)
        marks = [mark for mark in self.correction.marks.get(place, ()) if not wary or _prevails(mark, own)]
        return painted(best_classes(redrawn[None])[0].byte().numpy(), marks)

    def _vote(self, place: Place) -> tuple[Tensor, Tensor]:
        own = (SHARPNESS * self.correction.scores(self._corrector.frame(place))).softmax(0)
        return own, self._corrector.coarse_regions(place).vote(own)


def erased_classes(votes: Sequence[tuple[Tensor, Tensor]], among: Collection[int]) -> set[int]:
    """Find which of some classes regions erase, by the probabilities (K, H, W) of frames before and after the vote."""
    if not among:
        return set()
    found = [(*own.max(0), voted.max(0).indices) for own, voted in votes]
    confidence, before, after = (torch.stack(maps).flatten() for maps in zip(*found, strict=True))
    erased = set()
    for k in {*before.unique().tolist()} & {*among}:
        own = (before == k).nonzero().flatten()
        sure = own[confidence[own] >= confidence[own].median()]
        if (after[sure] == k).float().mean() < MIN_KEPT:
            erased.add(k)
    return erased


def _prevails(mark: Mark, probabilities: Tensor) -> bool:
    cells = torch.from_numpy(coverage(mark.mask, (probabilities.shape[1], probabilities.shape[2])))
    return int((probabilities * cells).sum((1, 2)).argmax()) == mark.point.label
