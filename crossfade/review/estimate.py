"""Estimate the gain in mIoU of one model over another from the true classes of a few points.

Pixels are grouped into strata by what the models predict. Samples from a prior over the true classes of each stratum
(`crossfade.review.prior`) give the mean and the covariance of the gain and of the answers in each stratum. The estimate
is the linear regression of the gain on the answers that were given, as in a Kalman filter. Its variance does not depend
on what the answers are, so the most informative order of the strata is known beforehand.

People stop when they like the result, and an ordinary interval then misses the truth too often. The interval is
therefore a confidence sequence, which is meant to hold after all answers at once: it has the gains at which the
posterior density is at least α times the prior density. For normal densities, this is the mixture boundary of Robbins,
"Statistical methods related to the law of the iterated logarithm", 1970. Its center is what the answers alone say, so
the prior does not pull a large gain toward its own mean, and it widens where the answers contradict the prior.

That boundary holds for every gain, but only on average over what else the prior leaves open: which rare classes occur
at all, whether the models are right where they agree, and how often the person errs. Answers hardly settle these, so
the margin has two more terms, which do not shrink. They were chosen with `benchmarks.review --tune`, and the coverage
is a measured one.
"""

import math
from dataclasses import dataclass
from typing import final

import numpy as np
from scipy.linalg import solve_triangular

from crossfade.data.clip import IGNORE
from crossfade.evaluation.difference import in_words, sentence
from crossfade.review.prior import NONE, OTHER, draw_truths
from crossfade.review.strata import Strata

ERROR_RATE = 0.1
"""The probability α with which the confidence sequence may miss the true gain at any time in a review."""
SYSTEMATIC_ERROR, RELATIVE_ERROR = 0.7, 0.25
"""The margin that no answers remove, as multiples of the prior's standard deviation and of the estimated gain."""
MAX_MARGIN = 99.0
"""The margin of answers that say next to nothing, in points; 100 marks a verdict without answers."""
MIN_ANSWERS = 20
"""The number of answers below which the prior dominates the estimate, which then is neither shown nor used."""
PRIOR_DRAWS, DRAWS_PER_BATCH = 3000, 500
"""The number of draws from the prior, and of those that are in memory at once."""
MAX_SAMPLED_STRATA = 250
"""The largest number of strata that points are drawn from."""
_OUTCOMES = OTHER
"""The number of outcomes that an answer is recorded as; the last one follows from these."""


@dataclass(frozen=True)
class Estimate:
    """The gain of a model over a baseline on the reviewed frames.

    Attributes:
        gain: in points of mIoU.
        margin: half the width of an approximate 90 % interval, which allows for stopping at any time.
        answers: the number of answers that it is based on.
    """

    gain: float
    margin: float
    answers: int

    @property
    def words(self) -> str:
        """The conclusion: "better", "probably better", "no clear difference", "probably worse" or "worse"."""
        return in_words(self.gain, self.margin, self.is_clear)

    @property
    def is_clear(self) -> bool:
        """Whether the gain is more than half its margin away from zero."""
        return abs(self.gain) > self.margin / 2

    def sentence(self, model: str, baseline: str) -> str:
        """State the result with the names of the two models."""
        points = f"{self.gain:+.1f} ± {self.margin:.1f} points of mIoU, from {self.answers} answers"
        return f"{sentence(model, self.words, baseline)}: {points}."


