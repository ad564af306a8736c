"""Correct a foundation teacher by a person's answers, in closed form, and find where the next answer teaches most.

A ridge regression on the encoder's features fits what the teacher's probabilities lack at the answered patches, and
its prediction is added everywhere. An answer therefore changes all that looks like it, in all frames, within
milliseconds. The constants were chosen with simulated answers on the first halves of six sets (`benchmarks.teaching`).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place
from crossfade.data.spacing import spread_evenly
from crossfade.models.frame.base import upsample
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.encoded import EncodedNetwork

MAX_FRAMES = 60
"""The largest number of frames that are kept in memory, and on which the principal components are estimated."""
COMPONENTS, SAMPLED_PATCHES = 256, 4000
"""How many principal components of the features the regression reads, and on how many patches they are estimated."""
INTERCEPT = 0.5
"""The constant feature. Through it, a few answers shift a class that the teacher sees too often everywhere."""
RIDGE = 0.6
"""The penalty, for answers of weight 1. A weaker one lets single wrong answers harm a good teacher."""
TEMPERATURE = 2.0
"""Softens the teacher's probabilities, because a head that has learned from its own labels is overconfident."""
HALF_TRUST = 30
"""The weight of the teacher's probabilities falls from 1 toward 0.5, and is halfway after so many answers."""
CLASS_BALANCE = 0.3
"""Power of the inverse number of answers about its class by which an answer is weighted."""
MIN_CLASS_SHARE = 0.005
"""A class that is predicted for a smaller share of the patches is asked about as if it had this share."""


class Frame(NamedTuple):
    """What the regression reads of a frame: `vectors` (h, w, D), and the teacher's `probabilities` (K, 2h, 2w)."""

    vectors: Tensor
    probabilities: Tensor


@dataclass(frozen=True)
class Correction:
    """A solved regression.

    Attributes:
        trust: the weight of the teacher's probabilities.
        weights: (D, K), from the vectors of patches to what is added.
        covariance: (D, D) of the weights; it is large in the directions that no answer covers.
    """

    trust: float
    weights: Tensor
    covariance: Tensor

    def scores(self, frame: Frame) -> Tensor:
        """Compute the corrected scores (K, 2h, 2w) of a frame, which are roughly probabilities."""
        _, height, width = frame.probabilities.shape
        added = upsample((frame.vectors @ self.weights).permute(2, 0, 1)[None], (height, width))[0]
        return self.trust * frame.probabilities + added

    def worth(self, vectors: Tensor, probabilities: Tensor) -> Tensor:
        """Rate (N,) how much an answer about each of some patches, (N, D) and (N, K), would teach about all of them.

        It is the variance that the answer would remove (A-optimal design). Patches count more if their two best classes
        are close, and if their class is rare, because mIoU weighs all classes alike.
        """
        scores = F.pad(self.trust * probabilities + vectors @ self.weights, (0, 1), value=-1.0)  # K may be 1
        (first, second), (best, _) = (part.unbind(1) for part in scores.topk(2))
        counts = best.bincount()[best].clamp(min=MIN_CLASS_SHARE * len(best))
        interest = counts**-0.5 * torch.exp(2 * (second - first))
        moved = vectors @ self.covariance
        removed = ((moved @ (vectors.T * interest @ vectors)) * moved).sum(1) / (1 + (moved * vectors).sum(1))
        return interest * removed


@final
class Corrector:
    """Solves the regression for a teacher's network and a target; all of it runs on the CPU."""

    def __init__(self, network: EncodedNetwork, target: Domain, frames: Sequence[Place], weight: float) -> None:
        """Find the principal components of some `frames`; `weight` is how much an answer counts, above 0."""
        self.network, self.target, self.places = network, target, spread_evenly(frames, MAX_FRAMES)
        self._ridge, generator = RIDGE / weight, torch.Generator().manual_seed(0)
        patches = (each.flatten(1).T for each in network.each(network.features.of, target, self.places, "features"))
        count = -(-SAMPLED_PATCHES // len(self.places))
        sample = torch.cat([each[torch.randperm(len(each), generator=generator)[:count]] for each in patches]).float()
        deviation, self._mean = torch.std_mean(sample, 0, correction=0)
        deviation = deviation.clamp(min=1e-4)
        with torch.random.fork_rng(devices=[]):
            torch.default_generator.manual_seed(0)
            _, _, axes = torch.svd_lowrank((sample - self._mean) / deviation, min(COMPONENTS, *sample.shape))
        self._axes = axes / deviation[:, None]
        self.frame = lru_cache(2 * MAX_FRAMES)(lambda place: self.read(network.embed(target, place)))
        self.covered = lru_cache(None)(self._cover)

    def solve(self, points: Sequence[LabeledPoint]) -> Correction:
        """Fit the regression to answers. One with the label 255, "can't tell", only says where not to ask again."""
        labels = torch.tensor([point.label for point in points], dtype=torch.long)
        known, classes = labels != IGNORE, self.network.frame.num_classes
        trust = 0.5 + 0.5 * HALF_TRUST / (HALF_TRUST + int(known.sum()))
        balance = known * labels.bincount()[labels].float() ** -CLASS_BALANCE
        balance *= known.sum() / balance.sum().clamp(min=1e-6)
        fitted = self._ridge * torch.eye(self._axes.shape[1] + 1)
        asked, lacking = fitted.clone(), torch.zeros(len(fitted), classes)
        if points:
            parts = [self.covered(point) for point in points]
            vectors, probabilities = (torch.cat(each) for each in zip(*parts, strict=True))
            sizes = torch.tensor([len(each) for each, _ in parts])
            owner = torch.repeat_interleave(sizes)
            # The patches of a stroke are much alike, so n of them count as the square root of n.
            share = sizes[owner] ** -0.5
            weighted = vectors.T * share * balance[owner]
            asked += vectors.T * share @ vectors
            fitted += weighted @ vectors
            lacking = weighted @ (F.one_hot((labels * known)[owner], classes) - trust * probabilities)
        return Correction(trust, torch.linalg.solve(fitted, lacking), torch.linalg.inv(asked))

    def read(self, features: Tensor) -> Frame:
        """Prepare a frame with the features (C, h, w); `frame` does so for a place in the target, and keeps it."""
        vectors = F.normalize((features.permute(1, 2, 0).float() - self._mean) @ self._axes, dim=-1)
        probabilities = (self.network.logits(features).cpu() / TEMPERATURE).softmax(0)
        return Frame(F.pad(vectors, (0, 1), value=INTERCEPT), probabilities)

    def _cover(self, point: LabeledPoint) -> tuple[Tensor, Tensor]:
        """Return the vectors (N, D) and probabilities (N, K) of the patches under a point and its stroke."""
        frame = self.frame(point.place)
        size = torch.tensor(frame.vectors.shape[1::-1])
        corners = torch.tensor([(point.x, point.y), *point.stroke], dtype=torch.float32) * size
        steps = 2 * int(corners.diff(dim=0).abs().amax(1).max()) + 2 if point.stroke else 1
        line = F.interpolate(corners.T[None], steps * (len(corners) - 1) + 1, mode="linear", align_corners=True)[0]
        columns, rows = line.long().minimum(size[:, None] - 1).unique(dim=1)
        return at_patches(frame, rows, columns)


def at_patches(frame: Frame, rows: Tensor, columns: Tensor) -> tuple[Tensor, Tensor]:
    """Return the vectors (N, D) and the teacher's probabilities (N, K) of some patches of a frame."""
    return frame.vectors[rows, columns], F.avg_pool2d(frame.probabilities, 2)[:, rows, columns].T
