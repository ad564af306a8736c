"""A new candidate for the pseudo-labels in one file: the source model, averaged over three input sizes.

Copy this file beside params.yaml. There, write `extensions: [new_candidate]`, and add `multi_scale` to the list
`teachers.dinov2.vote.candidates`.
"""

import torch
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.models.frame.base import upsample
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.base import Candidate


class MultiScale(Candidate):
    """Test-time augmentation of the source model."""

    title = "the source model at three sizes"

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """Return the mean probabilities (K, H / 2, W / 2); the teacher's are not used."""
        height, width = domain.size
        found = []
        for scale in (0.75, 1.0, 1.25):
            resized = domain.at((round(scale * height), round(scale * width)))
            probabilities = self.students["source_model"].predict(resized, place)
            found.append(upsample(probabilities[None], (height // 2, width // 2)))
        return torch.cat(found).mean(0)


CANDIDATES["multi_scale"] = MultiScale
