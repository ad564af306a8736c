"""Sample plausible ground truths for the pixels of a review, from a prior over each stratum's true classes.

A pixel's true class is one of five outcomes: the model's class, the baseline's, the teacher's, none (the person cannot
tell, and the mIoU ignores the pixel), or another class. The logits of the outcomes have a mean that favors neither
model, and random effects that strata share: an answer about one stratum thereby also tells about similar ones.
The constants were chosen on the drives of `benchmarks.review --tune`.
"""

from dataclasses import dataclass

import numpy as np

from crossfade.data.clip import IGNORE
from crossfade.review.strata import Strata

NONE, OTHER = 3, 4
"""The last two outcomes; the first three are the columns of `Strata.labels`."""

VOTE_LOGITS = {True: (0.1, 0.1, 1.2), False: (0.2, 0.2, 0.0)}
"""What a prediction of the model, the baseline and the teacher adds to a class's logit, by whether a teacher exists."""
NEIGHBOR_WEIGHT = 1.4
"""The weight of the logarithm of a class's share among the neighbors."""
CANNOT_TELL_LOGIT = -2.8
"""The logit of "none" relative to all classes together."""
EFFECT_STD = {"model": 0.45, "class": 0.6, "model and class": 0.5, "pair": 0.4, "stratum": 0.5}
"""The standard deviations of the random effects."""
MAX_MISTAKE_RATE = 0.2
"""The upper bound of the uniform prior on a person's fraction of wrong answers."""
MIN_CLASS_SHARE = 5e-4
"""Minimum fraction of the pixels at which a predicted class is assumed to occur, and so counts in the mIoU."""


@dataclass(frozen=True)
class Draws:
    """D samples from the prior over the true classes of S strata (groups of pixels with the same predictions).

    Attributes:
        gains: (D,) the model's gain over the baseline in points of mIoU.
        answers: (D, S, 5) the probability with which a person answers with each outcome in each stratum.
    """

    gains: np.ndarray
    answers: np.ndarray


def draw_truths(strata: Strata, count: int, rng: np.random.Generator) -> Draws:
    """Sample `count` plausible ground truths from a prior over the true classes of each stratum of pixels.

    Returns, for each sample, the model's mIoU gain over the baseline and the probabilities of a person's answers.
    """
    size, classes = strata.neighbors.shape
    votes = np.eye(IGNORE + 1, classes, dtype=np.float32)[strata.labels.T]  # (3, S, K)
    named = votes * (votes.cumsum(0) == 1)  # a class that several predict is the outcome of the first
    has_teacher = bool(votes[2].any())
    weights = np.exp(np.tensordot(VOTE_LOGITS[has_teacher], votes, 1)) * (strata.neighbors + 0.01) ** NEIGHBOR_WEIGHT
    others = weights * (1 - named.sum(0))
    cannot_tell = np.exp(CANNOT_TELL_LOGIT) * weights.sum(1)
    mean = np.stack([*(named * weights).sum(2), cannot_tell, others.sum(1)]).astype(np.float32)
    others = (others / others.sum(1, keepdims=True).clip(1e-9)).astype(np.float32)

    def effect(name: str, *shape: int) -> np.ndarray:
        return EFFECT_STD[name] * rng.standard_normal((*shape, count), np.float32)

    _, pairs = np.unique(strata.labels[:, :2], axis=0, return_inverse=True)
    logits = effect("stratum", 5, size) + effect("pair", 5, pairs.max() + 1)[:, pairs.ravel()]
    of_class, of_voter = effect("class", classes), effect("model", 3, 1) + effect("model and class", 3, classes)
    for outcome in range(3):
        logits[outcome] += named[outcome] @ of_class
        for voter in range(3):
            logits[outcome] += (named[outcome] * votes[voter]) @ of_voter[voter]
    logits[NONE:] += 2 * effect("model", 2, 1)
    truths = mean[:, :, None] * np.exp(logits)  # (5, S, D)
    truths /= truths.sum(0)

    pixels = truths * strata.shares.astype(np.float32)[:, None]
    true = sum(named[k].T @ pixels[k] for k in range(3)) + (others.T @ pixels[OTHER]) * np.exp(of_class)
    counted, ious = pixels.sum(0) - pixels[NONE], []
    for vote in votes[:2]:
        hits = sum((named[k] * vote).T @ pixels[k] for k in range(2))
        ious.append(hits / (true + vote.T @ counted - hits).clip(1e-12))
    present = (strata.shares @ votes).sum(0) / (2 + has_teacher) >= MIN_CLASS_SHARE
    gains = 100 * (ious[0] - ious[1]).sum(0) / present.sum()

    chance = np.stack([*named.sum(2), np.zeros(size), classes - named.sum((0, 2))]).astype(np.float32) / classes
    wrong = MAX_MISTAKE_RATE * rng.random(count, np.float32)
    answers = (1 - wrong) * truths + wrong * chance[:, :, None]
    return Draws(gains, answers.T)
