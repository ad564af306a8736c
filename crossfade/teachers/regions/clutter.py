"""Find real clutter, which a head takes for its objects because a simulator has never shown it anything else.

Regions are compared with the labeled objects, as CNOS compares them with renders (Nguyen et al., ICCV Workshops 2023).
That also rejects true objects, such as the cells among a hundred that SAM has missed. So the same test runs on labeled
frames, and only what the target has in excess of these false alarms shows that there is clutter.
"""

from collections.abc import Collection, Sequence

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.spacing import spread_irregularly
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.models.frame.base import upsample
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.outlines import STEEPNESS, Outlines
from crossfade.teachers.regions.similarity import DomainEmbeddings
from crossfade.teachers.rules import Rules

MAX_FRAMES = 64
"""The most frames of a labeled domain whose objects are compared."""
NEIGHBORS = 3
"""The number of the most similar labeled objects that count for a region."""
USUAL_QUANTILE = 0.75
"""The quantile, over the frames, of a class's best similarity that stands for a true object."""
MIN_SIMILARITY = 0.7
"""A region is clutter if its similarity to the labeled objects of its class is below this fraction of that."""


def labeled_objects(network: EncodedNetwork, domain: Domain, places: Sequence[Place]) -> list[Tensor]:
    """Describe each class by its embeddings (N, C) in those of some labeled frames that show it."""
    places = spread_irregularly(places, MAX_FRAMES)
    embeddings = DomainEmbeddings(network, domain, places)
    classes = torch.arange(len(domain.label_space.classes))
    found = []
    for place in places:
        patches = embeddings.of(place)
        ids = torch.from_numpy(resize_labels(domain.label_of(*place), (patches.shape[1], patches.shape[2])).copy())
        found.append((ids.flatten() == classes[:, None]).float() @ patches.flatten(1).T)
    return [F.normalize(sums[sums.any(1)], dim=1) for sums in torch.stack(found, 1)]


def similarity(objects: Sequence[Tensor], patches: Tensor, regions: Regions) -> Tensor:
    """Rate (K, 2h, 2w) how much the regions of a frame with the embeddings (C, h, w) resemble each class's objects."""

    def rate(embeddings: Tensor) -> Tensor:
        best = [(embeddings @ each.T).topk(min(NEIGHBORS, len(each))).values.mean(1) for each in objects]
        return torch.stack(best, 1).nan_to_num(1.0)  # nothing is unlike a class without objects

    _, rows, columns = patches.shape
    own = upsample(rate(patches.flatten(1).T).T.reshape(1, -1, rows, columns), (2 * rows, 2 * columns))[0]
    return regions.paint(rate(F.normalize(regions.pool(patches), dim=1)), own)


def false_alarms(
    objects: Sequence[Tensor], outlines: Outlines, domain: Domain, places: Sequence[Place], classes: Collection[int]
) -> float:
    """Return the fraction of the labeled area of some classes that is taken for clutter, in some frames of a domain."""
    embeddings = DomainEmbeddings(outlines.network, domain, places)
    alike = torch.stack([similarity(objects, embeddings.of(at), outlines.regions(domain, at)) for at in places])
    labels = np.stack([resize_labels(domain.label_of(*at), (alike.shape[2], alike.shape[3])) for at in places])
    return _mean_in_objects(_unlike(alike), torch.from_numpy(labels).long(), classes)


def without_clutter(
    probabilities: Tensor,
    alike: Tensor,
    names: Tensor,
    background: int,
    classes: Collection[int],
    rules: Rules,
    expected: float = 0.0,
) -> Tensor:
    """Move from some classes to the background what is neither `alike` nor found by `names`; all are (N, K, H, W).

    `expected` is the rate of `false_alarms`.
    """
    unlike = torch.zeros_like(alike)
    unlike[:, [*classes]] = _unlike(alike).minimum(1 - names)[:, [*classes]]
    if _mean_in_objects(unlike, probabilities.max(1).indices, classes) <= expected + rules.min_clutter:
        return probabilities
    result = probabilities * (1 - unlike)
    result[:, background] += (probabilities * unlike).sum(1)
    return result


def _unlike(alike: Tensor) -> Tensor:
    usual = alike.amax((2, 3)).quantile(USUAL_QUANTILE, 0).clamp(min=1e-6)[:, None, None]
    return torch.sigmoid(STEEPNESS * (MIN_SIMILARITY - alike / usual))


def _mean_in_objects(maps: Tensor, labels: Tensor, classes: Collection[int]) -> float:
    """Average each pixel's value in maps (N, K, H, W) for its label (N, H, W), where that is one of some classes."""
    inside = torch.isin(labels, torch.tensor([*classes]))
    return float(maps.movedim(1, -1)[inside].gather(1, labels[inside, None]).sum() / inside.sum().clamp(min=1))
