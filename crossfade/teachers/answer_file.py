"""Read the answers that a teacher's option `answers` names, and find their frames for a project's target."""

import hashlib
import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path

from crossfade.data.answers import Answer, describe_left_out, read_answers
from crossfade.data.dataset import Domain, Place
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.data.thumbnails import difference, from_text, same_picture, thumbnail
from crossfade.data.video.moments import CLIP_RATE, TIME_TOLERANCE, Moment, read_clips
from crossfade.errors import UserError
from crossfade.io.files import write_png
from crossfade.teachers.answers import point_of
from crossfade.teachers.base import LabeledPoint

_log = logging.getLogger(__name__)


def read_points(file: Path, target: Domain, cache_folder: Path) -> list[LabeledPoint]:
    """Read the answers in a file, without those about frames of other splits than the target's, which may be scored.

    A data set keeps only some frames of its videos. Any other is read from the answer's `video`, into `cache_folder`.

    Raises:
        UserError: the file cannot be read, or none of its answers can be used.
    """
    answers, classes = [each for each in read_answers(file) if each.label is not None], target.label_space.classes
    find = _finder(target.manifest)
    missing = [
        each for each in answers if each.picture and each.label in classes and not find(each.picture, each.seconds)
    ]
    points, unused, read = [], Counter[str](), dict(_from_videos(missing, target.splits[0], cache_folder))
    for answer in answers:
        if answer.label not in classes:
            unused["the pair lacks their class"] += 1
        elif answer.picture is None:
            unused["they have no `picture`, which the next crossfade adapt adds"] += 1
        elif (place := find(answer.picture, answer.seconds) or read.get(answer)) is None:
            unused["neither the target nor their `video` has their frame"] += 1
        elif place[0].split not in target.splits:
            unused["their frame is held out of training"] += 1
        else:
            points.append(point_of(answer, place, classes))
    left_out = f"; {describe_left_out(unused, 'not used')}" if unused else ""
    if not points:
        raise UserError(
            f"{file} has no answer that the teacher can use{left_out}: give the answers.json that crossfade review "
            "--teach wrote for the same videos and classes, or remove `answers`"
        )
    _log.warning("the teacher gets %d answers from %s%s", len(points), file, left_out)
    return points


def _finder(manifest: Manifest) -> Callable[[str, float | None], Place | None]:
    """Return what finds the frame of a data set, in any split, that has the picture of an answer."""
    places = [(video, k) for video in manifest.videos for k in range(len(video.frames))]
    frames = [video.frames[k] for video, k in places]
    picture_of = cache(lambda n: thumbnail(manifest.image(frames[n].image)))

    @cache
    def find(picture: str, seconds: float | None) -> Place | None:
        # Frames at the answer's time come first, which often saves reading the others.
        wanted, in_time = from_text(picture), [n for n, frame in enumerate(frames) if frame.time == seconds]
        for numbers in (in_time, range(len(frames))):
            closest = min(((difference(wanted, picture_of(n)), n) for n in numbers), default=None)
            if closest is not None and closest[0] <= 1:
                return places[closest[1]]
        return None

    return find


def _from_videos(answers: Sequence[Answer], split: str, folder: Path) -> Iterator[tuple[Answer, Place]]:
    """Yield the answers whose videos still show their pictures, each with its frame as a video of its own."""
    for video in dict.fromkeys(answer.video for answer in answers):
        times = {each: each.seconds for each in answers if each.video == video and each.seconds is not None}
        try:
            for clip in read_clips([Moment(video, seconds) for seconds in times.values()], CLIP_RATE):
                image = clip.frames[clip.center]
                file = folder.absolute() / f"{hashlib.sha256(image.tobytes()).hexdigest()[:16]}.png"
                write_png(file, image)
                place = Video(file.stem, split, image.shape[:2], (Frame(str(file), None, 0.0),)), 0
                for answer, seconds in times.items():
                    is_then = abs(seconds - clip.moment.seconds) <= TIME_TOLERANCE
                    if is_then and same_picture(from_text(str(answer.picture)), thumbnail(image)):
                        yield answer, place
        except UserError as error:
            _log.warning("the answers about %s need that video: %s", video, error)
