"""Measure how much the candidates' regions resemble their supposed classes, and list those that are disputed.

A region is a connected area of one class in a candidate's mask. A model of the source takes for its objects whatever
the source has never shown as background. A frozen encoder has seen such things, so its features tell a hydrant from the
persons of the source and from those on which all candidates agree. The background has no look, and so no regions.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple, final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.data.rest import rest_class
from crossfade.teachers.answers.marks import innermost, pixel_at
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.config import DISPUTED_LIKENESS
from crossfade.teachers.regions.similarity import DomainEmbeddings
from crossfade.teachers.select import varied_frames
from crossfade.teachers.vote.disputes import UNUSUAL, Dispute, Disputes
from crossfade.teachers.vote.predictions import Predict, grid_of

MIN_OVERLAP = 0.25
"""A candidate misses a region if it gives less of it the same class. With more, the two differ about its border."""
TRUST = 6
"""An agreed region counts as an example by its area, times its cosine with the source's examples to this power. All
candidates have learned the same source, so they also agree on look-alikes, such as dark hair for a pupil."""
MAX_PER_FRAME = 32
"""So many of a candidate's disputed regions in a frame are judged, the largest first."""
SAME_THING = 0.5
"""The cosine from which two regions of a class show the same kind of thing."""
MAX_GROUPS = 1000
"""Only so many of the largest regions can found a group, which keeps the time linear."""
EXAMPLE_FRAMES = 40
"""The most frames of each domain that give examples of the classes."""

Embeddings = Callable[[Domain, Sequence[Place]], DomainEmbeddings]
"""Embeds the patches of a domain around the mean of some frames."""
Masks = Mapping[str, NDArray[np.uint8]]
"""The class ids (H, W) of a frame, by the candidates' names."""


class _Regions(NamedTuple):
    """The R regions of a mask: each pixel's number (H, W), classes and areas (R,), and unit embeddings (R, C).

    Number 0 stands for all that is no region, and has the class 255.
    """

    numbers: NDArray[np.int64]
    classes: Tensor
    areas: Tensor
    embeddings: Tensor


class _Verdict(NamedTuple):
    """Whether a region with an embedding (C,) has the class `label`, as a person says."""

    label: int
    embedding: Tensor
    is_right: bool


