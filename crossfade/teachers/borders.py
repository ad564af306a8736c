"""Join a teacher's probabilities with those of a student that has learned the source down to its pixels.

The teacher knows more about a strange target, from names, regions and answers, but it decides for cells of 8 pixels.
So it corrects what the student's head sees, and the student's detail branch draws the borders of the result.

That drawing has a say in a class as far as two things hold. The student draws the class better on the source, where the
truth is known, by a margin that grows with the gap between the domains. And it recognizes the class in the target,
which shows in its agreeing with the teacher there as much as on the source. So the student draws a cable, and the
teacher decides about real clutter that no simulator has shown.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Self

import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import Domain, Place, frame_to_tensor
from crossfade.data.manifest import Video
from crossfade.data.spacing import spread_evenly
from crossfade.frozen.encoder import frozen_vit
from crossfade.frozen.features import FEATURES, FeatureCache
from crossfade.frozen.precision import Precision
from crossfade.inference.enlarging import labels_at
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.frame.base import upsample
from crossfade.models.frame.detailed_vit import find_detailed, reduced, reduced_size, shrink_of
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.overview import labeled_places

SCORED_FRAMES, SEARCHED_FRAMES = 6, 100
"""So many frames of the source are scored, and among so many, one more is sought for each class that these lack."""
COMPARED_FRAMES = 12
"""The frames of the target on which the student is compared with the teacher."""
MIN_FIT = 0.3
"""The IoU on its own source below which a student has not learned a class."""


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
    def predict(self, domain: Domain, place: Place, correct: Callable[[Tensor], Tensor] = lambda same: same) -> Tensor:
        """Return the probabilities (K, h, w) for a frame in its own shape, at the stride of the logits, on the CPU.

        `correct` changes the head's probabilities, on the CPU, before the detail branch draws their borders.
        """
        model, coarse = self.network.frame, self.features.model
        detailed = find_detailed(model)
        assert detailed is not None
        frame, features = (each.to(coarse.mean.device) for each in self._encode(domain, place))
        head = coarse.decode({coarse.stride: features}).logits

        def corrected(logits: Tensor) -> Tensor:
            return correct(logits[0].cpu().softmax(0))[None].log().to(frame.device)

        if isinstance(model, MergedClasses):  # the branch reads the classes that it was built for
            logits = model.merge(detailed.detail(frame, model.split(corrected(model.merge(head)), head))[0])
        else:
            logits, _ = detailed.detail(frame, corrected(head))
        return logits[0].cpu().softmax(0)

    def embed(self, domain: Domain, place: Place) -> Tensor:
        """Return the patches of a frame as unit vectors (N, C) of the encoder's last block."""
        _, features = self._encode(domain, place)
        return F.normalize(features[0].chunk(BLOCKS)[-1].flatten(1).T, dim=1)

    def _encode(self, domain: Domain, place: Place) -> tuple[Tensor, Tensor]:
        own = domain.undistorted(place[0])
        _, frame = frame_to_tensor(own.image(*place), own.size)
        return frame, self.features.of_frame(reduced(frame, shrink_of(self.network.frame))).float()


class _Mirrored(Domain):
    """A domain with left and right exchanged. A teacher's head knows its few frames of the source by heart."""

    def image(self, video: Video, k: int) -> np.ndarray:
        return super().image(video, k)[:, ::-1].copy()

    def label_of(self, video: Video, k: int) -> np.ndarray:
        return super().label_of(video, k)[:, ::-1].copy()


