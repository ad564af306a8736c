"""Take back a student's bias toward rare classes, as far as the target calls for it.

A student sees rare classes far more often than they occur, so it takes whatever it is unsure of for one of them. On the
source, it is seldom unsure. On the target, such mistakes can outnumber the true objects, and they change with the
scale, while true objects stay. So its probabilities are multiplied by the classes' shares of the source (logit
adjustment, Menon et al., ICLR 2021), to the power with which it contradicts itself least.
"""

from collections.abc import Sequence
from statistics import fmean

import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Place
from crossfade.losses.cross_entropy import balanced_weights
from crossfade.vote.consistency import Scorer
from crossfade.vote.predictions import Predict, Prediction

RAREST = 1e-3
"""A class with a smaller share of the source counts as if it had this one."""


def calibrated(probabilities: Tensor, class_pixels: Sequence[int], power: float) -> Tensor:
    """Weigh probabilities (K, h, w) by the classes' shares to a power."""
    if not power:
        return probabilities
    return F.normalize(probabilities * balanced_weights(class_pixels, -power, RAREST)[:, None, None], 1, 0)


def best_power(predict: Predict, name: str, powers: Sequence[float], scorers: Sequence[Scorer]) -> float:
    """Choose the power with which a candidate has the best mean score; of equal ones, the first."""
    if len(powers) == 1:
        return powers[0]
    variants = {str(power): power for power in powers}

    def varied(place: Place, zoomed: bool) -> Prediction:
        own, pixels = predict(place, zoomed).probabilities[name], scorers[0].class_pixels
        return Prediction({key: calibrated(own, pixels, power) for key, power in variants.items()})

    scores = [score(varied, [*variants]) for score in scorers]
    return variants[max(variants, key=lambda key: fmean(each[key] for each in scores))]
