"""How well the vote chooses among the candidates for the pseudo-labels, beside other ways to count.

    python -m benchmarks.ablations.referee --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

It reads the probabilities in the results that `benchmarks.accuracy` has left in the work folder, and runs no network.
The column "left out" has that of the `WAYS` which is best on the other pairs.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from statistics import fmean

import numpy as np
import torch

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.rows.trial import DEFAULT_MINUTES, Trial
from benchmarks.tables import print_table
from crossfade.adaptation.footage import thumbnail_of
from crossfade.adaptation.layout import WORK, ResultWorkspace
from crossfade.adaptation.params import NETWORK, PAIR, TEACHER
from crossfade.cli.command import run
from crossfade.config.schema import FILE, read_params
from crossfade.config.students import STUDENTS
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.images import read_image, read_label
from crossfade.data.spacing import spread_evenly
from crossfade.data.thumbnails import thumbnail
from crossfade.errors import UserError
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.pipeline.candidates import PREDICTIONS, Labeling
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.vote.count import Vote
from crossfade.vote.predictions import StoredPredictions

FRAMES = 16
WAYS = {"equal votes": {"sharpness": 0.0}, "most consistent": {"min_weight": 1.0}, "vote": {}}
"""What each way changes in the options of the vote."""


def scores(result: Path, frames: LabeledSet) -> dict[str, float]:
    """The mIoU in percent of each candidate and of each of the `WAYS`, in which no pixel stays unlabeled."""
    work, params = ResultWorkspace(result / WORK), read_params(result / WORK / FILE)
    labeling = Labeling(pair := indexed_pair(work, params, PAIR), params.teachers[TEACHER], TEACHER, NETWORK, 0)
    stored, (places, _) = StoredPredictions(labeling.candidates / PREDICTIONS, pair.target), labeling.frames
    vote = Vote.of(labeling.vote, stored.read, places, pair.class_pixels, pair.target.size)
    votes = {name: replace(vote, scores={name: 1.0}) for name in vote.scores}
    votes |= {way: replace(vote, config=vote.config.model_copy(update=values)) for way, values in WAYS.items()}
    matrices, places = {name: ConfusionMatrix(len(pair.classes)) for name in votes}, spread_evenly(places, FRAMES)
    for predicted, truth in zip(map(stored.read, places), _truth(pair.target, places, frames), strict=True):
        for name, each in votes.items():
            matrices[name].update(*map(torch.tensor, (each.winners(predicted), resize_labels(truth, vote.size))))
    found = {name: 100 * matrix.miou() for name, matrix in matrices.items()}
    return found | {"best candidate": max(found[name] for name in vote.scores)}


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
    parser.add_argument("--student", choices=STUDENTS, help="as it was given to benchmarks.accuracy")
    parser.set_defaults(steps=None, tune=False)
    options = parser.parse_args(words)
    sets, rows = find_sets(options), {}
    for name in options.pairs:
        if not (result := Trial(name, 0, DEFAULT_MINUTES, sets, options).folder("models", "adapted")).is_dir():
            raise UserError(f"{result} is missing: run python -m benchmarks.accuracy with this --work first")
        rows[name] = scores(result.absolute(), sets[PAIRS[name].target].first_half)
    for name, row in rows.items():
        sums = {way: sum(rows[other][way] for other in rows if other != name) for way in WAYS}
        row["left out"] = row[max(sums, key=sums.__getitem__)] if len(rows) > 1 else np.nan
    columns = [*rows[options.pairs[0]]]
    rows["mean"] = {column: fmean(row[column] for row in rows.values()) for column in columns}
    print_table(["pair", *columns], [[name, *(f"{row[each]:.1f}" for each in columns)] for name, row in rows.items()])
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
