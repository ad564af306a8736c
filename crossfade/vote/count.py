"""Weigh the candidates and count their votes, from nothing but their predictions and the options of the vote.

Each candidate has segmented some frames twice, as they are and zoomed in. One that guesses, or that cannot resolve a
class, contradicts itself, so the mIoU between its two masks, its scale consistency, is its score (see also Talks and
Kreshuk, arXiv 2503.00450). That cannot reveal a thing which is misnamed at every scale.

Where a few frames have true labels, the mIoU on them is half of the score. Alone, it would favor a candidate that has
memorized these frames.
"""

from collections.abc import Mapping, Sequence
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
from crossfade.data.views import zoomed_labels
from crossfade.inference.enlarging import labels_at
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import upsample
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.overview import labeled_places
from crossfade.vote import CANDIDATES
from crossfade.vote.base import TEACHER
from crossfade.vote.predictions import Predict, Prediction

MIN_DECIDED = 0.5
"""The share of decided pixels below which the user is warned. Students that have hardly trained dispute most."""


@dataclass(frozen=True)
class Vote:
    """The candidates' scores on a target, and the labels that follow from them.

    Attributes:
        scores: the scale consistency of each, in [0, 1], averaged with its mIoU on any true labels.
        class_pixels: the number of pixels of each class in the source.
        size: (H, W) of the labels.
        labeled: the target with the true labels of a few frames, if there are any.
    """

    config: VoteConfig
    scores: Mapping[str, float]
    class_pixels: Sequence[int]
    size: tuple[int, int]
    labeled: Domain | None = None

    @classmethod
    def of(
        cls,
        config: VoteConfig,
        predict: Predict,
        places: Sequence[Place],
        class_pixels: Sequence[int],
        size: tuple[int, int],
        labeled: Domain | None = None,
    ) -> Self:
        """Score the candidates on some of the `places`, and on the `labeled` frames."""

        def score(names: Sequence[str], frames: Sequence[Place], known: Domain | None) -> dict[str, float]:
            matrices = {name: ConfusionMatrix(len(class_pixels)) for name in names}
            for place in spread_evenly(frames, config.scored_frames):
                views = predict(place, False), predict(place, True)
                for name, matrix in matrices.items():
                    whole, zoomed = (class_ids(view.probabilities[name], size) for view in views)
                    reference = whole
                    if known is not None:
                        reference = torch.tensor(known.label_of(*place))
                        matrix.update(whole, reference)
                    matrix.update(zoomed, torch.from_numpy(zoomed_labels(reference.numpy())))
            return _mious(matrices, class_pixels)

        scored_as = {name: TEACHER if CANDIDATES[name].follows_teacher else name for name in config.candidates}
        consistency = score([*scored_as.values()], places, None)
        scores = {name: consistency[other] for name, other in scored_as.items()}
        if labeled is not None:
            accuracy = score(config.candidates, labeled_places(labeled), labeled)
            scores = {name: (scores[name] + accuracy[name]) / 2 for name in scores}
        return cls(config, scores, class_pixels, size, labeled)

    @property
    def weights(self) -> dict[str, float]:
        """The candidates that vote, with their shares of the vote."""
        errors = (1 - torch.tensor([*self.scores.values()])).clamp(min=1e-3)
        shares = (-self.config.sharpness * errors.log()).softmax(0)
        kept = F.normalize(shares * (shares >= shares.max().clamp(max=self.config.min_weight)), 1, 0)
        return {name: share for name, share in zip(self.scores, kept.tolist(), strict=True) if share}

    def teacher_share(self, prediction: Prediction) -> float:
        """Return the weight of those that follow the teacher, or 1 if it alone knows some class or some answers."""
        if prediction.answered is not None or not all(self.class_pixels):
            return 1.0
        return min(1.0, sum(weight for name, weight in self.weights.items() if CANDIDATES[name].follows_teacher))

    def winners(self, prediction: Prediction) -> NDArray[np.uint8]:
        """Return the class ids (H, W) with the most votes."""
        votes, _ = self._count(prediction)
        return class_ids(votes, self.size).to(torch.uint8).numpy()

    def labels(self, prediction: Prediction, place: Place) -> NDArray[np.uint8]:
        """Return the `winners`, with 255 where they are disputed, and with any true labels of the frame."""
        votes, alone = self._count(prediction)
        pixels = torch.tensor(self.class_pixels)
        most, winners = votes.max(0)
        # The students' doubt counts by their share: a teacher that is trusted more has to correct what they invent.
        rivals = alone.sum(0) * (alone * (pixels[:, None, None] < pixels[winners])).amax(0)
        disputed = winners.masked_fill(rivals <= self.config.dispute * most, IGNORE).numpy()
        ids = class_ids(votes, self.size).to(torch.uint8).numpy()
        ids = np.where(ids == resize_labels(disputed, self.size), np.uint8(IGNORE), ids)
        if self.labeled is None or place[0].frames[place[1]].label is None:
            return ids
        truth = self.labeled.label_of(*place)
        return np.where(truth == IGNORE, ids, truth)

    def notes(self, decided: float) -> list[str]:
        """Say who writes the pseudo-labels, and warn if too small a share of the pixels is `decided`."""
        how = "with themselves at another scale" + ("" if self.labeled is None else " and on your labeled frames")
        listed = ", ".join(
            f"{CANDIDATES[name].title} {100 * score:.0f} ({self.weights.get(name, 0):.0%})"
            for name, score in sorted(self.scores.items(), key=lambda item: -item[1])
        )
        notes = [f"The pseudo-labels are a vote. The candidates' mIoU {how} gives them their weights: {listed}."]
        if decided < MIN_DECIDED:
            notes.append(
                f"The candidates dispute {1 - decided:.0%} of the pixels, which stay unlabeled, so adapting can learn "
                "little from the target: pretrain for more steps, or label a few frames."
            )
        return notes

    def _count(self, prediction: Prediction) -> tuple[Tensor, Tensor]:
        """Return all votes (K, H / 2, W / 2), and those of the candidates that do not follow the teacher.

        The teacher alone decides about the classes that the source lacks, and about what answers have changed.
        """
        grid = self.size[0] // 2, self.size[1] // 2
        taught = upsample(prediction.probabilities[TEACHER][None], grid)[0]
        alone, helped = torch.zeros_like(taught), torch.zeros_like(taught)
        for name, weight in self.weights.items():
            probabilities = upsample(_logits(prediction.probabilities[name]), grid)[0].softmax(0)
            (helped if CANDIDATES[name].follows_teacher else alone).add_(weight * probabilities)
        decided = (torch.tensor(self.class_pixels) == 0)[taught.max(0).indices].float()
        if prediction.answered is not None:
            decided = decided.maximum(upsample(prediction.answered.cpu()[None, None], grid)[0, 0])
        return (alone + helped).lerp(taught, decided), alone * (1 - decided)


def class_ids(probabilities: Tensor, size: tuple[int, int]) -> Tensor:
    """Enlarge probabilities (K, h, w) to class ids (H, W)."""
    return labels_at(_logits(probabilities), size, False)[0]


def _mious(matrices: Mapping[str, ConfusionMatrix], class_pixels: Sequence[int]) -> dict[str, float]:
    """A class of the source that any candidate finds counts for all, so that finding nothing is not consistent."""
    ious = torch.stack([matrix.iou() for matrix in matrices.values()])
    counted = ~ious.isnan().all(0) & (torch.tensor(class_pixels) > 0)
    return dict(zip(matrices, ious[:, counted].nan_to_num().mean(1).nan_to_num().tolist(), strict=True))


def _logits(probabilities: Tensor) -> Tensor:
    """Only logits are resized, as in training. They say where a border lies within a cell; probabilities saturate."""
    return probabilities.clamp(min=1e-12).log()[None]