@final
class RegionJudge:
    """Compares the regions of the candidates `names` in some frames of a target with examples of their classes."""

    def __init__(
        self, target: Domain, places: Sequence[Place], predict: Predict, names: Sequence[str], embeddings: Embeddings
    ) -> None:
        self._target, self._places, self._predict, self._names = target, places, predict, names
        self._examples, self._embeddings = spread_evenly(places, EXAMPLE_FRAMES), embeddings
        self._embed = embeddings(target, self._examples).of

    def disputes(self, source: Domain, source_frames: int, answers: Sequence[LabeledPoint] = ()) -> Disputes:
        """List the disputed regions; an answer settles those that resemble the region in which it lies."""
        examples = self._true_regions(source, source_frames)
        prototypes = self._prototypes(examples)
        areas: dict[str, Tensor] = {}
        found: list[tuple[Dispute, Tensor]] = []
        for frame, place in enumerate(self._places):
            masks, patches = self._masks(place), self._embed(place)
            for name, ids in masks.items():
                areas[name] = areas.get(name, 0) + torch.from_numpy(ids).flatten().bincount(minlength=IGNORE + 1)
                found += _disputed(self._regions(ids, patches), prototypes, masks, name, frame)
        found.sort(key=lambda each: -each[0].area)
        verdicts = [each for answer in answers if answer.place in self._places for each in self._verdicts(answer)]
        regions = [
            _settled(region, embedding, verdicts).model_copy(update={"group": group})
            for (region, embedding), group in zip(found, _groups(found), strict=True)
        ]
        classes = self._target.label_space.classes
        totals = {name: each[: len(classes)].tolist() for name, each in areas.items()}
        usual = _usual_likeness(examples)
        return Disputes(areas=totals, regions=regions, background=rest_class(classes), source_likeness=usual)

    def _true_regions(self, source: Domain, frames: int) -> list[_Regions]:
        places = spread_evenly(varied_frames(source, frames, labeled=True), EXAMPLE_FRAMES)
        embed, dropped = self._embeddings(source, places).of, np.zeros((0, 0), np.int64)  # the numbers are large
        return [self._regions(source.label_of(*at), embed(at))._replace(numbers=dropped) for at in places]

    def _prototypes(self, source: Sequence[_Regions]) -> Tensor:
        """Return each class's direction (256, C), scaled so that its agreed regions have a mean likeness of 1.

        It is NaN for a class without any: only these tell how far real things are from the source's.
        """
        labeled = F.normalize(_class_means(source))
        shared = (self._regions(_agreed(self._masks(at)), self._embed(at)) for at in self._examples)
        agreed = _class_means(_trusted(each, labeled) for each in shared)
        directions = labeled.nan_to_num() + F.normalize(agreed)
        return directions / (directions * agreed).sum(1, keepdim=True)

    def _regions(self, ids: NDArray[np.uint8], patches: Tensor) -> _Regions:
        numbers, classes = np.zeros(ids.shape, np.int64), [IGNORE]
        for k in sorted({*np.unique(ids).tolist()} - {IGNORE, rest_class(self._target.label_space.classes)}):
            count, own = cv2.connectedComponents((ids == k).view(np.uint8))
            numbers[own > 0] = own[own > 0] + len(classes) - 1
            classes += [k] * (count - 1)
        (height, width), (channels, rows, columns) = ids.shape, patches.shape
        patch = (np.arange(height) * rows // height)[:, None] * columns + np.arange(width) * columns // width
        pairs, pixels = map(torch.from_numpy, np.unique(patch * len(classes) + numbers, return_counts=True))
        parts = pixels[:, None] * patches.flatten(1).T[pairs // len(classes)]
        sums = torch.zeros(len(classes), channels).index_add(0, pairs % len(classes), parts)
        areas = torch.from_numpy(np.bincount(numbers.ravel()))
        return _Regions(numbers, torch.tensor(classes), areas, F.normalize(sums))

    def _masks(self, place: Place) -> Masks:
        found = self._predict(place, False).masks(grid_of(self._target.size))
        return {name: found[name] for name in self._names}

    def _verdicts(self, answer: LabeledPoint) -> list[_Verdict]:
        """Judge each candidate's region at an answer, which need not be disputed: the teacher has learned it."""
        found, patches = [], self._embed(answer.place)
        for ids in self._masks(answer.place).values():
            regions = self._regions(ids, patches)
            k = regions.numbers[pixel_at((answer.x, answer.y), ids.shape)]
            label = int(regions.classes[k])
            found.append(_Verdict(label, regions.embeddings[k].clone(), label == answer.label))
        return found


def _disputed(
    regions: _Regions, prototypes: Tensor, masks: Masks, name: str, frame: int
) -> list[tuple[Dispute, Tensor]]:
    """List those regions of the candidate `name` that another one misses or that are unlike their class."""
    numbers, areas = regions.numbers, regions.areas.numpy()
    likeness = (regions.embeddings * prototypes[regions.classes]).sum(1)
    misses = {
        other: np.bincount(numbers[ids == masks[name]], minlength=len(areas)) < MIN_OVERLAP * areas
        for other, ids in masks.items()
    }
    is_disputed = np.any([*misses.values(), (likeness < DISPUTED_LIKENESS).numpy()], 0)
    disputed = [k for k in np.argsort(-areas, kind="stable") if k and is_disputed[k]]
    found = []
    for k in disputed[:MAX_PER_FRAME]:
        region = Dispute(
            candidate=name,
            missed_by=tuple(other for other in misses if misses[other][k]),
            frame=frame,
            point=innermost(numbers == k),
            label=int(regions.classes[k]),
            area=int(areas[k]),
            likeness=round(float(likeness[k]), 3) if likeness[k].isfinite() else None,
        )
        found.append((region, regions.embeddings[k].clone()))
    return found


def _settled(region: Dispute, embedding: Tensor, verdicts: Sequence[_Verdict]) -> Dispute:
    alike = [(float(each.embedding @ embedding), each.is_right) for each in verdicts if each.label == region.label]
    cosine, is_right = max(alike, default=(0.0, False))
    return region.model_copy(update={"answer": is_right}) if cosine >= SAME_THING else region


def _groups(found: Sequence[tuple[Dispute, Tensor]]) -> list[int]:
    """Give each region the position of the first one of its class that shows the same kind of thing."""
    if not found:
        return []
    labels, embeddings = torch.tensor([each.label for each, _ in found]), torch.stack([each for _, each in found])
    groups, is_free = torch.arange(len(found)), torch.ones(len(found), dtype=torch.bool)
    for first in range(min(len(found), MAX_GROUPS)):
        if is_free[first]:
            members = is_free & (labels == labels[first]) & (embeddings @ embeddings[first] >= SAME_THING)
            groups[members], is_free[members] = first, False
    return groups.tolist()


def _agreed(masks: Masks) -> NDArray[np.uint8]:
    ids = np.stack([*masks.values()])
    return np.where((ids == ids[0]).all(0), ids[0], np.uint8(IGNORE))


def _trusted(regions: _Regions, examples: Tensor) -> _Regions:
    """Weigh the areas of regions by their cosine with the `examples` (256, C), unless their class has none."""
    cosines = (regions.embeddings * examples[regions.classes]).sum(1).nan_to_num(1.0)
    return regions._replace(areas=regions.areas * cosines.clamp(min=0.01) ** TRUST)


def _usual_likeness(frames: Sequence[_Regions]) -> dict[int, float]:
    """Compare each true region with the others of its class, and return each class's quantile at `UNUSUAL`."""
    classes, areas = torch.cat([each.classes for each in frames]), torch.cat([each.areas for each in frames])
    embeddings, usual = torch.cat([each.embeddings for each in frames]), {}
    for k in sorted({*classes.tolist()} - {IGNORE}):
        own, shares = embeddings[classes == k], F.normalize(areas[classes == k].float(), 1, 0)
        mean = shares @ own
        likeness = (own * F.normalize(mean - shares[:, None] * own, eps=1e-4)).sum(1) / mean.norm().clamp(min=1e-4)
        lowest, order = likeness.sort()
        usual[k] = round(float(lowest[shares[order].cumsum(0) >= UNUSUAL][0]), 3)
    return usual


def _class_means(frames: Iterable[_Regions]) -> Tensor:
    """Average the embeddings of each class's regions (256, C), by their areas; NaN for a class without any."""
    sums, areas = torch.zeros(()), torch.zeros(())
    for each in frames:
        weights = F.one_hot(each.classes, IGNORE + 1).T * each.areas.float()
        sums, areas = sums + weights @ each.embeddings, areas + weights.sum(1, keepdim=True)
    return sums / areas
