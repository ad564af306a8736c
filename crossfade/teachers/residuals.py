"""Correct a model's masks by a person's labels, without training the model.

A kernel ridge regression on its features spreads what it has wrong on the labeled pixels to patches that look alike.
"""

from collections.abc import Iterable
from dataclasses import dataclass

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.data.label_space import IGNORE
from crossfade.models.frame.base import upsample
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.model import probabilities

RIDGE = 0.6
"""The penalty for a patch that is labeled all over."""
MAX_PATCHES = 2048
"""The regression fits the patches with the largest errors, which bounds its cubic time."""


@dataclass(frozen=True)
class Reading:
    """A model's class probabilities (K, H, W) for a frame, and its encoder's features (C, h, w)."""

    probabilities: Tensor
    features: Tensor

    @property
    def patches(self) -> Tensor:
        """The features (h * w, C) with unit length, without what the whole frame has in common."""
        patches = self.features.flatten(1).T
        return F.normalize(patches - patches.mean(0), dim=1)


@torch.no_grad()
def read_frame(network: VideoNetwork, domain: Domain, place: Place) -> Reading:
    """Run a network on a frame at the domain's size; the result is on the CPU."""
    _, image = frame_to_tensor(domain.image(*place), domain.size)
    features = network.eval().frame.encode(image.to(next(network.parameters()).device))
    return Reading(probabilities(network, domain, place).float().cpu(), features[max(features)][0].float().cpu())


class Residuals:
    """The errors of some readings against their labels (H, W), which may have gaps.

    `sharpness` is the factor on the cosine distance in the kernel: the lower it is, the further an error spreads.
    """

    def __init__(self, labeled: Iterable[tuple[Reading, Tensor]], sharpness: float) -> None:
        patches, errors, shares = map(torch.cat, zip(*(_labeled_patches(*each) for each in labeled), strict=True))
        chosen = errors.abs().sum(1).topk(min(MAX_PATCHES, len(errors))).indices
        self._patches, self._sharpness, shares = patches[chosen], sharpness, shares[chosen]
        regularized = self._kernel(self._patches) + torch.diag(RIDGE / shares)
        self._weights = torch.linalg.solve(regularized, errors[chosen] / shares[:, None])

    def corrected(self, reading: Reading) -> Tensor:
        """Return the corrected class ids (H, W) of any frame."""
        change = (self._kernel(reading.patches) @ self._weights).T.reshape(1, -1, *reading.features.shape[1:])
        _, height, width = reading.probabilities.shape
        return (reading.probabilities + upsample(change, (height, width))[0]).max(0).indices

    def _kernel(self, patches: Tensor) -> Tensor:
        return torch.exp(self._sharpness * (patches @ self._patches.T - 1))


def _labeled_patches(reading: Reading, ids: Tensor) -> tuple[Tensor, Tensor, Tensor]:
    """Return the features of the patches that have labels, their mean errors, and the share of each that is labeled."""
    is_labeled, (_, height, width) = ids != IGNORE, reading.features.shape
    errors = (ids == torch.arange(len(reading.probabilities))[:, None, None]).float() - reading.probabilities
    errors = F.adaptive_avg_pool2d(errors * is_labeled, (height, width)).flatten(1).T
    shares = F.adaptive_avg_pool2d(is_labeled[None].float(), (height, width)).flatten()
    return reading.patches[shares > 0], errors[shares > 0], shares[shares > 0]
