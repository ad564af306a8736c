"""Simulated persons who answer in a lesson with true labels, for `benchmarks.teaching`."""

from collections.abc import Sequence
from dataclasses import dataclass

import cv2
import numpy as np

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import resize_labels
from crossfade.review.lesson import QUESTIONS_PER_FRAME, Corner, Lesson, next_question

PERSONS = {"questions": 3.0, "clicks": 4.0, "strokes": 5.0}
"""Ways to answer, with the seconds that an answer is assumed to take: naming the point that the page asks about,
clicking into a wrong area of the overlay, or drawing a line through it."""
WRONG_SHARE = 0.05
GRID, REACH = (60, 80), 10
"""The grid on which wrong areas are found, and the most cells by which a stroke extends to either side."""


@dataclass(frozen=True)
class Person:
    """Follows the frames that the page suggests; `truth` has the class ids (H, W) of each frame of the lesson."""

    lesson: Lesson
    truth: Sequence[np.ndarray]
    way: str

    def answer_until(self, count: int) -> None:
        """Go on until there are `count` answers. Where the truth has no class, the answer is "can't tell"."""
        lesson, classes = self.lesson, self.lesson.space.classes
        for n in range(len(answers := lesson.answers()), count):
            rng, correction = np.random.default_rng(n), lesson.correction()
            questions, frame = lesson.questions(correction), lesson.frame_of(answers[-1]) if answers else None
            if frame is None or n % QUESTIONS_PER_FRAME == 0:
                frame = (max(questions) if frame is None else next_question(questions, frame)).frame
            truth, question = self.truth[frame], questions[frame]
            corners = [(question.x, question.y)]
            label = truth[int(question.y * truth.shape[0]), int(question.x * truth.shape[1])]
            if self.way != "questions":
                shown = lesson.labels(correction, frame, GRID).numpy()
                corners, label = _mark(resize_labels(truth, GRID), shown, self.way == "strokes", rng) or (
                    corners,
                    label,
                )
            if rng.random() < WRONG_SHARE:
                label = rng.choice([k for k in range(len(classes)) if k != label])
            lesson.answer(frame, corners, None if label == IGNORE else classes[label])
            answers = lesson.answers()


def _mark(
    truth: np.ndarray, shown: np.ndarray, draws: bool, rng: np.random.Generator
) -> tuple[list[Corner], int] | None:
    """Mark the innermost cell of a wrong area, or the longest line through it that stays in its class."""
    areas = []
    for label in np.setdiff1d(truth[truth != shown], [IGNORE]):
        wrong = np.pad((truth == label) & (shown != label), 1).astype(np.uint8)
        depth = cv2.distanceTransform(wrong, cv2.DIST_L2, 3)[1:-1, 1:-1]
        areas.append((depth.max(), label, np.array(np.unravel_index(depth.argmax(), GRID))))
    if not areas:
        return None
    depths = np.array([depth for depth, _, _ in areas], float)
    _, label, center = areas[rng.choice(len(areas), p=depths / depths.sum())]  # wider areas catch the eye sooner
    own = np.pad(truth == label, REACH)

    def end(step: np.ndarray) -> np.ndarray:
        inside = [own[*(center + REACH + k * step)] for k in range(1, REACH + 1)]
        return np.asarray(center + np.cumprod(inside).sum() * step)

    lines = [(end(step), end(-step)) for step in np.array([(0, 1), (1, 0), (1, 1), (1, -1)])]
    cells = max(lines, key=lambda ends: np.abs(ends[0] - ends[1]).max()) if draws else (center,)
    return [((column + 0.5) / GRID[1], (row + 0.5) / GRID[0]) for row, column in cells], int(label)
