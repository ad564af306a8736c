"""Find the frames that the answers of `crossfade review` refer to, so that the teacher can learn from them."""

import logging
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.adaptation.footage import kept_frames, last_kept_frames, thumbnail_of
from crossfade.data.answers import ANSWERS, Answer, describe_left_out, read_answers
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Manifest
from crossfade.data.thumbnails import to_text
from crossfade.errors import UserError
from crossfade.review.frames import add_pictures
from crossfade.review.predictions import earlier_predictions
from crossfade.teachers.answers import point_of
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.model import ModelOptions

_log = logging.getLogger(__name__)


def answers_with_pictures(out: Path) -> list[Answer]:
    """Read the answers of a result, and give those without a picture that of their frame, while the result has it.

    The frame is among those of the review, or else among the clips of the last adaptation. Answers that were written by
    hand may be about other videos, and stay as they are.
    """
    if (earlier := earlier_predictions(out)) is not None:
        add_pictures(out / ANSWERS, earlier.frames, {earlier.id})
    if reviews := {answer.review for answer in read_answers(out / ANSWERS) if answer.review and not answer.picture}:
        try:
            add_pictures(out / ANSWERS, last_kept_frames(out), reviews)
        except UserError:
            _log.warning("some answers have no `picture`, and the clips of the last adaptation cannot supply one")
    return read_answers(out / ANSWERS)


def labeled_points(
    answers: Sequence[Answer], videos: Sequence[Path], target: Domain, teacher: TeacherOptions
) -> dict[Answer, LabeledPoint]:
    """Locate answers in the clips that were kept of `videos`, held-out ones included.

    Answers without a class are skipped. One warning counts the others that cannot be used, by their reasons.
    """
    if answers and isinstance(teacher, ModelOptions):
        _log.warning("the answers of crossfade review are not used, because the teacher %s is frozen", teacher.title)
        return {}
    kept, frames = kept_frames(target.manifest, videos)
    classes, points, unused = target.label_space.classes, {}, Counter[str]()
    for answer in answers:
        if answer.label is None:
            continue
        if answer.label not in classes:
            unused["the model lacks their class"] += 1
        elif (k := frames.find(answer)) is not None:
            points[answer] = point_of(answer, kept[k], classes)
        elif not frames.at_time_of(answer):
            unused["no frame was kept at their `seconds`"] += 1
        elif answer.picture is None:
            unused["they have no `picture`, and their `video` has no kept frame at their `seconds`"] += 1
        else:
            unused["the videos show another picture than the one that they were given on"] += 1
    if points:
        by_path = sum(answer.picture is None for answer in points)
        assumed = f"; assumed: the video of the {by_path} without a `picture` has not changed" if by_path else ""
        _log.warning("the teacher gets %d answers of crossfade review%s", len(points), assumed)
    if unused:
        _log.warning("%s", describe_left_out(unused, "not used"))
    return points


def learned(points: Mapping[Answer, LabeledPoint], clips: Manifest, summary: Mapping[str, Any]) -> dict[Answer, str]:
    """Select the answers that the teacher could learn from, with their pictures; `summary` is that of its labels."""
    if summary["teacher"] is None:  # it could not be downloaded
        return {}
    pictures = {place: to_text(thumbnail_of(place, clips)) for place in {point.place for point in points.values()}}
    return {answer: pictures[point.place] for answer, point in points.items() if answer.label not in summary["unknown"]}
