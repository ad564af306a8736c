"""Complete frames that have only strokes, by the masks of a model that these strokes correct.

A network that learns from strokes alone sees no borders and little background, and lets everything grow. So the rest of
such a frame gets the model's own classes. A kernel ridge regression on its features spreads what it has wrong under the
strokes to the patches that look alike.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.models.frame.base import upsample
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.label import write_labels
from crossfade.teachers.model import probabilities
from crossfade.teachers.overview import labeled_places

MIN_PAINTED = 0.5
"""A frame with a smaller share of labeled pixels has strokes. The gaps of a fuller mask were erased on purpose."""
SHARPNESS, RIDGE = 8.0, 0.6
"""The factor on the cosine distance in the kernel, and the penalty for a patch that is painted all over."""
MAX_PATCHES = 2048
"""The regression fits the most painted patches of a frame, which bounds its cubic time."""


def with_completed_strokes(labeled: Domain, network: VideoNetwork, folder: Path) -> Domain:
    """Return a labeled domain with whole masks in place of its strokes; `folder` gets them, if there are any."""
    places = labeled_places(labeled)
    if not any(_is_strokes(labeled.label_of(*place)) for place in places):
        return labeled

    def complete_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        return (_completed(network.eval(), labeled.undistorted(place[0]), place) for place in missing)

    return write_labels(complete_all, labeled, places, folder)


def _is_strokes(ids: NDArray[np.uint8]) -> bool:
    return bool(0 < (ids != IGNORE).mean() < MIN_PAINTED)


@torch.no_grad()
def _completed(network: VideoNetwork, domain: Domain, place: Place) -> NDArray[np.uint8]:
    if not _is_strokes(ids := domain.label_of(*place)):
        return ids
    _, image = frame_to_tensor(domain.image(*place), domain.size)
    features = network.frame.encode(image.to(next(network.parameters()).device))
    own = probabilities(network, domain, place).float().cpu()
    return corrected(own, features[max(features)][0].float().cpu(), torch.tensor(ids).long()).to(torch.uint8).numpy()


def corrected(predicted: Tensor, features: Tensor, strokes: Tensor) -> Tensor:
    """Fill the gaps in class ids (H, W), from a model's probabilities (K, H, W) and its features (C, h, w)."""
    is_painted, grid = strokes != IGNORE, (features.shape[1], features.shape[2])
    errors = (strokes == torch.arange(len(predicted))[:, None, None]).float() - predicted
    shares = F.adaptive_avg_pool2d(is_painted[None].float(), grid).flatten()
    shares, painted = shares.topk(min(MAX_PATCHES, int(shares.count_nonzero())))
    errors = F.adaptive_avg_pool2d(errors * is_painted, grid).flatten(1).T[painted] / shares[:, None]
    patches = features.flatten(1).T
    patches = F.normalize(patches - patches.mean(0), dim=1)
    kernel = torch.exp(SHARPNESS * (patches @ patches[painted].T - 1))
    change = kernel @ torch.linalg.solve(kernel[painted] + torch.diag(RIDGE / shares), errors)
    scores = predicted + upsample(change.T.reshape(1, -1, *grid), (strokes.shape[0], strokes.shape[1]))[0]
    return torch.where(is_painted, strokes, scores.max(0).indices)
