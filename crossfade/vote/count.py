"""Decide on the target itself whose pseudo-labels to trust: the teacher's or a student's.

Each candidate segments some frames twice, as they are and zoomed in. One that guesses, or that cannot resolve a class,
contradicts itself, so the mIoU between its two masks ranks the candidates much as true labels would (see also Talks
and Kreshuk, arXiv 2503.00450). The candidates then vote, and the best ones have most of the weight.

Where a few frames have true labels, the mIoU on them is half of the score. Alone, it would favor a candidate that has
memorized these frames.

The redrawn teacher gets the teacher's steadiness. Two models together are steadier than each, even where they are
less accurate, so a score of its own would favor it.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Self

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.spacing import spread_evenly
from crossfade.data.views import Zoomed, zoomed_labels
from crossfade.inference.enlarging import labels_at
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import upsample
from crossfade.teachers.base import Teacher
from crossfade.teachers.candidates import TAUGHT, Candidates
from crossfade.teachers.overview import labeled_places

JUDGED_FRAMES = 8
"""The largest number of frames that the candidates are scored on."""
SHARPNESS = 6
"""A candidate's weight is 1 − its score to the minus this power, so 12 % more errors halve it."""
MIN_WEIGHT = 0.03
"""A candidate with less of the vote is not worth its time."""
DISPUTE = 0.2
"""A pixel stays unlabeled if the students give a rarer class this fraction of the winner's votes. A model of the source
overlooks a rare class more often than it invents one, and training on its own labels would erode the class. Their doubt
is weighted by their share of the vote, because a teacher that is trusted more has to correct what they invent."""
MIN_DECIDED = 0.5
"""The share of decided pixels below which the user is warned. Students that have hardly trained dispute most."""


