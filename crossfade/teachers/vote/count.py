"""Weigh the candidates and count their votes, from nothing but their predictions and the options of the vote.

A score has two factors. The `disputes` tell whether a candidate knows what things are, and its scale `consistency`
whether it can draw them. Regions that the vote rejects do no harm, and so lower no score. A student votes after its
`calibration`.

Where a few frames have true labels, the mIoU on them is half of the score. Alone, it would favor a candidate that has
memorized these frames.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Self

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.models.frame.base import upsample
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.overview import labeled_places
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.base import TEACHER
from crossfade.teachers.vote.calibration import best_power, calibrated
from crossfade.teachers.vote.consistency import Scorer
from crossfade.teachers.vote.disputes import Dispute, Disputes
from crossfade.teachers.vote.over_time import averaged_over_time
from crossfade.teachers.vote.predictions import Predict, Prediction, class_ids, grid_of

SHARPNESS = 6.0
"""A candidate's weight is 1 − its score to the minus this power."""
MIN_WEIGHT = 0.03
"""A candidate with a smaller share of the vote is left out, unless it is the best one."""
CREDIBLE = 0.5
"""A candidate is credible with this fraction of the best one's weight, by its score or by a factor of it."""
MAX_VOTES = 2**26
"""The number of votes that are averaged over time at once, which bounds the memory."""


