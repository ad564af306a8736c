"""One lesson: a person corrects the teacher on frames of the training footage, and sees it change at once.

All that lasts is in the answers file.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple, final

import numpy as np
import torch
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.data.dataset import Place
from crossfade.data.label_space import IGNORE, VOID, LabelSpace
from crossfade.data.spelling import plain
from crossfade.teachers.answers.correction import Corrected, Corrector
from crossfade.teachers.answers.file import Answer, added_classes, editing_answers, read_answers
from crossfade.teachers.answers.locating import Located, Locator
from crossfade.teachers.answers.marks import SIDE, Corner, Mask, mask_to_text
from crossfade.teachers.answers.questions import DOUBT, Question, Questions
from crossfade.teachers.overview import changed_classes
from crossfade.teachers.regions.masks import Regions
from crossfade.teachers.regions.outlines import Outlines

QUESTIONS_PER_FRAME = 2
"""After so many questions, the page moves on to the frame with the best question."""


class Choice(NamedTuple):
    """A region that an answer can name, and SAM's confidence in it."""

    mask: Mask
    quality: float


class Edit(NamedTuple):
    """An answer that is put into the file at a position, or that is taken out of it if that is None."""

    answer: Answer
    position: int | None = None


class Effect(NamedTuple):
    """The `share` of all frames' pixels whose class an answer has changed, and the classes that `changed` much."""

    share: float
    changed: str


@dataclass(frozen=True)
class Taught:
    """What follows from the answers so far.

    Attributes:
        own: the answers that can be used.
        labels: the class ids (N * h, w) of the lesson's N frames, one below the other.
    """

    space: LabelSpace
    located: Located
    own: list[Answer]
    corrected: Corrected
    questions: list[Question]
    labels: NDArray[np.uint8]

    def doubts_elsewhere(self, frame: int) -> bool:
        """Tell whether another frame than one has a doubt of the vote that still waits for its answer."""
        return any(each.worth >= DOUBT for each in self.questions if each.frame != frame)


