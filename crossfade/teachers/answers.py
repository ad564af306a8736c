"""Let a fitted foundation teacher learn from the answers of `crossfade review`."""

import logging
from collections import Counter
from collections.abc import Sequence
from functools import cache
from pathlib import Path

import torch

from crossfade.data.answers import Answer, describe_left_out, read_answers
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place
from crossfade.data.thumbnails import difference, from_text, thumbnail
from crossfade.errors import UserError
from crossfade.models.frame.base import best_classes
from crossfade.teachers.base import LabeledPoint, Log, TeacherData
from crossfade.teachers.correction import Corrector
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.head import MAX_PATCHES, HeadConfig, Patches, supervise

_log = logging.getLogger(__name__)


def point_of(answer: Answer, place: Place, classes: Sequence[str]) -> LabeledPoint:
    """Convert an answer about a frame; "can't tell" gets the label 255."""
    label = IGNORE if answer.label is None else classes.index(answer.label)
    return LabeledPoint(place, answer.x, answer.y, label, answer.stroke)


def read_points(file: Path, target: Domain) -> list[LabeledPoint]:
    """Read the answers in a file that are about frames of a domain, which are recognized by their pictures.

    Raises:
        UserError: the file cannot be read, or none of its answers can be used.
    """
    places = [(video, k) for video in target.videos for k in range(len(video.frames))]
    picture_of = cache(lambda n: thumbnail(target.manifest.image(places[n][0].frames[places[n][1]].image)))

    @cache
    def find(picture: str, seconds: float | None) -> Place | None:
        # Frames at the answer's time come first, which mostly saves reading the others.
        in_time = [n for n, (video, k) in enumerate(places) if video.frames[k].time == seconds]
        for numbers in (in_time, range(len(places))):
            closest = min(((difference(from_text(picture), picture_of(n)), n) for n in numbers), default=None)
            if closest is not None and closest[0] <= 1:
                return places[closest[1]]
        return None

    points, unused, classes = [], Counter[str](), target.label_space.classes
    for answer in (answer for answer in read_answers(file) if answer.label is not None):
        if answer.label not in classes:
            unused["the pair lacks their class"] += 1
        elif answer.picture is None:
            unused["they have no `picture`, which the next crossfade adapt adds"] += 1
        elif (place := find(answer.picture, answer.seconds)) is None:
            unused["their frame is not in the target's training split"] += 1
        else:
            points.append(point_of(answer, place, classes))
    left_out = describe_left_out(unused, "not used") if unused else ""
    if not points:
        raise UserError(
            f"{file} has no answer that the teacher can use{f' ({left_out})' if left_out else ''}: give the "
            "answers.json that crossfade review --teach wrote for the same videos and classes, or remove `answers`"
        )
    _log.warning("the teacher gets %d answers from %s%s", len(points), file, f"; {left_out}" if left_out else "")
    return points


def learn_answers(
    network: EncodedNetwork, data: TeacherData, config: HeadConfig, seed: int, log: Log
) -> list[LabeledPoint]:
    """Train the head on its predictions for the target as the answers correct them, and return those that it used.

    The teacher thereby stays a model like any other. A class that it does not know is learned from the answers, unless
    a source model labels that class, which a few answers would not match.
    """
    left_to_model = network.frame.unknown if data.source_model is not None else ()
    points = [point for point in data.points if point.label not in (*left_to_model, IGNORE)]
    if not points or not config.point_weight:
        return []
    corrector = Corrector(network, data.target, data.frames, config.point_weight)
    correction, parts = corrector.solve(points), []
    new = sorted({point.label for point in points} & {*network.frame.unknown})
    unknown = torch.tensor([k for k in network.frame.unknown if k not in new], dtype=torch.long)
    torch.manual_seed(seed)
    for place in data.frames:
        labels = best_classes(correction.scores(corrector.frame(place))[None])[0]
        labels = labels.masked_fill(torch.isin(labels, unknown), IGNORE).to(torch.uint8).numpy()
        features = network.embed(data.target, place)
        parts.append(Patches.of_frame(features, labels, max(1, MAX_PATCHES // len(data.frames))))
    network.add_outputs(new)
    bf16 = network.features.precision.bf16
    supervise(network.frame, [Patches.joined(parts)], config, False, log, term="answers", bf16=bf16)
    return points
