"""Take back a student's bias toward rare classes, as far as the target calls for it.

A student sees rare classes far more often than they occur, so it takes whatever it is unsure of for one of them. On the
source, it is seldom unsure. On the target, such mistakes can outnumber the true objects. So its probabilities are
multiplied by the classes' shares of the source, to some power (logit adjustment, Menon et al., ICLR 2021).

Two signs of the bias must agree, because each can mislead. The student finds more of rare classes than the source has,
but the target may really have more. What it finds changes with the scale, but so do faint objects that are true.
"""

from collections.abc import Iterable, Sequence
from statistics import fmean

import torch
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Place
from crossfade.models.losses.cross_entropy import balanced_weights
from crossfade.teachers.vote.consistency import Scorer
from crossfade.teachers.vote.predictions import Predict, Prediction

RAREST = 1e-3
"""A class with a smaller share of the source counts as if it had this one."""
COUNTED_FRAMES = 40
"""The most frames in which the shares of a student's classes are counted."""


def calibrated(probabilities: Tensor, class_pixels: Sequence[int], power: float) -> Tensor:
    """Weigh probabilities (K, h, w) by the classes' shares to a power."""
    if not power:
        return probabilities
    weighed = probabilities * balanced_weights(class_pixels, -power, RAREST).to(probabilities.device)[:, None, None]
    return weighed / weighed.sum(0)  # F.normalize is far slower across the first dimension


def best_power(
    predict: Predict, name: str, powers: Sequence[float], places: Sequence[Place], scorers: Sequence[Scorer]
) -> float:
    """Choose the power with a candidate's best mean score, up to the one that gives it the source's class shares."""
    powers, pixels = sorted(powers), scorers[0].class_pixels
    if len(powers) > 1:
        frames = (predict(place, False).probabilities[name] for place in spread_evenly(places, COUNTED_FRAMES))
        powers = powers[: _nearest_to_source(frames, pixels, powers) + 1]
    if len(powers) == 1:
        return powers[0]
    variants = {str(power): power for power in powers}

    def varied(place: Place, zoomed: bool) -> Prediction:
        own = predict(place, zoomed).probabilities[name]
        return Prediction({key: calibrated(own, pixels, power) for key, power in variants.items()})

    scores = [score(varied, [*variants]) for score in scorers]
    return variants[max(variants, key=lambda key: fmean(each[key] for each in scores))]


def _nearest_to_source(frames: Iterable[Tensor], class_pixels: Sequence[int], powers: Sequence[float]) -> int:
    """Find the position of the first power whose class shares have the least cross-entropy with the source's."""
    counts = torch.ones(len(powers), len(class_pixels), dtype=torch.int64)
    for probabilities in frames:
        for row, power in zip(counts, powers, strict=True):
            winners = calibrated(probabilities, class_pixels, power).max(0).indices
            row += winners.flatten().bincount(minlength=len(row)).cpu()
    return int((counts.double().log() @ torch.tensor(class_pixels).double()).argmax())