@final
class Lesson:
    """The frames of a corrector and those of earlier lessons, known by their positions, and the answers about them.

    Attributes:
        fixed: the ids of the classes that cannot be taught; as in `learn_answers`, they stay with the source model.
        to_redo: the edits that were undone.
    """

    def __init__(
        self,
        corrector: Corrector,
        outlines: Outlines,
        locator: Locator,
        file: Path,
        has_source_model: bool,
        doubts: Sequence[tuple[Place, Corner]] = (),
    ) -> None:
        """Prepare all frames; `outlines` has the regions that can be named, and `doubts` are asked about first."""
        self.corrector = corrector
        self.file = file
        self.has_source_model = has_source_model
        self.fixed = outlines.network.frame.unknown if has_source_model else ()
        self._outlines = outlines
        self._locator = locator
        earlier = locator.frames(read_answers(file))
        asked = [*corrector.places, *(place for place, _ in doubts)]
        frames = dict([*map(locator.kept, asked), *filter(None, earlier)])
        self.places = [*frames]
        self.seen = [*frames.values()]
        outlines.find(corrector.target, self.places, "target")
        self._questions = Questions(corrector, self.places, self._found_regions, doubts)
        self._added = corrector.target.label_space.added
        self._to_undo: list[Edit] = []
        self.to_redo: list[Edit] = []
        self._taught = lru_cache(1)(self._teach)
        self.regions = lru_cache(2)(lambda frame: _choices(self._found_regions(frame)))
        self.regions_at = lru_cache(8)(self._made_regions)

    def taught(self) -> Taught:
        """Read the answers, and correct the teacher by them."""
        answers = read_answers(self.file)
        self._added = [*dict.fromkeys([*self._added, *([] if self.has_source_model else added_classes(answers))])]
        return self._taught(tuple(answers), tuple(self._added))

    def frame_of(self, answer: Answer) -> int | None:
        """Return the position of the frame that an answer is about; None if it is not one of the lesson's."""
        (found,) = self._locator.frames([answer])
        return self.places.index(found.place) if found and found.place in self.places else None

    def add_class(self, name: str) -> None:
        """Offer a further class, which lasts as long as an answer names it; raises UserError if it cannot be added."""
        space = self.taught().space
        if self.has_source_model:
            raise UserError("An adapted model keeps its classes. For others, run crossfade adapt with --classes.")
        if (k := space.id_of(name)) != IGNORE:
            raise UserError(f"“{name}” is the class “{space.classes[k]}”: use that, or choose another name.")
        if not plain(name) or VOID.fullmatch(plain(name)):
            raise UserError(f"“{name}” cannot be a class: choose another name.")
        if len(space.classes) >= IGNORE:
            raise UserError(f"A model has at most {IGNORE} classes: use one of these.")
        self._added.append(name)

    def answer(self, frame: int, corners: Sequence[Corner], label: str | None, region: Mask | None = None) -> Effect:
        """Record the class of a point, of the line through several, or of a region there; None means "can't tell"."""
        (x, y), *stroke = corners
        new = Answer(
            **self.seen[frame]._asdict(), x=x, y=y, label=label, stroke=tuple(stroke),
            region=None if region is None else mask_to_text(region), new_class=label in self._added,
        )  # fmt: skip
        before = torch.from_numpy(self.taught().labels)
        self._edit(Edit(new, len(read_answers(self.file))))
        taught = self.taught()
        after = torch.from_numpy(taught.labels)
        return Effect(float((before != after).float().mean()), changed_classes(before, after, taught.space.classes))

    def remove(self, answer: Answer) -> None:
        """Remove one answer, whenever it was given."""
        self._edit(Edit(answer))

    @property
    def to_undo(self) -> Edit | None:
        """What reverts the last edit, or else the last answer of an earlier lesson."""
        edits = self._to_undo or [*map(Edit, self.taught().own)]
        return edits[-1] if edits else None

    def undo(self) -> Answer | None:
        """Apply `to_undo`, if there is anything, and return its answer."""
        if (edit := self.to_undo) is None:
            return None
        self.to_redo += self._apply(edit)
        del self._to_undo[-1:]
        return edit.answer

    def redo(self) -> Answer | None:
        """Repeat what was undone last, if anything, and return its answer."""
        if not self.to_redo:
            return None
        self._to_undo += self._apply(self.to_redo[-1])
        return self.to_redo.pop().answer

    def _edit(self, edit: Edit) -> None:
        self._to_undo += self._apply(edit)
        self.to_redo.clear()

    def _apply(self, edit: Edit) -> list[Edit]:
        """Change the file, and return what reverts that: nothing if another lesson has removed the answer already."""
        with editing_answers(self.file) as answers:
            if edit.position is not None:
                answers.insert(edit.position, edit.answer)
                return [Edit(edit.answer)]
            same = [k for k, answer in enumerate(answers) if answer.as_given == edit.answer.as_given]
            return [Edit(answers.pop(k), k) for k in same[-1:]]

    def _teach(self, answers: Sequence[Answer], added: Sequence[str]) -> Taught:
        space = self.corrector.target.label_space.with_classes(added)
        located = self._locator.locate(answers, space)
        corrected = Corrected(
            self.corrector, [each for each in located.points.values() if each.label not in self.fixed]
        )
        own = [answer for answer in answers if answer in located.points]
        labels = np.concatenate([*map(corrected.labels, self.places)])
        return Taught(space, located, own, corrected, self._questions.best(corrected), labels)

    def _found_regions(self, frame: int) -> Regions:
        found = self._outlines.regions(self.corrector.target, self.places[frame])
        return found.without_things(found)

    def _made_regions(self, frame: int, *corners: Corner) -> list[Choice]:
        """Let SAM outline what is at a point or under a line."""
        if (finder := self._outlines.finder) is None:
            return []
        image = self._outlines.network.image(self.corrector.target, self.places[frame])
        made = finder.regions_at(image, corners).without_things(finder.regions(image))
        return [choice for choice in _choices(made) if choice.mask.any()]


def _choices(regions: Regions) -> list[Choice]:
    return [*map(Choice, (regions.at((SIDE, SIDE)).logits > 0).numpy(), regions.quality.tolist())]
