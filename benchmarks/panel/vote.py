"""Score the candidates of a project's vote, and the vote without each of its rules, from stored probabilities."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache

import numpy as np
import torch

from benchmarks.domain_sets import LabeledSet
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.media.images import read_image, read_label
from crossfade.media.thumbnails import thumbnail
from crossfade.pipeline.adaptation.footage import thumbnail_of
from crossfade.pipeline.adaptation.plan import read_plans
from crossfade.pipeline.adaptation.project import Project
from crossfade.pipeline.candidates import Labeling
from crossfade.pipeline.config.students import ADAPTED, TEACHER
from crossfade.teachers.vote.count import Vote

DEFAULT, NO_REGIONS = "the vote", "no region score"
CANDIDATES = read_plans()["recipes"]["source"]["teacher"]["vote"]["candidates"]
WAYS = {
    DEFAULT: {},
    NO_REGIONS: {},
    "no time": {"time_decay": 0.0},
    "no calibration": {"prior_powers": (0.0,)},
    "no rejection": {"false_likeness": -math.inf},
    **{f"no {name}": {"candidates": tuple(each for each in CANDIDATES if each != name)} for name in CANDIDATES},
}
"""What each way changes in the options of the vote."""


def scores(project: Project, frames: LabeledSet) -> dict[str, float]:
    """The mIoU in percent of each candidate and of each of the `WAYS`, on the `frames` that were voted on."""
    pair, network = project.pair, project.params.recipes[ADAPTED].network
    labeling = Labeling(pair, project.params.teachers[TEACHER], TEACHER, network, project.seed)
    stored = labeling.stored(project.context.device)
    read, disputes, (places, _) = cache(stored.read), labeling.disputes(), labeling.frames
    truth = [resize_labels(ids, pair.target.size) for ids in _truth(pair.target, places, frames)]

    def vote_with(options: Mapping[str, object]) -> Vote:
        config = labeling.vote.model_copy(update=options)
        return Vote.of(config, read, places, disputes, pair.class_pixels, pair.target.size)

    def miou(masks: Iterable[np.ndarray]) -> float:
        matrix = ConfusionMatrix(len(pair.classes))
        for both in zip(masks, truth, strict=True):
            matrix.update(*map(torch.tensor, both))
        return 100 * matrix.miou("truth")

    votes = {way: vote_with(options) for way, options in WAYS.items() if way != NO_REGIONS}
    consistency = {name: each["scale_consistency"] for name, each in votes[DEFAULT].factors.items()}
    votes[NO_REGIONS] = replace(votes[DEFAULT], scores=consistency)
    found = {name: miou(read(at, False).masks(pair.target.size)[name] for at in places) for name in consistency}
    return found | {way: miou(vote.label_all(read, pair.target, places)) for way, vote in votes.items()}


def _truth(target: Domain, places: Sequence[Place], frames: LabeledSet) -> list[np.ndarray]:
    """Find the labels of stored frames by their pictures."""
    known = np.array([thumbnail(read_image(image.parent, image.name)).ravel() for image, _ in frames.pairs], int)
    nearest = (np.abs(known - thumbnail_of(place, target.manifest).ravel()).sum(1).argmin() for place in places)
    labels = (read_label(file.parent, file.name) for file in (frames.pairs[k][1] for k in nearest))
    return [np.where(ids < len(frames.classes), ids, np.uint8(IGNORE)) for ids in labels]
