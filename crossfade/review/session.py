"""One review: the points to ask about, the answers so far, and the estimate from them.

The answers file is the only state. It is read and written at every answer, so a review resumes where it was left, and
several servers may share it.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import NamedTuple, final

import numpy as np

from crossfade.core.errors import unknown_name
from crossfade.data.clip import IGNORE
from crossfade.media.thumbnails import to_text
from crossfade.review.estimate import MIN_ANSWERS, Estimate, GainEstimator
from crossfade.review.predictions import Predictions, earlier_predictions
from crossfade.review.strata import Strata
from crossfade.teachers.answers.file import ANSWERS, Answer, editing_answers, read_answers, version
from crossfade.teachers.answers.frames import add_pictures

MAX_POINTS = 300
"""The largest number of points of a review; more would hardly narrow the interval."""


class Point(NamedTuple):
    """A pixel that a person is asked to label: the index of its frame among the reviewed ones, its row and column."""

    frame: int
    row: int
    column: int


@final
class Review:
    """A comparison of two models' predictions with points that a person labels; the answers are kept in a folder."""

    def __init__(self, predictions: Predictions, folder: Path) -> None:
        self.predictions, self.file = predictions, folder / ANSWERS
        self._size = predictions.labels.shape[2:]
        self._ids = {name: k for k, name in enumerate(predictions.classes)} | {None: IGNORE}

    @cached_property
    def points(self) -> list[Point]:
        """The pixels that the person is asked to label, in order; empty if the models agree everywhere."""
        rng = np.random.default_rng(int(self.predictions.id, 16))
        drawn = self._strata.draw(self._estimator.plan(MAX_POINTS), rng)
        return list(dict.fromkeys(Point(*place) for place in drawn.tolist()))

    def open_points(self) -> list[Point]:
        """Return the points that have no answer yet."""
        answered = self._answered(read_answers(self.file))
        return [point for point in self.points if point not in answered]

    def position(self, point: Point) -> tuple[float, float]:
        """Return the center (x, y) of a point as fractions of the frame's width and height."""
        return round((point.column + 0.5) / self._size[1], 5), round((point.row + 0.5) / self._size[0], 5)

    def answer(self, point: Point, index: int, label: str | None) -> bool:
        """Record the class of a point, whose frame has this index in its video; None stands for "can't tell".

        Returns False, and records nothing, if the point has an answer already.
        """
        (video, seconds), (x, y) = self.predictions.moments[point.frame], self.position(point)
        review, picture = self.predictions.id, to_text(self.predictions.thumbnails[point.frame])
        new = Answer(video=video, frame=index, seconds=seconds, x=x, y=y, label=label, review=review, picture=picture)
        with editing_answers(self.file) as answers:
            if is_open := point not in self._answered(answers):
                answers.append(new)
        return is_open

    def undo(self, seen: str | None = None) -> bool:
        """Remove the last answer that counts for this review, if there is one.

        Returns False, and removes nothing, if these answers have another `version` than `seen`.
        """
        with editing_answers(self.file) as answers:
            judging = self._held_out(answers)
            if (is_current := seen in (None, version(judging))) and judging:
                answers[:] = [answer for answer in answers if answer is not judging[-1]]
        return is_current

    def answers(self) -> list[Answer]:
        """Return the held-out answers: those given for these predictions that no model was trained on."""
        return self._held_out(read_answers(self.file))

    def left_out(self) -> Counter[str]:
        """Count the answers in the file that do not count for this review, by the reason."""
        reasons = Counter[str]()
        for answer in read_answers(self.file):
            if answer.taught:
                reasons["a teacher has learned from them"] += 1
            elif answer.review is None:
                reasons["no review has asked for them"] += 1
            elif answer.picture is not None and self._point(answer) is None:
                reasons["they were given on other pictures"] += 1
            elif answer.review != self.predictions.id:
                reasons["they were given for other predictions"] += 1
            elif self._stratum(answer) is None:
                reasons["they lie where this review asks nothing"] += 1
        return reasons

    def estimate(self, without: Collection[Answer] = ()) -> Estimate | None:
        """Estimate the gain of the model over the baseline; None while there are fewer than `MIN_ANSWERS` answers."""
        answers = [answer for answer in self.answers() if answer not in without]
        if sum(answer.label is not None for answer in answers) < MIN_ANSWERS:
            return None
        strata = np.array([self._stratum(answer) for answer in answers])
        gains, margins = self._estimator.follow(strata, np.array([self._ids[answer.label] for answer in answers]))
        # Rounding makes the same answers give the same estimate with any number of threads.
        return Estimate(round(float(gains[-1]), 3), round(float(margins[-1]), 3), len(answers))

    def _answered(self, answers: Sequence[Answer]) -> set[Point | None]:
        return {self._point(answer) for answer in answers if answer.review == self.predictions.id}

    def _held_out(self, answers: Sequence[Answer]) -> list[Answer]:
        own = [answer for answer in answers if answer.review == self.predictions.id and not answer.taught]
        for answer in own:
            if answer.label not in self._ids:
                raise unknown_name(f"class in {self.file}:", str(answer.label), self.predictions.classes)
        return [answer for answer in own if self._stratum(answer) is not None]

    def _point(self, answer: Answer) -> Point | None:
        frame = self.predictions.frames.find(answer)
        return None if frame is None else Point(frame, *answer.pixel(self._size))

    def _stratum(self, answer: Answer) -> int | None:
        """Return the stratum of an answer's pixel; None if a manual edit moved it to where no points are drawn."""
        if (point := self._point(answer)) is None:
            return None
        stratum = self._strata.at(*point)
        return stratum if stratum in self._estimator.asked else None

    @cached_property
    def _strata(self) -> Strata:
        model, baseline = self.predictions.labels
        return Strata.of(model, baseline, self.predictions.teacher, len(self.predictions.classes))

    @cached_property
    def _estimator(self) -> GainEstimator:
        return GainEstimator(self._strata)


def continued(predictions: Predictions, folder: Path) -> Predictions:
    """Give new predictions the id of the same ones that were reviewed in a folder, so that its answers count."""
    if (earlier := earlier_predictions(folder)) is not None:
        if earlier.moments != predictions.moments:
            add_pictures(folder / ANSWERS, earlier.frames, {earlier.id})
        predictions = predictions.continuing(earlier)
    reviews = {answer.review for answer in read_answers(folder / ANSWERS)}
    if predictions.id not in reviews and predictions.id_by_paths in reviews:
        return replace(predictions, former_id=predictions.id_by_paths)
    return predictions
