"""Turn a teacher's probabilities into pseudo-labels, with the help of edges, regions and the source model.

What two different models agree on is right more often than what either says. Besides, classes are more probable where
the target mostly has them, and small regions of one stuff class within another are mistakes.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import reduce
from typing import TypeVar, final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.core.device import takes_threads
from crossfade.core.spacing import spread_evenly
from crossfade.core.threads import parallel_map, per_thread
from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.inference.averaging import AveragingConfig
from crossfade.models.frame.base import best_classes
from crossfade.models.frame.third_party import can_run_in_threads
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import Teacher
from crossfade.teachers.config import RefinementConfig
from crossfade.teachers.edges import snapped_to_edges
from crossfade.teachers.model import probabilities
from crossfade.teachers.regions.outlines import Outlines

PRIOR_FRAMES = 100
"""The largest number of frames that the spatial prior is estimated on."""
NEIGHBORHOOD = 8
"""The spatial prior averages over a square whose half side is the frame's height divided by this."""
RARE = 0.01
"""Share of the pixels that is added to every class, so that the places of a rare class count little."""
MIRRORED = AveragingConfig(flip=True)
"""The test-time augmentation of the source model when it is ensembled with a teacher."""
SURFACES = frozenset({"road", "sidewalk", "pavement", "building", "vegetation", "tree", "terrain", "sky"})
"""Names of the stuff classes, which cover large areas. An object, such as a car, is rightly surrounded by another."""
SURROUNDED = 0.7
"""The fraction of a region's border that one class must cover for the region to count as surrounded."""

Result = TypeVar("Result")


