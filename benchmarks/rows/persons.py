"""A simulated person who answers the questions of a lesson with true labels."""

from collections.abc import Sequence
from pathlib import Path

import numpy as np

from benchmarks.domain_sets import LabeledSet
from crossfade.data.dataset import resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.datasets.footage.config import CLIP_RATE
from crossfade.media.images import read_label
from crossfade.teachers.answers.lesson import QUESTIONS_PER_FRAME, Lesson
from crossfade.teachers.answers.questions import next_question

WRONG_EVERY = 20
"""One of so many answers names a random wrong class. The person mends it only if the page warns of a large change."""
CLEAR = 0.7
"""A region is named if one class has this fraction of it; otherwise the answer is "can't tell", which counts too."""


def true_labels(lesson: Lesson, frames: LabeledSet) -> list[np.ndarray]:
    """Return the class ids (H, W) of each frame of a lesson about the first half of a set."""
    label_of = {image.resolve(): label for image, label in frames.pairs}
    ids = np.full(256, IGNORE, np.uint8)
    ids[: len(frames.classes)] = [*map(lesson.taught().space.classes.index, frames.classes)]
    images = (sorted(Path(seen.video).iterdir())[round((seen.seconds or 0) * CLIP_RATE)] for seen in lesson.seen)
    labels = (label_of[image.resolve()] for image in images)
    return [ids[read_label(label.parent, label.name)] for label in labels]


def answer_until(lesson: Lesson, truth: Sequence[np.ndarray], count: int, seed: int) -> None:
    """Follow the page until there are `count` answers; `truth` has the class ids (H, W) of each frame of the lesson."""
    wrong = np.random.default_rng(seed).integers(WRONG_EVERY)
    for n in range(len(lesson.taught().own), count):
        taught = lesson.taught()
        frame, classes = lesson.frame_of(taught.own[-1]) if n else None, taught.space.classes
        if frame is None or n % QUESTIONS_PER_FRAME == 0 or taught.doubts_elsewhere(frame):
            frame = (max(taught.questions) if frame is None else next_question(taught.questions, frame)).frame
        ids, (_, _, region, (x, y)) = truth[frame], taught.questions[frame]
        label, mask = int(ids[int(y * ids.shape[0]), int(x * ids.shape[1])]), None
        if region is not None:
            mask = lesson.regions(frame)[region].mask
            counts = np.bincount(resize_labels(ids, mask.shape)[mask])
            label = int(counts.argmax()) if counts.max() >= CLEAR * counts.sum() else IGNORE
        true = label
        if n % WRONG_EVERY == wrong:
            label = np.random.default_rng([seed, n]).choice([k for k in range(len(classes)) if k != label])
        effect = lesson.answer(frame, [(x, y)], None if label == IGNORE else classes[label], mask)
        if effect.changed and label != true:
            lesson.undo()
            lesson.answer(frame, [(x, y)], None if true == IGNORE else classes[true], mask)