@final
class GainEstimator:
    """Chooses the groups of pixels (strata) that a person labels points in, and estimates the mIoU gain from them.

    Attributes:
        asked: the strata that points may be drawn from, in which the two models differ.
    """

    def __init__(self, strata: Strata) -> None:
        """Estimate the prior mean and covariance of the mIoU gain and of the answers in each stratum.

        They are computed from random samples of the ground truth, which takes about a second.
        """
        self._labels = strata.labels
        self.asked = np.flatnonzero(strata.labels[:, 0] != strata.labels[:, 1])[:MAX_SAMPLED_STRATA]
        rng, gains, parts = np.random.default_rng(0), [], []
        for _ in range(PRIOR_DRAWS // DRAWS_PER_BATCH):
            draws = draw_truths(strata, DRAWS_PER_BATCH, rng)
            gains.append(draws.gains)
            parts.append(draws.answers[:, self.asked, :_OUTCOMES].reshape(DRAWS_PER_BATCH, -1))
        gain, answers = np.concatenate(gains).astype(float), np.concatenate(parts).astype(float)
        self._gain, self._variance, self._mean = float(gain.mean()), float(gain.var()), answers.mean(0)
        answers -= self._mean
        self._covariance = answers.T @ answers / len(gain)
        self._with_gain = answers.T @ (gain - self._gain) / len(gain)
        mean = self._mean.reshape(-1, _OUTCOMES, 1)
        # The covariance of one answer around the probabilities of its stratum; 1e-6 is for outcomes that cannot occur.
        self._noise = (mean + 1e-6) * np.eye(_OUTCOMES) - mean * mean.mT - self._covariance_blocks()

    def plan(self, count: int) -> np.ndarray:
        """Choose the stratum of each of `count` points to label, greedily narrowing the gain's confidence interval.

        The result is empty if the models agree everywhere.
        """
        if not len(self.asked):
            return self.asked
        blocks, with_gain = self._covariance_blocks() + self._noise, self._with_gain.copy()
        explained, chosen = np.zeros((count * _OUTCOMES, len(with_gain))), []
        for k in range(count):
            each = with_gain.reshape(-1, _OUTCOMES, 1)
            chosen.append(best := int((each * np.linalg.solve(blocks, each)).sum((1, 2)).argmax()))
            own, earlier = slice(best * _OUTCOMES, (best + 1) * _OUTCOMES), explained[: k * _OUTCOMES]
            whiten = np.linalg.inv(np.linalg.cholesky(blocks[best]))
            new = whiten @ (self._covariance[own] - earlier[:, own].T @ earlier)
            explained[k * _OUTCOMES : (k + 1) * _OUTCOMES] = new
            with_gain -= (whiten @ with_gain[own]) @ new
            parts = new.T.reshape(-1, _OUTCOMES, _OUTCOMES)
            blocks -= parts @ parts.mT
        return np.asarray(self.asked[chosen])

    def follow(self, strata: np.ndarray, answers: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Estimate the model's mIoU gain over the baseline after each point that a person has labeled.

        Args:
            strata: (n,) the strata of the points, which are among `asked`.
            answers: (…, n) the class ids that were answered; 255 for "can't tell".

        Returns:
            The gains (…, n) and their margins (…, n) in points of mIoU.
        """
        asked, count = np.searchsorted(self.asked, strata), len(strata)
        rows = (asked[:, None] * _OUTCOMES + np.arange(_OUTCOMES)).ravel()
        covariance = self._covariance[np.ix_(rows, rows)]
        covariance.reshape(count, _OUTCOMES, count, _OUTCOMES)[range(count), :, range(count)] += self._noise[asked]
        root = np.linalg.cholesky(covariance)
        matches = self._labels[strata] == answers[..., None]
        outcomes = np.where(answers == IGNORE, NONE, np.where(matches.any(-1), matches.argmax(-1), OTHER))
        residuals = np.eye(OTHER + 1, _OUTCOMES)[outcomes].reshape(-1, len(rows)) - self._mean[rows]
        weights = solve_triangular(root, self._with_gain[rows], lower=True)
        moves = solve_triangular(root, residuals.T, lower=True).T * weights
        shifts = moves.cumsum(1)[:, _OUTCOMES - 1 :: _OUTCOMES].reshape(answers.shape)
        return _interval(self._gain, self._variance, shifts, (weights**2).cumsum()[_OUTCOMES - 1 :: _OUTCOMES])

    def _covariance_blocks(self) -> np.ndarray:
        """Return the covariance (S, 4, 4) of the probabilities of four possible answers, within each of S strata."""
        count = len(self.asked)
        return np.asarray(self._covariance.reshape(count, _OUTCOMES, count, _OUTCOMES)[range(count), :, range(count)])


def _interval(mean: float, variance: float, shifts: np.ndarray, explained: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the centers and margins (…, n) of the confidence sequence, for a prior with this mean and variance.

    The posterior's mean lies `shifts` (…, n) above the prior's, and its variance lies `explained` (n,) below.
    """
    variance = max(variance, 1e-12)
    learned = (explained / variance).clip(1e-9, 1 - 1e-9)
    gains = (mean + shifts / learned).clip(-100, 100)
    boundary = shifts**2 / (learned * variance) - np.log(1 - learned) - 2 * math.log(ERROR_RATE)
    sampling = variance * (1 - learned) / learned * boundary
    margins = np.sqrt(sampling + SYSTEMATIC_ERROR**2 * variance + (RELATIVE_ERROR * gains) ** 2)
    return gains, margins.clip(max=MAX_MARGIN)
