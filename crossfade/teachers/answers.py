"""Let a fitted foundation teacher learn from the answers of `crossfade review`."""

from collections.abc import Sequence

import torch

from crossfade.data.answers import Answer
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Place
from crossfade.models.frame.base import best_classes
from crossfade.teachers.base import LabeledPoint, Log, TeacherData
from crossfade.teachers.correction import Corrector
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.head import MAX_PATCHES, HeadConfig, Patches, supervise


def point_of(answer: Answer, place: Place, classes: Sequence[str]) -> LabeledPoint:
    """Convert an answer about a frame; "can't tell" gets the label 255."""
    label = IGNORE if answer.label is None else classes.index(answer.label)
    return LabeledPoint(place, answer.x, answer.y, label, answer.stroke)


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
        ids = labels.masked_fill(torch.isin(labels, unknown), IGNORE).to(torch.uint8).numpy()
        parts.append(Patches.of_frame(network.embed(data.target, place), ids, max(1, MAX_PATCHES // len(data.frames))))
    network.add_outputs(new)
    bf16 = network.features.precision.bf16
    supervise(network.frame, [Patches.joined(parts)], config, False, log, term="answers", bf16=bf16)
    return points
