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
from crossfade.teachers.regions.catalog import Looks
from crossfade.teachers.regions.masks import Regions

MAX_FRAMES = 64
"""The most frames of a labeled domain whose objects are compared."""
NEAREST = 3
"""A region's likeness to a class is the mean of its cosines with so many of the class's labeled objects."""
USUAL_BEST = 0.75
"""The quantile, over the frames, of a class's best likeness in a frame that counts as that of a true object."""
MIN_LIKENESS, STEEPNESS = 0.7, 20.0
"""The fraction of that likeness at which a region keeps half of its probability, and the slope of the sigmoid."""
MIN_CLUTTER = 0.4
"""If less of the area of all objects is unlike the source, these are unusual objects, and there is no clutter."""


def labeled_objects(network: EncodedNetwork, domain: Domain, places: Sequence[Place]) -> list[Tensor]:
    """Describe each class by its looks (N, C) in those of some labeled frames that show it."""
    places = spread_evenly(places, MAX_FRAMES)
    looks, classes, found = Looks(network, domain, places), len(domain.label_space.classes), []
    for place in places:
        patches = looks.of(place)
        ids = torch.from_numpy(resize_labels(domain.label_of(*place), (patches.shape[1], patches.shape[2])).copy())
        found.append((ids.flatten() == torch.arange(classes)[:, None]).float() @ patches.flatten(1).T)
    return [F.normalize(sums[sums.any(1)], dim=1) for sums in torch.stack(found, 1)]


def likeness(objects: Sequence[Tensor], patches: Tensor, regions: Regions) -> Tensor:
    """Rate (K, 2h, 2w) how much the regions of a frame with the looks (C, h, w) resemble each class's `objects`."""

    def rate(looks: Tensor) -> Tensor:
        best = [(looks @ each.T).topk(min(NEAREST, len(each))).values.mean(1) for each in objects]
        return torch.stack(best, 1).nan_to_num(1.0)  # nothing is unlike a class without objects

    _, rows, columns = patches.shape
    own = upsample(rate(patches.flatten(1).T).T.reshape(1, -1, rows, columns), (2 * rows, 2 * columns))[0]
    return regions.paint(rate(F.normalize(regions.pool(patches), dim=1)), own)


def without_clutter(probabilities: Tensor, alike: Tensor, names: Tensor, rest: int, classes: Collection[int]) -> Tensor:
    """Move from some classes to the class `rest` what is neither `alike` nor found by `names`; all are (N, K, H, W)."""
    ids = [*classes]
    usual = alike.amax((2, 3)).quantile(USUAL_BEST, 0).clamp(min=1e-6)[:, None, None]
    unlike = torch.zeros_like(alike)
    unlike[:, ids] = 1 - torch.sigmoid(STEEPNESS * (alike / usual - MIN_LIKENESS)).maximum(names)[:, ids]
    labels = probabilities.max(1, keepdim=True).indices
    of_objects = unlike.gather(1, labels)[torch.isin(labels, torch.tensor(ids))]
    if of_objects.sum() <= MIN_CLUTTER * len(of_objects):
        return probabilities
    result = probabilities * (1 - unlike)
    result[:, rest] += (probabilities * unlike).sum(1)
    return result
