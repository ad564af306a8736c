"""The candidates that come with crossfade: the teacher, students with a detail branch, and both together."""

from typing import final

import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.models.losses.cross_entropy import balanced_weights
from crossfade.teachers.vote.base import SOURCE_MODEL, Candidate

CLASS_BALANCE, RAREST = 0.25, 1e-3
"""A head learns with these class weights, so its branch expects rare classes to be overstated, and trims them. The
teacher's probabilities are weighted likewise, or the branch would erase half of its poles and people."""
DECISIVENESS = 4
"""The power of the teacher's probabilities where they replace the head's. The class weights then move its borders, and
do not turn its doubts into objects."""


@final
class PlainTeacher(Candidate):
    """The teacher, which knows most about an unfamiliar target, but decides for cells of 8 pixels."""

    title, follows_teacher = "the teacher", True

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        return taught


@final
class RefinedTeacher(Candidate):
    """The detail branch of the last student, which reads the teacher's probabilities in place of its head's."""

    title, follows_teacher = "the refined teacher", True

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        weights = balanced_weights(self.class_pixels, CLASS_BALANCE, RAREST)[:, None, None]
        *_, student = self.students.values()
        return student.predict(domain, place, weights * F.normalize(taught**DECISIVENESS, 1, 0))


@final
class SourceModel(Candidate):
    """The student that has seen only the source."""

    title = "the source model"

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        return self.students[SOURCE_MODEL].predict(domain, place)


@final
class MatchedModel(Candidate):
    """The source model on frames that are given the source's mean color and contrast.

    It then finds what is only fainter or darker in the target, but can invent things in a frame that shows nothing.
    """

    title = "the source model in its own colors"

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        return self.students[SOURCE_MODEL].predict(domain, place, matched=True)


@final
class RestyledModel(Candidate):
    """The source model, trained further on the source in the target's colors, which helps on some pairs only.

    It trains for as long as the control does, so it stands in for the control where the two domains look alike. With a
    few labeled frames it trains mostly on those, and stands in for plain fine-tuning.
    """

    title = "the restyled source model"

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        return self.students["restyled"].predict(domain, place)


@final
class RecoloredModel(Candidate):
    """The source model, whose encoder now learns too, from a source with the target's mean colors and contrast."""

    title = "the recolored student"

    def predict(self, domain: Domain, place: Place, taught: Tensor) -> Tensor:
        """See Candidate."""
        return self.students["recolored"].predict(domain, place)