@dataclass(frozen=True)
class Borders:
    """A student, the target at its size, and how it compares with a teacher on the source.

    Attributes:
        teacher_iou, student_iou: (K,) in [0, 1], on the source; NaN for a class that it does not show.
        transfer: (K,) in [0, 1], 1 less what the IoU between the two loses from the source to the target. A teacher
            that hardly finds a class on the source thus cannot object to it.
        overlap: see `domain_overlap`.
    """

    student: Student
    target: Domain
    teacher_iou: Tensor
    student_iou: Tensor
    transfer: Tensor
    overlap: float = 0.0

    @classmethod
    def of(cls, student: Student, teacher: Teacher, source: Domain, target: Domain, places: Sequence[Place]) -> Self:
        """Compare the two on some mirrored frames of the source, and on some of the `places` of the target."""

        def labels(domain: Domain, place: Place) -> list[Tensor]:
            both = teacher.predict(student.coarse(domain), place), student.predict(domain, place)
            return [labels_at(each[None].cpu(), domain.size, False)[0] for each in both]

        taught, own, on_source, on_target = (ConfusionMatrix(len(source.label_space.classes)) for _ in range(4))
        source = _Mirrored(**vars(source))
        scored = _scored_frames(source)
        compared = spread_evenly(places, COMPARED_FRAMES)
        for place in scored:
            truth = torch.from_numpy(source.label_of(*place)).long()
            theirs, ours = labels(source, place)
            taught.update(theirs, truth)
            own.update(ours, truth)
            on_source.update(ours, theirs)
        for place in compared:
            on_target.update(*labels(target, place))
        absent = own.counts.sum(1) == 0
        teacher_iou, student_iou = (matrix.iou().float().masked_fill(absent, torch.nan) for matrix in (taught, own))
        transfer = 1 - (on_source.iou().nan_to_num() - on_target.iou().nan_to_num())
        overlap = domain_overlap(
            [student.embed(source, place) for place in scored[:SCORED_FRAMES]],
            [student.embed(target, place) for place in compared],
        )
        return cls(student, target, teacher_iou, student_iou, transfer.float().clamp(max=1), overlap)

    @property
    def lead(self) -> Tensor:
        """How much (K,) it counts that the student draws each class better, in [0, 1].

        For a strange target, it is 0 for equal IoUs, and 1 with half as many wrong pixels for each right one. For a
        target like the source, the teacher knows nothing more, so equal IoUs give each of the two half of the say.
        Either reason suffices, and two weak ones add up, because IoUs on a few frames vary with the seed.
        """
        odds = (self.student_iou.logit(1e-3) - self.teacher_iou.logit(1e-3)).exp().nan_to_num(0.0)
        strange = (odds - 1).clamp(0, 1).square()
        alike = odds.square() / (1 + odds.square())
        return 1 - (1 - strange) * (1 - self.overlap * alike)

    @property
    def weights(self) -> Tensor:
        """The student's say (K, K) in [0, 1] where it sees the class of the row, and the teacher that of the column."""
        # A dispute is about a thin class if either names one. The student has to recognize both classes in the target.
        weights = self.lead[:, None].maximum(self.lead) * self.transfer[:, None] * self.transfer
        return weights.masked_fill(self.student_iou.isnan(), 0.0)  # it cannot object to what it never saw

    def labels(self, scores: Tensor, place: Place, answered: Tensor | None = None) -> NDArray[np.uint8]:
        """Return the class ids (H, W) of a frame of the target, given the teacher's `scores` (K, h, w).

        `answered` (h, w) is how much a person's answers have changed these; the teacher has at least that say.
        """
        scores = F.normalize(scores.cpu(), 1, 0)
        own = self.student.predict(self.target, place, partial(self._corrected, scores))
        grid = own.shape[1], own.shape[2]
        taught = upsample(scores[None], grid)[0]
        say = 1 - self.weights[own.max(0).indices, taught.max(0).indices]
        if answered is not None:
            say = say.maximum(upsample(answered.cpu()[None, None], grid)[0, 0])
        return labels_at(own.lerp(taught, say)[None], self.target.size, False)[0].to(torch.uint8).numpy()

    def _corrected(self, scores: Tensor, head: Tensor) -> Tensor:
        """Blend the teacher's probabilities (K, H, W) into the head's (K, h, w), in favor of the harder class.

        In a new domain, a model overlooks a hard class more often than it invents one. So the teacher's fence
        replaces the head's wall, and the head's cable outlasts the teacher's background. The student's own IoUs play no
        part, because a long training raises them on the source alone.
        """
        taught = F.adaptive_avg_pool2d(scores, (head.shape[1], head.shape[2]))
        error = (1 - self.teacher_iou.nan_to_num()).clamp(min=1e-3)
        ours, theirs = error[head.max(0).indices], error[taught.max(0).indices]
        return head.lerp(taught, theirs / (ours + theirs))

    @property
    def notes(self) -> list[str]:
        """Sentences on the classes that the student draws itself, is overruled in, or has not learned."""
        classes = self.target.label_space.classes

        def listed(chosen: Tensor, *columns: Tensor) -> str:
            scores = {k: " against ".join(f"{100 * each[k]:.0f}" for each in columns) for k in range(len(classes))}
            return ", ".join(f"{classes[k]} ({scores[k]})" for k in chosen.nonzero().flatten().tolist())

        wins_any = self.weights.fill_diagonal_(0).amax(1) > 0.5
        drawn = listed((self.lead * self.transfer > 0.5) & wins_any, self.student_iou, self.teacher_iou)
        overruled = listed((self.lead > 0.5) & ~wins_any, self.student_iou, self.teacher_iou)
        unfit = listed(self.student_iou < MIN_FIT, self.student_iou)
        notes = []
        if drawn:
            notes.append(
                "The pretrained student draws these classes in the pseudo-labels, because its IoU on the source is "
                f"higher than the teacher's: {drawn}."
            )
        if overruled:  # without labels of the target, nothing tells which of the two is wrong there
            notes.append(
                "The pretrained student has a higher IoU than the teacher on the source, but they disagree on the "
                f"target, where the teacher is assumed to be right: {overruled}. If the pseudo-labels miss these "
                "classes, correct them by clicks, or use a project's recipe detail_source, which needs no teacher."
            )
        if self.overlap > 0.5:
            notes.append("The target looks much like the source, so adapting may gain little over the source alone.")
        if unfit:
            notes.append(
                f"After its pretraining, the student has a low IoU even on its own source: {unfit}. Check the labels "
                "of these classes, train for longer, or choose a larger size if they are small."
            )
        return notes


def domain_overlap(source: Sequence[Tensor], target: Sequence[Tensor]) -> float:
    """Rate in [0, 1] how hard two domains are to tell apart by the unit vectors (N, C) of some frames of each.

    It is a two-sample test: if they are the same, half of the target's patches have their nearest neighbor in the
    source rather than in another frame of the target. Frames of one scene therefore count as a strange target.
    """
    count = min(len(source), len(target))
    if count < 2:
        return 0.0
    frames = spread_evenly(target, count)
    in_source = torch.cat([*source[: count - 1]])
    nearer = [
        (own @ in_source.T).amax(1) > (own @ torch.cat([*frames[:k], *frames[k + 1 :]]).T).amax(1)
        for k, own in enumerate(frames)
    ]
    return min(1.0, 2 * float(torch.cat(nearer).float().mean()))


def _scored_frames(source: Domain) -> list[Place]:
    places = labeled_places(source)
    classes = len(source.label_space.classes)
    chosen = spread_evenly(places, SCORED_FRAMES)
    lacking = np.ones(classes, bool)
    for place in [*chosen, *spread_evenly(places, SEARCHED_FRAMES)]:
        shown = np.bincount(source.label_of(*place).ravel(), minlength=classes)[:classes] > 0
        if (lacking & shown).any() and place not in chosen:
            chosen.append(place)
        if not (lacking := lacking & ~shown).any():
            break
    return chosen
