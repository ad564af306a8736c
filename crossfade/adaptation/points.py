"""Find the frames that the answers of `crossfade review` refer to, so that the teacher can learn from them."""

import logging
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.data.answers import Answer
from crossfade.data.dataset import Domain
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.model import ModelOptions

_log = logging.getLogger(__name__)


def labeled_points(
    answers: Sequence[Answer], videos: Sequence[Path], target: Domain, teacher: TeacherOptions
) -> dict[Answer, LabeledPoint]:
    """Locate answers in the clips that were kept of `videos`, held-out ones included.

    Answers without a class are skipped. A warning counts those that name another class than the model's, or a frame
    that is in no clip.
    """
    if answers and isinstance(teacher, ModelOptions):
        _log.warning("the answers of crossfade review are not used, because the teacher %s is frozen", teacher.title)
        return {}
    places = {
        (videos[int(clip.name.partition("-")[0])].resolve(), round(frame.time, 4)): (clip, k)
        for clip in target.manifest.videos
        for k, frame in enumerate(clip.frames)
    }
    classes, points, unused = target.label_space.classes, {}, 0
    for answer in answers:
        if answer.label is None:
            continue
        place = None if answer.seconds is None else places.get((Path(answer.video).resolve(), round(answer.seconds, 4)))
        if place is None or answer.label not in classes:
            unused += 1
        else:
            points[answer] = LabeledPoint(place, answer.x, answer.y, classes.index(answer.label))
    if points:
        _log.warning("the teacher gets %d answers of crossfade review", len(points))
    if unused:
        _log.warning(
            "%d answers are not used: their `seconds` match no kept frame, or the model lacks their class", unused
        )
    return points


def learned(answers: Iterable[Answer], summary: Mapping[str, Any]) -> list[Answer]:
    """Select the answers that the teacher could learn from; `summary` is that of its pseudo-labels."""
    if summary["teacher"] is None:  # it could not be downloaded
        return []
    return [answer for answer in answers if answer.label not in summary["unknown"]]
