"""One lesson: a person corrects the teacher on frames of the training footage, and sees it change at once.

As in a review, the answers file is the only state. The answers of a lesson belong to no review, so they never judge.
"""

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple, final

import torch
from torch import Tensor

from crossfade.data.answers import Answer, editing_answers, read_answers
from crossfade.data.dataset import Place
from crossfade.data.thumbnails import to_text
from crossfade.data.video.moments import Moment
from crossfade.models.frame.base import best_classes, upsample
from crossfade.review.frames import FrameFinder
from crossfade.review.session import version
from crossfade.teachers.answers import point_of
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.correction import Correction, Corrector, at_patches

CANDIDATES = 4000
"""The number of patches, from all frames together, among which the questions are chosen."""
QUESTIONS_PER_FRAME = 2
"""After so many questions, the page moves on to the frame with the best question."""

Corner = tuple[float, float]
"""A point (x, y), as fractions of a frame's width and height."""


class Question(NamedTuple):
    """The point of a frame about which an answer would teach most, and the `worth` of that answer."""

    worth: float
    frame: int
    x: float
    y: float


@final
class Lesson:
    """The frames of a corrector, which are known by their positions, and the answers about them.

    Attributes:
        moments: where each frame is in its video.
        fixed: the ids of the classes that cannot be taught.
    """

    def __init__(
        self,
        corrector: Corrector,
        moments: Sequence[Moment],
        kept: Sequence[Place],
        finder: FrameFinder,
        file: Path,
        fixed: Collection[int] = (),
    ) -> None:
        """Prepare all frames. Answers about any of the frames `kept`, which `finder` finds, correct the teacher."""
        self.corrector, self.moments, self.file, self.fixed = corrector, moments, file, fixed
        self.space, self._kept, self._finder = corrector.target.label_space, kept, finder
        self._positions = [kept.index(place) for place in corrector.places]
        self._teachable = {None, *(name for k, name in enumerate(self.space.classes) if k not in fixed)}
        self._frames = [corrector.frame(place) for place in corrector.places]
        self._grid, generator = self._frames[0].vectors.shape[:2], torch.Generator().manual_seed(0)
        patches = torch.cartesian_prod(*map(torch.arange, self._grid)).view(-1, 2)
        count = -(-CANDIDATES // len(self._frames))
        self._candidates = torch.stack(
            [patches[torch.randperm(len(patches), generator=generator)[:count]] for _ in moments]
        )
        parts = [at_patches(frame, *own.T) for frame, own in zip(self._frames, self._candidates, strict=True)]
        self._vectors, self._probabilities = (torch.cat(each) for each in zip(*parts, strict=True))

    def answers(self) -> list[Answer]:
        """Return the answers that were given to teach, about these frames."""
        return self._own(read_answers(self.file))

    def frame_of(self, answer: Answer) -> int | None:
        """Return the position of the frame that an answer is about; None if it is not one of the lesson's."""
        found = self._finder.find(answer)
        return self._positions.index(found) if found in self._positions else None

    def answer(self, frame: int, corners: Sequence[Corner], label: str | None) -> None:
        """Record the class of a point, or of the line through several; None stands for "can't tell"."""
        (video, seconds), ((x, y), *stroke) = self.moments[frame], corners
        picture = to_text(self._finder.thumbnail(self._positions[frame]))
        new = Answer(video=video, seconds=seconds, x=x, y=y, label=label, picture=picture, stroke=tuple(stroke))
        with editing_answers(self.file) as answers:
            answers.append(new)

    def undo(self, seen: str) -> Answer | None:
        """Remove and return the last answer; None if there is none, or the answers have another `version`."""
        with editing_answers(self.file) as answers:
            if not (own := self._own(answers)) or version(own) != seen:
                return None
            answers[:] = [answer for answer in answers if answer is not own[-1]]
        return own[-1]

    def points(self) -> list[LabeledPoint]:
        """List all answers that the next adaptation would use, also those of reviews."""
        found = ((answer, self._finder.find(answer)) for answer in read_answers(self.file))
        usable = ((answer, k) for answer, k in found if k is not None and answer.label in self._teachable)
        return [point_of(answer, self._kept[k], self.space.classes) for answer, k in usable]

    def correction(self) -> Correction:
        """Solve the correction for the answers so far."""
        return self.corrector.solve(self.points())

    def questions(self, correction: Correction) -> list[Question]:
        """Find the best question of each frame; its worth is 0 if all of the frame's candidates have answers."""
        worth = correction.worth(self._vectors, self._probabilities).view(len(self._frames), -1)
        answers = self.answers()
        frames = torch.tensor([self.frame_of(answer) for answer in answers], dtype=torch.long)
        patches = torch.tensor([answer.pixel(self._grid) for answer in answers]).view(-1, 1, 2)
        answered, candidate = (self._candidates[frames] == patches).all(2).nonzero().T
        worth[frames[answered], candidate] = 0
        values, best = worth.max(1)
        centers = (self._candidates[range(len(best)), best] + 0.5) / torch.tensor(self._grid)
        return [Question(float(values[k]), k, round(x, 4), round(y, 4)) for k, (y, x) in enumerate(centers.tolist())]

    def labels(self, correction: Correction, frame: int, size: tuple[int, int] | None = None) -> Tensor:
        """Compute the corrected class ids (H, W) of a frame, at `size`, or else at twice that of its patches' grid."""
        scores = correction.scores(self._frames[frame])[None]
        return best_classes(scores if size is None else upsample(scores, size))[0].to(torch.uint8)

    def _own(self, answers: Sequence[Answer]) -> list[Answer]:
        return [answer for answer in answers if answer.review is None and self.frame_of(answer) is not None]


def next_question(questions: Sequence[Question], frame: int) -> Question:
    """Return the best question in any other frame than one, unless that is the only frame."""
    return max((each for each in questions if each.frame != frame), default=questions[frame])
