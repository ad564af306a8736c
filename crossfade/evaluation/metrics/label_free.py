"""Metrics that need no labels: the entropy of the predictions, and how tightly they cluster.

Neither measures correctness, because a network can be confidently wrong; look at the predictions as well. Training does
not use them.
"""

import math
from typing import ClassVar, final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.evaluation.metrics.base import Metric, Need, Number, Result, Sample, TableName

GRID_SIDE = 20
"""Neighborhood density is computed on a fixed square grid with this side, since it grows with the number of pixels."""
TEMPERATURE = 0.05
"""The softmax temperature τ of the neighborhood density, as in the paper."""


@final
class LabelFreeScores(Metric):
    """Mean entropy, and soft neighborhood density (Saito et al., ICCV 2021, equations 1 to 3).

    >>> metric = LabelFreeScores(["road", "car"])
    >>> uncertain = torch.zeros(1, 2, 4, 6)
    >>> metric.update(Sample(2, prediction=torch.zeros(1, 4, 6, dtype=torch.int64), logits=uncertain))
    >>> round(metric.compute()["entropy"], 4)
    1.0
    """

    name, title = "label_free", "scores without labels"
    needs: ClassVar[frozenset[Need]] = frozenset({"logits"})

    def reset(self) -> None:
        """Clear the accumulated sums."""
        self.frames = 0
        self._entropy = 0.0
        self._density = 0.0

    def update(self, sample: Sample) -> None:
        """Add the entropy and the neighborhood density of a frame's logits."""
        assert sample.logits is not None
        for probabilities in sample.logits.float().softmax(1):
            self._entropy += float(torch.special.entr(probabilities).sum(0).mean()) / math.log(len(probabilities))
            self._density += neighborhood_density(_sample_grid(probabilities), TEMPERATURE)
            self.frames += 1

    def compute(self) -> dict[str, Result]:
        """Return both metrics, which are nan if no frame was added.

        Returns:
            "entropy": mean over pixels of H(p) / log K, in [0, 1], 0 = certain of every pixel. "neighborhood_density":
            mean over frames in nats, in [0, log(SIDE² − 1)], higher = tighter clusters.
        """
        return {
            "entropy": self._entropy / self.frames if self.frames else math.nan,
            "neighborhood_density": self._density / self.frames if self.frames else math.nan,
        }

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare the entropy and density columns, which the main table shows only if the target has no labels."""
        unlabeled: tuple[TableName, ...] = ("results without labels",)
        density = "neighborhood_density"
        return (
            Number("entropy", "label_free.entropy", "entropy", "%", "min", unlabeled, marked=False),
            Number(density, f"label_free.{density}", "density", "nats", "max", unlabeled, marked=False),
        )


def neighborhood_density(probabilities: Tensor, temperature: float) -> float:
    """Compute the soft neighborhood density of one set of probability vectors.

    S_ij = ⟨p_i, p_j⟩ / (|p_i| |p_j|); P_ij = softmax over j ≠ i of S_ij / τ; the density is the mean over i of the
    entropy of P_i. It is high where samples have many near neighbors, that is, in dense clusters.
    Probabilities are (N, K) with N ≥ 2. The density is in nats, in [0, log(N − 1)].
    """
    unit = F.normalize(probabilities, dim=1)
    others = ~torch.eye(len(unit), dtype=torch.bool, device=unit.device)
    similar = (unit @ unit.T)[others].view(len(unit), -1) / temperature
    return float(torch.special.entr(similar.softmax(1)).sum(1).mean())


def _sample_grid(probabilities: Tensor) -> Tensor:
    """Sample probabilities (K, h, w) on a regular grid, giving (SIDE², K)."""
    height, width = (max(n, GRID_SIDE) for n in probabilities.shape[1:])
    if (height, width) != probabilities.shape[1:]:
        probabilities = F.interpolate(probabilities[None], (height, width), mode="bilinear", align_corners=False)[0]
    rows, columns = (torch.linspace(0, n - 1, GRID_SIDE).round().long() for n in (height, width))
    return probabilities[:, rows][:, :, columns].flatten(1).T
