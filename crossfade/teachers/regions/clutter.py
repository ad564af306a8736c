"""Find real clutter, which a head takes for its objects because a simulator has never shown it anything else.

Regions are compared with the labeled objects, as CNOS compares them with renders (Nguyen et al., ICCV Workshops 2023).
"""

from collections.abc import Collection, Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.spacing import spread_evenly
from crossfade.models.frame.base import upsample
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.similarity import DomainEmbeddings
from crossfade.teachers.rules import Rules

MAX_FRAMES = 64
"""The most frames of a labeled domain whose objects are compared."""


def labeled_objects(network: EncodedNetwork, domain: Domain, places: Sequence[Place]) -> list[Tensor]:
    """Describe each class by its embeddings (N, C) in those of some labeled frames that show it."""
    places = spread_evenly(places, MAX_FRAMES)
    embeddings = DomainEmbeddings(network, domain, places)
    classes = torch.arange(len(domain.label_space.classes))
    found = []
    for place in places:
        patches = embeddings.of(place)
        ids = torch.from_numpy(resize_labels(domain.label_of(*place), (patches.shape[1], patches.shape[2])).copy())
        found.append((ids.flatten() == classes[:, None]).float() @ patches.flatten(1).T)
    return [F.normalize(sums[sums.any(1)], dim=1) for sums in torch.stack(found, 1)]


def similarity(objects: Sequence[Tensor], patches: Tensor, regions: Regions, rules: Rules) -> Tensor:
    """Rate (K, 2h, 2w) how much the regions of a frame with the embeddings (C, h, w) resemble each class's objects."""

    def rate(embeddings: Tensor) -> Tensor:
        best = [(embeddings @ each.T).topk(min(rules.clutter_neighbors, len(each))).values.mean(1) for each in objects]
        return torch.stack(best, 1).nan_to_num(1.0)  # nothing is unlike a class without objects

    _, rows, columns = patches.shape
    own = upsample(rate(patches.flatten(1).T).T.reshape(1, -1, rows, columns), (2 * rows, 2 * columns))[0]
    return regions.paint(rate(F.normalize(regions.pool(patches), dim=1)), own)


def without_clutter(
    probabilities: Tensor, alike: Tensor, names: Tensor, background: int, classes: Collection[int], rules: Rules
) -> Tensor:
    """Move from some classes to the background what is neither `alike` nor found by `names`; all are (N, K, H, W)."""
    ids = [*classes]
    usual = alike.amax((2, 3)).quantile(rules.clutter_quantile, 0).clamp(min=1e-6)[:, None, None]
    resembles = torch.sigmoid(rules.steepness * (alike / usual - rules.clutter_similarity))
    unlike = torch.zeros_like(alike)
    unlike[:, ids] = 1 - resembles.maximum(names)[:, ids]
    labels = probabilities.max(1, keepdim=True).indices
    of_objects = unlike.gather(1, labels)[torch.isin(labels, torch.tensor(ids))]
    if of_objects.sum() <= rules.min_clutter * len(of_objects):
        return probabilities
    result = probabilities * (1 - unlike)
    result[:, background] += (probabilities * unlike).sum(1)
    return result
