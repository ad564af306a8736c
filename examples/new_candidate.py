"""A new candidate for the pseudo-labels in one file: the source model, averaged over three input sizes.

Copy this file beside params.yaml. There, write `extensions: [new_candidate]`, and add `multi_scale` to the list
`teachers.dinov2.vote.candidates`.
"""

import torch
from torch import Tensor
from torch.nn.functional import interpolate

from crossfade.extend import CANDIDATES, Candidate, Domain, Video


class MultiScale(Candidate):
    """Test-time augmentation of the source model."""

    title = "the source model at three sizes"

    def predict(self, domain: Domain, place: tuple[Video, int], taught: Tensor) -> Tensor:
        """Return the mean probabilities (K, H / 2, W / 2); the teacher's are not used."""
        height, width = domain.size
        found = []
        for scale in (0.75, 1.0, 1.25):
            resized = domain.at((round(scale * height), round(scale * width)))
            probabilities = self.students["source_model"].predict(resized, place)
            found.append(interpolate(probabilities[None], (height // 2, width // 2), mode="bilinear"))
        return torch.cat(found).mean(0)


CANDIDATES["multi_scale"] = MultiScale
