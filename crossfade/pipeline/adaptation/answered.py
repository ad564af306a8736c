"""Hand the answers in the folder of a result to its teacher."""

import logging
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.data.dataset import Domain
from crossfade.data.manifest import Manifest
from crossfade.media.thumbnails import to_text
from crossfade.pipeline.adaptation.footage import last_kept_frames, thumbnail_of, video_number
from crossfade.pipeline.adaptation.layout import Parts
from crossfade.review.predictions import earlier_predictions
from crossfade.teachers.answers.file import ANSWERS, Answer, read_answers
from crossfade.teachers.answers.frames import add_pictures
from crossfade.teachers.answers.locating import Located, Locator
from crossfade.teachers.base import LabeledPoint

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


def locator(out: Path, videos: Sequence[Path], target: Domain) -> Locator:
    """Open the footage of a result for its answers."""
    return Locator(target, videos, Parts.of(out).cache, lambda clip: str(videos[video_number(clip)]))


def warn_of_lost_answers(out: Path, located: Located) -> None:
    """Say how many answers the result's model has learned that cannot be used any more."""
    if lost := sum(answer.taught and answer not in located.points for answer in read_answers(out / ANSWERS)):
        said = "the model in %s has learned from %d answers, and the new one will not, because %s: Ctrl-C keeps it"
        _log.warning(said, out, lost, "; ".join(located.unused))


def learned(points: Mapping[Answer, LabeledPoint], clips: Manifest, summary: Mapping[str, Any]) -> dict[Answer, str]:
    """Select the answers that the teacher could learn from, with their pictures; `summary` is that of its labels."""
    pictures = {place: to_text(thumbnail_of(place, clips)) for place in {point.place for point in points.values()}}
    return {answer: pictures[point.place] for answer, point in points.items() if answer.label not in summary["unknown"]}