@dataclass(frozen=True)
class Referee:
    """Candidates with their scores on a target. Several threads may use it.

    Attributes:
        scores: the mIoU of each, in [0, 1], with itself at another scale, averaged with that on any true labels.
        labeled: the target with the true labels of a few frames, if there are any.
    """

    candidates: Candidates
    target: Domain
    scores: Mapping[str, float]
    labeled: Domain | None = None

    @classmethod
    def of(
        cls,
        candidates: Candidates,
        teacher: Teacher,
        target: Domain,
        places: Sequence[Place],
        refined: Callable[[Place], Tensor] | None = None,
        labeled: Domain | None = None,
    ) -> Self:
        """Score the candidates on some of the `places`, and on the `labeled` frames.

        `refined` gives the teacher's scores as `labels` will get them, if these are not its plain probabilities.
        """

        def masks(names: Sequence[str], domain: Domain, place: Place) -> dict[str, Tensor]:
            coarse = candidates.coarse(domain)
            scores = refined(place) if refined and domain is target else teacher.predict(coarse, place)
            return {each: class_ids(candidates.predict(each, domain, place, scores), target.size) for each in names}

        def score(names: Sequence[str], frames: Sequence[Place], known: Domain | None) -> dict[str, float]:
            matrices = {each: ConfusionMatrix(len(target.label_space.classes)) for each in names}
            for place in spread_evenly(frames, JUDGED_FRAMES):
                whole, zoomed = masks(names, target, place), masks(names, Zoomed.of(target), place)
                truth = None if known is None else torch.tensor(known.label_of(*place))
                for each, matrix in matrices.items():
                    reference = whole[each] if truth is None else truth
                    matrix.update(zoomed[each], torch.from_numpy(zoomed_labels(reference.numpy())))
                    if truth is not None:
                        matrix.update(whole[each], truth)
            return _mious(matrices, candidates.class_pixels)

        steady = score([TAUGHT, *candidates.students], places, None)
        found = {each: steady.get(each, steady[TAUGHT]) for each in candidates.all}
        if labeled is not None:
            accurate = score(candidates.all, labeled_places(labeled), labeled)
            found = {each: (found[each] + accurate[each]) / 2 for each in found}
        return cls(candidates, target, found, labeled)

    @property
    def weights(self) -> dict[str, float]:
        """The candidates that vote, with their shares of the vote."""
        shares = vote_shares(torch.tensor([*self.scores.values()])).tolist()
        return {each: share for each, share in zip(self.scores, shares, strict=True) if share}

    def votes(self, scores: Tensor, place: Place, answered: Tensor | None = None) -> Tensor:
        """Return the votes (K, H / 2, W / 2) for a frame of the target, given the teacher's `scores` (K, h, w).

        The teacher alone decides about the classes that the source lacks, and as far as a person's answers have changed
        its scores, which `answered` (h, w) says.
        """
        return self._count(scores, place, answered)[0]

    def _count(self, scores: Tensor, place: Place, answered: Tensor | None) -> tuple[Tensor, Tensor]:
        """Return all `votes`, and those of the students alone."""
        grid = self.target.size[0] // 2, self.target.size[1] // 2
        taught = upsample(F.normalize(scores.cpu(), 1, 0)[None], grid)[0]
        alone, helped = torch.zeros_like(taught), torch.zeros_like(taught)
        for each, weight in self.weights.items():
            logits = _logits(self.candidates.predict(each, self.target, place, scores))
            (alone if each in self.candidates.students else helped).add_(weight * upsample(logits, grid)[0].softmax(0))
        decided = (torch.tensor(self.candidates.class_pixels) == 0)[taught.max(0).indices].float()
        if answered is not None:
            decided = decided.maximum(upsample(answered.cpu()[None, None], grid)[0, 0])
        return (alone + helped).lerp(taught, decided), alone * (1 - decided)

    def labels(self, scores: Tensor, place: Place, answered: Tensor | None = None) -> NDArray[np.uint8]:
        """Return the class ids (H, W) that win the `votes`, 255 where they are disputed, and any true labels."""
        votes, alone = self._count(scores, place, answered)
        pixels = torch.tensor(self.candidates.class_pixels)
        most, winners = votes.max(0)
        rivals = alone.sum(0) * (alone * (pixels[:, None, None] < pixels[winners])).amax(0)
        disputed = winners.masked_fill(rivals <= DISPUTE * most, IGNORE).numpy()
        ids = class_ids(votes, self.target.size).to(torch.uint8).numpy()
        ids = np.where(ids == resize_labels(disputed, self.target.size), np.uint8(IGNORE), ids)
        if self.labeled is None or place[0].frames[place[1]].label is None:
            return ids
        truth = self.labeled.label_of(*place)
        return np.where(truth == IGNORE, ids, truth)

    @property
    def note(self) -> str:
        """A sentence on who writes the pseudo-labels, and why."""
        weights = self.weights
        how = "with themselves at another scale" + ("" if self.labeled is None else " and on your labeled frames")
        ranked = sorted(self.scores, key=lambda each: -self.scores[each])
        listed = ", ".join(f"{each} {100 * self.scores[each]:.0f} ({weights.get(each, 0):.0%})" for each in ranked)
        return f"The pseudo-labels are a vote. The candidates' mIoU {how} gives them their weights: {listed}."


def vote_shares(scores: Tensor) -> Tensor:
    """Turn the scores (C, ...) in [0, 1] of C candidates into their shares of the vote."""
    shares = (-SHARPNESS * (1 - scores).clamp(min=1e-3).log()).softmax(0)
    return F.normalize(shares * (shares >= MIN_WEIGHT), 1, 0)


def dispute_notes(labeled_share: float) -> list[str]:
    """Warn if the vote has decided too small a share of the pixels to learn from."""
    if labeled_share >= MIN_DECIDED:
        return []
    return [
        f"The candidates dispute {1 - labeled_share:.0%} of the pixels, which stay unlabeled, so adapting can learn "
        "little from the target: pretrain for more steps, or label a few frames."
    ]


def class_ids(probabilities: Tensor, size: tuple[int, int]) -> Tensor:
    """Enlarge probabilities (K, h, w) to class ids (H, W)."""
    return labels_at(_logits(probabilities), size, False)[0]


def _mious(matrices: Mapping[str, ConfusionMatrix], class_pixels: Sequence[int]) -> dict[str, float]:
    """A class of the source that any candidate finds counts for all, so that finding nothing is not steady."""
    ious = torch.stack([matrix.iou() for matrix in matrices.values()])
    counted = ~ious.isnan().all(0) & (torch.tensor(class_pixels) > 0)
    return dict(zip(matrices, ious[:, counted].nan_to_num().mean(1).nan_to_num().tolist(), strict=True))


def _logits(probabilities: Tensor) -> Tensor:
    """Only logits are resized, as in training. They say where a border lies within a cell; probabilities saturate."""
    return probabilities.clamp(min=1e-12).log()[None]
