"""Let a fitted foundation teacher learn from answers."""

import numpy as np
import torch

from crossfade.data.label_space import IGNORE
from crossfade.models.frozen.patches import Patches
from crossfade.teachers.answers.correction import Corrected, Corrector
from crossfade.teachers.base import LabeledPoint, Log, TeacherData
from crossfade.teachers.head import HeadConfig, supervise
from crossfade.teachers.regions.outlines import Outlines


def learn_answers(
    outlines: Outlines, data: TeacherData, config: HeadConfig, seed: int, log: Log
) -> tuple[list[LabeledPoint], Outlines]:
    """Train the head on its predictions as the answers correct them; return those that count, and its new outlines.

    The teacher thereby stays a model like any other. A class that it does not know is learned from the answers, unless
    a source model labels that class, which a few answers would not match.
    """
    network = outlines.network
    left_to_model = network.frame.unknown if data.source_model is not None else ()
    points = [point for point in data.points if point.label not in (*left_to_model, IGNORE)]
    if not points:
        return [], outlines
    corrected = Corrected(Corrector(outlines, data.target, data.frames), points)
    points = [mark.point for marks in corrected.correction.marks.values() for mark in marks]
    new = sorted({point.label for point in points} & {*network.frame.unknown})
    places = dict.fromkeys([*data.frames, *(point.place for point in points if point.region)])
    parts = []
    torch.manual_seed(seed)
    for place in places:
        ids = corrected.labels(place, wary=True)
        ids[np.isin(ids, [k for k in network.frame.unknown if k not in new])] = IGNORE
        parts.append(Patches.of_frame(network.embed(data.target, place), ids, max(1, config.patches // len(places))))
    network.add_outputs(new)
    bf16 = network.features.precision.bf16
    supervise(network.frame, [Patches.joined(parts)], config, False, log, term="answers", bf16=bf16)
    return points, corrected.outlines
