"""Choose the region whose class would teach most about all frames.

That is the one whose answer removes the most variance from the correction (A-optimal design). A place counts more if
its two best classes are close, and if its class is rare, because mIoU weighs all classes alike.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Place
from crossfade.data.label_space import IGNORE
from crossfade.teachers.answers.correction import Corrected, Corrector, Frame, region_weights
from crossfade.teachers.answers.marks import Corner, Mark, coverage, pixel_at
from crossfade.teachers.regions.masks import Regions

PATCHES = 2000
"""The number of patches that stand for all frames, and that are asked about where regions do not help."""
USUAL_AREA, MAX_AREA, AREA_POWER = 0.02, 0.1, 0.25
"""A region counts by this power of its area relative to the usual one, up to a limit."""
POINT_FACTOR, PART_FACTOR = 0.05, 0.5
"""How much a single patch counts beside that, and one of a class without an outline."""
MIN_PART, UNITY_POWER = 0.2, 3
"""A region counts by this power of its likeness to the least similar region that fills such a fraction of it."""
CLOSENESS = 3.0
"""The interest in a place falls exponentially, by this factor, with the lead of its best class."""
MIN_CLASS_SHARE = 0.005
"""A class that is predicted for a smaller fraction of the patches is asked about as if it had this fraction."""
OVERLAP = 0.5
"""What overlaps an answer by more than this fraction of either is not asked, because it would replace that answer."""
DOUBT = 1e12
"""The least worth of a doubt of the vote, which no other question reaches."""


class Question(NamedTuple):
    """The `worth` of an answer about a frame's `region`, or without one, about the patch at `corner`."""

    worth: float
    frame: int
    region: int | None
    corner: Corner


class _Candidates(NamedTuple):
    """N regions and then patches: `rows` as in `Frame.patches`, and how far they `cover` (N, h * w) each patch."""

    rows: Tensor
    cover: Tensor
    factors: Tensor
    is_patch: Tensor


@final
class Questions:
    """All that can be asked about some frames, which are known by their positions."""

    def __init__(
        self,
        corrector: Corrector,
        places: Sequence[Place],
        regions: Callable[[int], Regions],
        doubts: Sequence[tuple[Place, Corner]] = (),
    ) -> None:
        """The `doubts` of a vote are points that come before all other questions, in their order."""
        self._doubts = [(places.index(place), corner) for place, corner in doubts]
        self._places = places
        self._grid = corrector.frame(places[0]).grid
        count = -(-PATCHES // len(places))
        generator = torch.Generator().manual_seed(0)
        frames = [_candidates(corrector.frame(place), regions(k), count, generator) for k, place in enumerate(places)]
        self._sizes = [len(each.rows) for each in frames]
        self._all = _Candidates(*map(torch.cat, zip(*frames, strict=True)))

    def best(self, corrected: Corrected) -> list[Question]:
        """Find the best question of each frame; its worth is 0 if everything there has an answer."""
        columns = (each.split(self._sizes) for each in (self._worth(corrected), self._all.cover, self._all.is_patch))
        questions = []
        for frame, (place, worth, cover, is_patch) in enumerate(zip(self._places, *columns, strict=True)):
            for mark in corrected.correction.marks.get(place, ()):
                worth[self._answered(cover, mark)] = 0
            best = int(worth.argmax())
            row, column = divmod(int(cover[best].argmax()), self._grid[1])
            corner = round((column + 0.5) / self._grid[1], 4), round((row + 0.5) / self._grid[0], 4)
            questions.append(Question(float(worth[best]), frame, None if is_patch[best] else best, corner))
        for rank, (frame, corner) in enumerate(reversed(self._doubts), 1):
            marks = corrected.correction.marks.get(self._places[frame], ())
            if not any(mark.mask[pixel_at(corner, mark.mask.shape)] for mark in marks):
                questions[frame] = Question(rank * DOUBT, frame, None, corner)
        return questions

    def _worth(self, corrected: Corrected) -> Tensor:
        correction = corrected.correction
        is_patch = self._all.is_patch
        vectors, probabilities = self._all.rows.tensor_split([len(correction.weights)], 1)
        scores = F.pad(vectors @ correction.weights, (0, 1), value=-1.0)  # there may be one class only
        scores[:, : probabilities.shape[1]] += correction.trust * probabilities
        (first, second), (best, _) = (part.unbind(1) for part in scores.topk(2))
        shares = best[is_patch].bincount(minlength=scores.shape[1]) / is_patch.sum()
        interest = shares.clamp(min=MIN_CLASS_SHARE)[best] ** -0.5 * torch.exp(CLOSENESS * (second - first))
        moved = vectors @ correction.covariance
        patches = vectors[is_patch]
        removed = ((moved @ (patches.T * interest[is_patch] @ patches)) * moved).sum(1)
        removed /= torch.where(is_patch, 1.0, 1 / region_weights(vectors)) + (moved * vectors).sum(1)
        is_part = is_patch & torch.isin(best, torch.tensor([*corrected.outlines.parts]))
        return self._all.factors.masked_fill(is_part, PART_FACTOR) * interest * removed

    def _answered(self, cover: Tensor, mark: Mark) -> Tensor:
        """Tell which candidates a mark settles. After "can't tell", the parts of a region may still be clear."""
        cells = torch.from_numpy(coverage(mark.mask, self._grid)).flatten()
        own = cells * len(cells) / mark.mask.size if mark.point.region else cells.clamp(max=1)
        either = torch.maximum if mark.point.label == IGNORE else torch.minimum
        return cover.minimum(own).sum(1) > OVERLAP * either(cover.sum(1), own.sum())


def next_question(questions: Sequence[Question], frame: int) -> Question:
    """Return the best question in any other frame than one, unless that is the only frame."""
    return max((each for each in questions if each.frame != frame), default=questions[frame])


def _candidates(frame: Frame, regions: Regions, count: int, generator: torch.Generator) -> _Candidates:
    """List the regions of a frame, and `count` patches that do not lie on its edge."""
    patches = frame.patches
    positions = torch.arange(len(patches)).view(frame.grid)
    inner = (positions[1:-1, 1:-1] if min(frame.grid) > 2 else positions).flatten()
    drawn = inner[torch.randperm(len(inner), generator=generator)[:count]]
    cover = F.adaptive_avg_pool2d((regions.logits[:, None] > 0).float(), frame.grid).flatten(1)
    means = F.normalize(cover, 1, dim=1) @ patches
    uniform = _uniformity(means[:, : frame.vectors.shape[2] - 1], cover)
    factors = (regions.areas.clamp(max=MAX_AREA) / USUAL_AREA) ** AREA_POWER * regions.quality * uniform
    return _Candidates(
        torch.cat([means, patches[drawn]]),
        torch.cat([cover, F.one_hot(drawn, len(patches))]),
        F.pad(factors, (0, len(drawn)), value=POINT_FACTOR),
        torch.arange(len(means) + len(drawn)) >= len(means),
    )


def _uniformity(means: Tensor, cover: Tensor) -> Tensor:
    """Rate regions from 0 to 1. One that holds several things has a short mean vector, and is unlike its own parts."""
    areas = cover.sum(1)
    directions = F.normalize(means)
    shared = cover.sqrt() @ cover.sqrt().T
    is_part = (shared > (1 - MIN_PART) * areas) & (shared > MIN_PART * areas[:, None])
    likeness = F.pad((directions @ directions.T).masked_fill(~is_part, 1), (0, 1), value=1.0)  # there may be no region
    rating: Tensor = means.norm(dim=1) * likeness.amin(1).clamp(min=0) ** UNITY_POWER
    return rating