@dataclass(frozen=True)
class Vote:
    """The candidates' scores on a target, and the labels that follow from them.

    Attributes:
        scores: the product of each one's `factors`, in [0, 1], averaged with its mIoU on any true labels.
        class_pixels: the number of pixels of each class in the source.
        size: (H, W) of the labels.
        labeled: the target with the true labels of a few frames, if there are any.
        factors: each one's "scale_consistency" and "region_score".
        confirmed: the regions that a person has confirmed, which win, by the images of their frames.
        powers: for each student, the power of the classes' shares by which its probabilities are weighed.
        rejected: like `confirmed`, the regions whose votes go to the class `background`.
    """

    config: VoteConfig
    scores: Mapping[str, float]
    class_pixels: Sequence[int]
    size: tuple[int, int]
    labeled: Domain | None = None
    factors: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    confirmed: Mapping[str, Sequence[Dispute]] = field(default_factory=dict)
    powers: Mapping[str, float] = field(default_factory=dict)
    rejected: Mapping[str, Sequence[Dispute]] = field(default_factory=dict)
    background: int | None = None

    @classmethod
    def of(
        cls,
        config: VoteConfig,
        predict: Predict,
        places: Sequence[Place],
        disputes: Disputes,
        class_pixels: Sequence[int],
        size: tuple[int, int],
        labeled: Domain | None = None,
    ) -> Self:
        """Score the candidates on the `places`, which have these `disputes`, and on the `labeled` frames."""
        scorers = [Scorer(spread_evenly(places, config.scored_frames), size, class_pixels)]
        if labeled is not None:
            known = spread_evenly(labeled_places(labeled), config.scored_frames)
            scorers.append(Scorer(known, size, class_pixels, labeled))
        scored_as = {name: TEACHER if CANDIDATES[name].follows_teacher else name for name in config.candidates}
        consistency = scorers[0](predict, [*scored_as.values()])
        look_alikes = disputes.rejected(config.false_likeness)
        classes = [k for k, count in enumerate(class_pixels) if count]
        regions = disputes.without(look_alikes).region_scores(config.min_likeness, classes)
        factors = {
            name: {"scale_consistency": consistency[other], "region_score": regions[name]}
            for name, other in scored_as.items()
        }
        scores = {name: math.prod(each.values()) for name, each in factors.items()}
        if labeled is not None:
            accuracy = scorers[1](predict, config.candidates)
            scores = {name: (scores[name] + accuracy[name]) / 2 for name in scores}
        confirmed = _by_image((each for each in disputes.regions if each.answer), places)
        rejected, background = _by_image(look_alikes, places), disputes.background
        students = [name for name in config.candidates if not CANDIDATES[name].follows_teacher]
        powers = {name: best_power(predict, name, config.prior_powers, places, scorers) for name in students}
        return cls(config, scores, class_pixels, size, labeled, factors, confirmed, powers, rejected, background)

    @property
    def weights(self) -> dict[str, float]:
        """The candidates that vote, with their shares of the vote.

        Those that follow the teacher make its mistakes, so together they weigh as much as the best of them, and so do
        the others. Otherwise, the side with more candidates would win each tie.
        """
        shares = self._shares([*self.scores.values()])
        follows = torch.tensor([CANDIDATES[name].follows_teacher for name in self.scores])
        own_side = shares * (follows[:, None] == follows)
        shares = F.normalize(shares * F.normalize(own_side, 1, 1).amax(1), 1, 0)
        kept = F.normalize(shares * (shares >= shares.max().clamp(max=MIN_WEIGHT)), 1, 0)
        return {name: share for name, share in zip(self.scores, kept.tolist(), strict=True) if share}

    @property
    def credible(self) -> set[str]:
        """The candidates that lead, or nearly so, by some of the evidence."""
        columns = self.scores.values(), *zip(*(each.values() for each in self.factors.values()), strict=True)
        shares = torch.stack([self._shares([*column]) for column in columns])
        leads = (shares >= CREDIBLE * shares.amax(1, keepdim=True)).any(0)
        return {name for name, does in zip(self.scores, leads, strict=True) if does}

    def teacher_share(self, prediction: Prediction) -> float:
        """Return the weight of those that follow the teacher, or 1 if it alone knows some class or some answers."""
        if prediction.answered is not None or not all(self.class_pixels):
            return 1.0
        return min(1.0, sum(weight for name, weight in self.weights.items() if CANDIDATES[name].follows_teacher))

    def label_all(self, predict: Predict, target: Domain, places: Sequence[Place]) -> Iterator[NDArray[np.uint8]]:
        """Yield the `labels` of some frames in their order, with votes that are averaged over time."""
        grid = grid_of(self.size)
        length = max(1, MAX_VOTES // (len(self.class_pixels) * math.prod(grid)))
        for first in range(0, len(places), length):
            part = places[first : first + length]
            own = [self._votes(predict(place, False), place) for place in part]
            averaged = averaged_over_time(own, target.at(grid), part, self.config.time_decay)
            for place, votes in zip(part, averaged, strict=True):
                yield self.labels(predict(place, False), place, votes)

    def labels(self, prediction: Prediction, place: Place, votes: Tensor | None = None) -> NDArray[np.uint8]:
        """Return the class ids (H, W) with the most votes, and any true labels.

        The teacher alone decides on classes that the source lacks, and on what answers have changed.
        """
        votes, grid = self._votes(prediction, place) if votes is None else votes, grid_of(self.size)
        taught = upsample(prediction.probabilities[TEACHER][None], grid)[0]
        decided = (torch.tensor(self.class_pixels, device=votes.device) == 0)[taught.max(0).indices].float()
        if prediction.answered is not None:
            decided = decided.maximum(upsample(prediction.answered.to(votes.device)[None, None], grid)[0, 0])
        ids = class_ids(votes.lerp(taught, decided), self.size).to("cpu", torch.uint8).numpy()
        if self.labeled is None or place[0].frames[place[1]].label is None:
            return ids
        truth = self.labeled.label_of(*place)
        return np.where(truth == IGNORE, ids, truth)

    def notes(self) -> list[str]:
        """Say who writes the pseudo-labels."""
        how = "" if self.labeled is None else ", and their mIoU on your labeled frames"
        listed = ", ".join(
            f"{CANDIDATES[name].title} {100 * score:.0f} ({self.weights.get(name, 0):.0%})"
            for name, score in sorted(self.scores.items(), key=lambda item: -item[1])
        )
        notes = [
            "The pseudo-labels are a vote. The candidates are scored by their scale consistency and by how much their "
            f"regions resemble the classes{how}: {listed}."
        ]
        if biased := [CANDIDATES[name].title for name in self.weights if self.powers.get(name)]:
            notes.append(f"The vote corrects a bias toward rare classes in {' and '.join(biased)}.")
        return notes

    def _shares(self, scores: Sequence[float]) -> Tensor:
        errors = (1 - torch.tensor(scores)).clamp(min=1e-3)
        return (-SHARPNESS * errors.log()).softmax(0)

    def _votes(self, prediction: Prediction, place: Place) -> Tensor:
        """Return the weighted votes (K, h, w) of all candidates in one frame."""
        grid, image, device = grid_of(self.size), place[0].frames[place[1]].image, prediction.device
        confirmed, rejected = self.confirmed.get(image, ()), self.rejected.get(image, ())
        masks = prediction.masks(grid) if confirmed or rejected else {}

        def inside(regions: Sequence[Dispute], name: str) -> Tensor:
            own = [each.mask(masks[name]) for each in regions if each.candidate == name]
            return torch.from_numpy(np.any(own, 0)).to(device)

        votes = torch.zeros(len(self.class_pixels), *grid, device=device)
        for name, weight in self.weights.items():
            own = calibrated(prediction.resized(name, grid), self.class_pixels, self.powers.get(name, 0.0))
            if any(each.candidate == name for each in rejected):
                background = torch.eye(len(own), device=device)[self.background][:, None, None]
                own = torch.where(inside(rejected, name), background, own)
            votes += weight * own
        for name in dict.fromkeys(each.candidate for each in confirmed):
            votes = torch.where(inside(confirmed, name), prediction.resized(name, grid), votes)
        return votes


def _by_image(regions: Iterable[Dispute], places: Sequence[Place]) -> dict[str, list[Dispute]]:
    found: dict[str, list[Dispute]] = {}
    for each in regions:
        video, k = places[each.frame]
        found.setdefault(video.frames[k].image, []).append(each)
    return found
