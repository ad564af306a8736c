"""The ways in which a teacher and students with a detail branch can label a frame, alone or together.

The teacher knows more about an unfamiliar target, from names, regions and answers, but it decides for cells of 8
pixels. To work together, its probabilities are blended into a student's head, and the branch draws their borders.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Self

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

PRETRAINED, RESTYLED = "pretrained", "restyled"
"""The student that has seen only the source, and the one that has also seen it in the target's look."""
BLENDS = {0.0: "the {} student", 0.5: "the {} student with the teacher", 1.0: "the teacher with {} borders"}
"""The teacher's shares in a student's head, with their titles."""
CLASS_BALANCE, RAREST = 0.25, 1e-3
"""A head learns with these class weights, so its branch expects rare classes to be overstated, and trims them. The
teacher's probabilities are weighted likewise, or the branch would erase half of its poles and people."""
DECISIVENESS = 4
"""The power of the teacher's probabilities where they replace the head's. The class weights then move its borders, and
do not turn its doubts into objects."""


class Candidate(NamedTuple):
    """The name of a student, and the teacher's share in its head; without a student, the teacher alone."""

    student: str | None = None
    share: float = 1.0

    def __str__(self) -> str:
        return "the teacher" if self.student is None else BLENDS[self.share].format(self.student)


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
    def predict(self, domain: Domain, place: Place, hints: Sequence[tuple[Tensor, float]]) -> Iterator[Tensor]:
        """Yield a frame's probabilities (K, h, w) for each pair of scores (K, H, W) and their share, on the CPU."""
        model, coarse, own = self.network.frame, self.features.model, domain.undistorted(place[0])
        detailed, device = find_detailed(model), coarse.mean.device
        assert detailed is not None
        _, frame = frame_to_tensor(own.image(*place), own.size)
        features = self.features.of_frame(reduced(frame, detailed.shrink)).to(device).float()
        inner, frame = coarse.decode({coarse.stride: features}).logits, frame.to(device)
        head = (model.merge(inner) if isinstance(model, MergedClasses) else inner)[0].cpu().softmax(0)
        for scores, share in hints:
            taught = F.normalize(F.adaptive_avg_pool2d(scores, (head.shape[1], head.shape[2])), 1, 0)
            blended = head.lerp(taught, share)[None].log().to(device)
            if isinstance(model, MergedClasses):  # the branch reads the classes that it was built for
                logits = model.merge(detailed.detail(frame, model.split(blended, inner))[0])
            else:
                logits, _ = detailed.detail(frame, blended)
            yield logits[0].cpu().softmax(0)


@dataclass(frozen=True)
class Candidates:
    """Students of one architecture by name, and the pixels of each class in the source that they have learned."""

    students: Mapping[str, Student]
    class_pixels: Sequence[int]

    @property
    def all(self) -> list[Candidate]:
        """Every candidate."""
        return [Candidate(), *(Candidate(name, share) for name in self.students for share in BLENDS)]

    def coarse(self, domain: Domain) -> Domain:
        """Return a domain at the size of the students' encoder, which is enough for the teacher."""
        return self.students[PRETRAINED].coarse(domain)

    def predict(
        self, domain: Domain, place: Place, scores: Tensor, asked: Collection[Candidate]
    ) -> Iterator[tuple[Candidate, Tensor]]:
        """Yield the `asked` candidates with their probabilities (K, h, w), given the teacher's `scores` (K, H, W)."""
        taught = F.normalize(scores.cpu(), 1, 0)
        if Candidate() in asked:
            yield Candidate(), taught
        weights = balanced_weights(self.class_pixels, CLASS_BALANCE, RAREST)[:, None, None]
        soft, decided = weights * taught, weights * F.normalize(taught**DECISIVENESS, 1, 0)
        for name, student in self.students.items():
            if own := [each for each in asked if each.student == name]:
                hints = [(decided if each.share == 1 else soft, each.share) for each in own]
                yield from zip(own, student.predict(domain, place, hints), strict=True)