@final
class Refiner:
    """Pseudo-labels frames: the teacher's probabilities get outlines, and are ensembled with the source model's."""

    def __init__(
        self,
        teacher: Teacher,
        start: VideoNetwork | None,
        domain: Domain,
        places: Sequence[Place],
        config: RefinementConfig,
        outlines: Outlines | None = None,
        device: torch.device | str = "cpu",
    ) -> None:
        """Estimate the spatial prior on the frames `places`, with the source model `start`, which is in eval mode.

        Without a source model, there is no prior and no ensemble, and `device` is that of the teacher.
        """
        self.teacher, self.start, self.domain, self.config = teacher, start, domain, config
        self.outlines = outlines
        self.surfaces = surfaces_of(domain)
        self.prior = torch.ones((), device=device if start is None else next(start.parameters()).device)
        if start is not None and config.spatial_prior > 0:
            self.prior = spatial_prior(start, domain, spread_evenly(places, PRIOR_FRAMES)) ** config.spatial_prior

    def label_all(self, places: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        """Yield the pseudo-labels (H, W) of each frame in `places`."""
        return self.map_scores(self._labels, places)

    def map_scores(self, use: Callable[[Place, Tensor], Result], places: Iterable[Place]) -> Iterator[Result]:
        """Yield what `use` makes of each frame and its refined scores (K, H, W), several at once where that is safe."""
        parallel = takes_threads(self.prior.device) and (self.start is None or can_run_in_threads(self.start))
        start = per_thread(self.start) if parallel else lambda: self.start
        # The teacher stays in this thread, because one of the user's own need not be thread-safe.
        predicted = ((place, self.teacher.predict(self.domain, place)) for place in places)
        return parallel_map(lambda both: use(both[0], self._scores(*both, start())), predicted, parallel)

    def _labels(self, place: Place, scores: Tensor) -> NDArray[np.uint8]:
        labels = best_classes(scores[None])[0].to("cpu", torch.uint8).numpy()
        return without_islands(labels, self.surfaces, self.config.islands)

    def _scores(self, place: Place, scores: Tensor, start: VideoNetwork | None) -> Tensor:
        config, unknown, scores = self.config, self.teacher.unknown, scores.to(self.prior.device)
        if config.edges:
            _, frame = frame_to_tensor(self.domain.image(*place), self.domain.size)
            scores = snapped_to_edges(scores, frame[0].contiguous().to(scores.device), config.edges)
        if self.outlines is not None:
            scores = self.outlines.redraw(scores, self.domain, place)
        weight = config.start_weight
        own = (
            probabilities(start, self.domain, place, MIRRORED)
            if start is not None and (weight > 0 or unknown)
            else None
        )
        if config.surfaces_only:
            factors = self.prior if own is None else self.prior * own**weight
            scores, weight = weighed_among(scores, factors, [k for k in self.surfaces if k not in unknown]), 0.0
        else:
            scores = scores * self.prior
        return scores if own is None else joint_scores(scores, own, weight, unknown)


def surfaces_of(domain: Domain) -> list[int]:
    """List the ids of a domain's stuff classes."""
    return [k for k, name in enumerate(domain.label_space.classes) if name.lower() in SURFACES]


def spatial_prior(network: VideoNetwork, domain: Domain, places: Sequence[Place]) -> Tensor:
    """Estimate the ratio (K, H, W) of each class's local frequency to its overall frequency, from predictions."""
    parallel = can_run_in_threads(network)
    own = per_thread(network) if parallel else lambda: network
    predicted = parallel_map(lambda place: probabilities(own(), domain, place), places, parallel)
    total: Tensor = reduce(torch.add, predicted)
    around = domain.size[0] // NEIGHBORHOOD
    padded = F.pad((total / len(places))[None], (around,) * 4, mode="replicate")
    side = 2 * around + 1
    local = F.avg_pool2d(F.avg_pool2d(padded, (side, 1), stride=1), (1, side), stride=1)[0]  # quicker than at once
    return (local + RARE) / (local.mean((1, 2), keepdim=True) + RARE)


def weighed_among(scores: Tensor, factors: Tensor, classes: list[int]) -> Tensor:
    """Reweight the probabilities (K, H, W) of some classes by `factors`, keeping their sum and all other classes."""
    weighed, result = (scores * factors)[classes], scores.clone()
    result[classes] = weighed / weighed.sum(0).clamp(min=torch.finfo(scores.dtype).tiny) * scores[classes].sum(0)
    return result


def joint_scores(scores: Tensor, own: Tensor, weight: float, unknown: Sequence[int] = ()) -> Tensor:
    """Ensemble the probabilities (K, H, W) of a teacher and of the source model by a weighted product.

    Unknown classes keep the source model's probabilities, and so do the others where the teacher sees something that
    none of the classes is.

    Args:
        scores: (K, H, W) of the teacher, at least 0.
        own: (K, H, W) probabilities by the source model.
        weight: power of `own`.
        unknown: ids of classes that the teacher does not know, see `FrameModel`.
    """
    joint = scores * own**weight
    if not unknown:
        return joint
    of_start = torch.zeros_like(scores[:, :1, :1]).index_fill_(0, torch.tensor(unknown, device=scores.device), 1.0)
    tiny = torch.finfo(scores.dtype).tiny
    nameless = (scores * of_start).sum(0) / scores.sum(0).clamp(min=tiny)
    taught = joint * (1 - of_start) * (1 - (own * of_start).sum(0))
    taught /= (joint * (1 - of_start)).sum(0).clamp(min=tiny)
    return torch.where(of_start > 0, own, taught.lerp(own, nameless))


def without_islands(labels: NDArray[np.uint8], surfaces: Collection[int], largest: float) -> NDArray[np.uint8]:
    """Relabel small regions of a stuff class with the stuff class that surrounds them.

    Regions of up to 3 % of the frame with 70 % of their border in one class gave the best labels of real video. With up
    to 10 % of the frame, the labels got worse.

    Args:
        labels: (H, W) class ids.
        surfaces: ids of the classes that are changed and may take their place.
        largest: share of all pixels that a region may have to be changed, in [0, 1].
    """
    labels = labels.copy()
    for surface in surfaces if largest > 0 else ():
        mask = (labels == surface).astype(np.uint8)
        count, regions, boxes, _ = cv2.connectedComponentsWithStats(mask, connectivity=4)
        for region in range(1, count):
            left, top, width, height, pixels = boxes[region]
            if pixels > largest * labels.size:
                continue
            near = np.s_[max(top - 1, 0) : top + height + 1, max(left - 1, 0) : left + width + 1]
            inside = (regions[near] == region).astype(np.uint8)
            around = labels[near][cv2.dilate(inside, np.ones((3, 3), np.uint8)) > inside]
            counts = np.bincount(around, minlength=1)
            common = int(counts.argmax())
            if common in surfaces and counts[common] >= SURROUNDED * len(around) > 0:
                labels[near][inside > 0] = common
    return labels
