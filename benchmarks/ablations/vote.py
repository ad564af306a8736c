"""How well the vote chooses among the candidates for the pseudo-labels, beside other ways to count.

    python -m benchmarks.ablations.vote --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

It reads the probabilities in the results that `benchmarks.accuracy` has left in the work folder, and trains nothing.
The column "left out" has that of the `WAYS` which is best on the other pairs. For "answered", the truth answers the
questions about what the vote leaves in doubt, five at most; the teacher does not learn from them here.
"""

import argparse
import math
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from statistics import fmean

import numpy as np
import torch

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.rows.retraining import open_result
from benchmarks.rows.trial import adapted_result
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.media.images import read_image, read_label
from crossfade.media.thumbnails import thumbnail
from crossfade.pipeline.adaptation.footage import thumbnail_of
from crossfade.pipeline.candidates import Labeling, find_disputes
from crossfade.pipeline.config.students import ADAPTED, TEACHER
from crossfade.teachers.answers.marks import pixel_at
from crossfade.teachers.base import LabeledPoint
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.disputes import Disputes
from crossfade.teachers.vote.doubts import open_doubts
from crossfade.training.config import Runtime

UNCALIBRATED = {"prior_powers": (0.0,), "false_likeness": -math.inf}
ALONE = UNCALIBRATED | {"sure_likeness": math.inf, "time_decay": 0.0}
DEFAULT = "and rejected regions"
WAYS = {
    "by consistency": ALONE,
    "and regions": ALONE,
    "and kept regions": UNCALIBRATED | {"time_decay": 0.0},
    "and time": UNCALIBRATED,
    "and calibration": {"false_likeness": -math.inf},
    DEFAULT: {},
    "likeness 0.55": {"min_likeness": 0.55},
    "likeness 0.75": {"min_likeness": 0.75},
}
"""What each way changes in the options of the result's vote. The first ignores the regions."""


def scores(result: Path, frames: LabeledSet) -> dict[str, float]:
    """The mIoU in percent of each candidate and of each of the `WAYS`, in which no pixel stays unlabeled."""
    project = open_result(result)
    pair, network = project.pair, project.params.recipes[ADAPTED].network
    labeling = Labeling(pair, project.params.teachers[TEACHER], TEACHER, network, project.seed)
    read, disputes, (places, _) = cache(labeling.stored().read), labeling.disputes(), labeling.frames
    truth = [resize_labels(ids, pair.target.size) for ids in _truth(pair.target, places, frames)]

    def vote_with(options: Mapping[str, object], regions: Disputes = disputes) -> Vote:
        config = labeling.vote.model_copy(update=options)
        return Vote.of(config, read, places, regions, pair.class_pixels, pair.target.size)

    def miou(vote: Vote) -> float:
        matrix = ConfusionMatrix(len(pair.classes))
        for both in zip(vote.label_all(read, pair.target, places), truth, strict=True):
            matrix.update(*map(torch.tensor, both))
        return 100 * matrix.miou()

    votes = {way: vote_with(options) for way, options in WAYS.items()}
    plain = votes["by consistency"]
    consistency = {name: each["scale_consistency"] for name, each in plain.factors.items()}
    votes["by consistency"] = replace(plain, scores=consistency)
    found = {name: miou(replace(plain, scores={name: 1.0})) for name in plain.scores}
    found["best candidate"] = max(found.values())
    found |= {way: miou(vote) for way, vote in votes.items()}
    doubts, answered = open_doubts(disputes, votes[DEFAULT]), found[DEFAULT]
    true_ids = ((each, int(truth[each.frame][pixel_at(each.point, pair.target.size)])) for each in doubts)
    if answers := [LabeledPoint(places[each.frame], *each.point, k) for each, k in true_ids if k != IGNORE]:
        answered = miou(vote_with({}, find_disputes(labeling, Runtime(device="cpu"), answers)))
    return found | {"answered": answered, "doubts": len(doubts)}


def _truth(target: Domain, places: Sequence[Place], frames: LabeledSet) -> list[np.ndarray]:
    """Find the labels of stored frames by their pictures."""
    known = np.array([thumbnail(read_image(image.parent, image.name)).ravel() for image, _ in frames.pairs], int)
    nearest = (np.abs(known - thumbnail_of(place, target.manifest).ravel()).sum(1).argmin() for place in places)
    labels = (read_label(file.parent, file.name) for file in (frames.pairs[k][1] for k in nearest))
    return [np.where(ids < len(frames.classes), ids, np.uint8(IGNORE)) for ids in labels]


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    with_source = [name for name, pair in PAIRS.items() if pair.source]
    parser.add_argument("--pairs", nargs="+", choices=with_source, default=with_source)
    options = parser.parse_args(words)
    sets, rows = find_sets(options), {}
    for name in options.pairs:
        rows[name] = scores(adapted_result(options.work, name), sets[PAIRS[name].target].first_half)
    for name, row in rows.items():
        sums = {way: sum(rows[other][way] for other in rows if other != name) for way in WAYS}
        row["left out"] = row[max(sums, key=sums.__getitem__)] if len(rows) > 1 else np.nan
    columns = [*rows[options.pairs[0]]]
    worst = {each: min(row[each] - row["best candidate"] for row in rows.values()) for each in columns}
    rows["mean"] = {column: fmean(row[column] for row in rows.values()) for column in columns}
    rows["worst loss"] = worst | {"doubts": np.nan}
    print_table(["pair", *columns], [[name, *(f"{row[each]:.1f}" for each in columns)] for name, row in rows.items()])
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
