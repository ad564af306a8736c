"""The candidates for the labels of a frame: students with a detail branch, a teacher, and the teacher redrawn.

The teacher knows more about an unfamiliar target, from names, regions and answers, but it decides for cells of 8
pixels. To redraw it, a student's detail branch reads its probabilities in place of the head's.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.frozen.encoder import frozen_vit
from crossfade.frozen.features import FEATURES, FeatureCache
from crossfade.frozen.precision import Precision
from crossfade.losses.cross_entropy import balanced_weights
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size, shrink_of
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import TeacherContext

PRETRAINED, RESTYLED = "the source model", "the restyled source model"
"""The student that has seen only the source, and the one that has also seen it in the target's look."""
TAUGHT, REDRAWN = "the teacher", "the redrawn teacher"
CLASS_BALANCE, RAREST = 0.25, 1e-3
"""A head learns with these class weights, so its branch expects rare classes to be overstated, and trims them. The
teacher's probabilities are weighted likewise, or the branch would erase half of its poles and people."""
DECISIVENESS = 4
"""The power of the teacher's probabilities where they replace the head's. The class weights then move its borders, and
do not turn its doubts into objects."""


@dataclass(frozen=True)
class Student:
    """A network with a detail branch, in eval mode. Several threads may use it."""

    network: VideoNetwork
    features: FeatureCache

    @classmethod
    def of(cls, network: VideoNetwork, context: TeacherContext) -> Self:
        """Move a network to the context's device, and let it share the teacher's cache."""
        coarse = frozen_vit(network.to(context.device).eval())
        return cls(network, FeatureCache(coarse, context.cache / FEATURES, Precision.fastest(context.device)))

    def coarse(self, domain: Domain) -> Domain:
        """Return a domain at the size at which the student's encoder reads it."""
        return domain.at(reduced_size(domain.size, shrink_of(self.network.frame)))

    @torch.no_grad()
    def predict(self, domain: Domain, place: Place, hints: Tensor | None = None) -> Tensor:
        """Return a frame's probabilities (K, h, w) on the CPU; the scores `hints` (K, H, W) replace the head's."""
        model, coarse, own = self.network.frame, self.features.model, domain.undistorted(place[0])
        detailed, device = find_detailed(model), coarse.mean.device
        assert detailed is not None
        _, frame = frame_to_tensor(own.image(*place), own.size)
        features = self.features.of_frame(reduced(frame, detailed.shrink)).to(device).float()
        head = coarse.decode({coarse.stride: features}).logits
        if hints is not None:
            told = F.normalize(F.adaptive_avg_pool2d(hints[None], (head.shape[2], head.shape[3])), 1).log().to(device)
            # The branch reads the classes that it was built for.
            head = model.split(told, head) if isinstance(model, MergedClasses) else told
        logits: Tensor = detailed.detail(frame.to(device), head)[0]
        return (model.merge(logits) if isinstance(model, MergedClasses) else logits)[0].cpu().softmax(0)


@dataclass(frozen=True)
class Candidates:
    """Students of one architecture by name, and the pixels of each class in the source that they have learned."""

    students: Mapping[str, Student]
    class_pixels: Sequence[int]

    @property
    def all(self) -> list[str]:
        """The name of every candidate."""
        return [TAUGHT, REDRAWN, *self.students]

    def coarse(self, domain: Domain) -> Domain:
        """Return a domain at the size of the students' encoder, which is enough for the teacher."""
        return self.students[PRETRAINED].coarse(domain)

    def predict(self, name: str, domain: Domain, place: Place, scores: Tensor) -> Tensor:
        """Return a candidate's probabilities (K, h, w) on the CPU, given the teacher's `scores` (K, H, W)."""
        if name in self.students:
            return self.students[name].predict(domain, place)
        taught = F.normalize(scores.cpu(), 1, 0)
        if name == TAUGHT:
            return taught
        weights = balanced_weights(self.class_pixels, CLASS_BALANCE, RAREST)[:, None, None]
        student = self.students.get(RESTYLED) or self.students[PRETRAINED]
        return student.predict(domain, place, weights * F.normalize(taught**DECISIVENESS, 1, 0))
