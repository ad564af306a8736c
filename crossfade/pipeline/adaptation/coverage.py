"""Chooses frames whose patches resemble the patches that a teacher is unsure about.

The rule is uncertainty herding (Bae et al., "Uncertainty Herding: One Active Learning Method for All Label Budgets",
ICLR 2025), applied to patches. A patch is covered as far as it resembles its nearest patch in a labeled frame, and each
step adds the frame that raises the coverage most, with patches weighted by their uncertainty. Uncertainty alone would
choose several frames of the one hardest scene, and variety alone would choose what the teacher knows already.

Unlike the paper, this neither calibrates the probabilities nor narrows the kernel, because there are no labels yet to
do it with.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

import torch
import torch.nn.functional as F
from torch import Tensor

SAMPLED_PATCHES = 4096
"""The number of patches, from all frames together, on which the coverage is estimated."""
_TINY = 1e-6


@dataclass(frozen=True)
class FramePatches:
    """The patches of a frame: their `features` (N, C), of unit length, and their `uncertainty` (N,) in (0, 1]."""

    features: Tensor
    uncertainty: Tensor

    @classmethod
    def of(cls, features: Tensor, probabilities: Tensor) -> Self:
        """Combine features (C, h, w) with class probabilities (K, H, W).

        The uncertainty of a pixel is one minus the margin between its two most probable classes.
        """
        best, second = probabilities.float().cpu().topk(2, dim=0).values
        uncertainty = F.adaptive_avg_pool2d((1 - best + second)[None], (features.shape[1], features.shape[2])).flatten()
        return cls(F.normalize(features.float().flatten(1).T, dim=1).half(), uncertainty.clamp(min=_TINY))


def most_covering(candidates: Sequence[FramePatches], count: int, labeled: Sequence[FramePatches] = ()) -> list[int]:
    """Return the positions of `count` candidates, the most useful first; `labeled` frames count as chosen already."""
    generator, each = torch.Generator().manual_seed(0), max(SAMPLED_PATCHES // len(candidates), 1)
    # Patches are drawn in proportion to their uncertainty, so all from one frame have the same weight.
    drawn = [frame.features[frame.uncertainty.multinomial(each, True, generator=generator)] for frame in candidates]
    weights = torch.stack([frame.uncertainty.mean() for frame in candidates]).repeat_interleave(each)
    patches = torch.cat(drawn).float()
    nearest = [(patches @ frame.features.float().T).amax(1) for frame in (*candidates, *labeled)]
    distances = (2 - 2 * torch.stack(nearest)).clamp(min=0)  # squared, (frames, patches)
    # A Gaussian kernel whose width is the usual distance to another frame suits the features of any encoder.
    similarity = torch.exp(-distances / distances.mean().clamp(min=_TINY))
    covered = similarity[len(candidates) :].amax(0) if labeled else torch.zeros(len(patches))
    chosen: list[int] = []
    for _ in range(min(count, len(candidates))):
        gains = (similarity[: len(candidates)] - covered).clamp(min=0) @ weights
        gains[chosen] = -1
        chosen.append(int(gains.argmax()))
        covered = torch.maximum(covered, similarity[chosen[-1]])
    return chosen
