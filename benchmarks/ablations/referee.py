"""How well the referee chooses among the candidates for the pseudo-labels, beside other ways to choose.

    python -m benchmarks.ablations.referee --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

It reads the results that `benchmarks.accuracy` has left in the work folder. What the candidates predict for some of
the pseudo-labeled frames is stored once in `candidates/`, so that another of the `WAYS` takes seconds to score. The
column "left out" has the way that is best on the other pairs.
"""

import argparse
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory

import numpy as np
import torch
from safetensors.torch import load_file, save_file
from torch import Tensor

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.pairs import PAIRS
from benchmarks.tables import print_table
from crossfade.adaptation.footage import thumbnail_of
from crossfade.adaptation.layout import WORK, ResultWorkspace
from crossfade.adaptation.params import NETWORK, PAIR, TEACHER
from crossfade.cli.command import run
from crossfade.config.schema import FILE, read_params
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.data.images import read_image, read_label
from crossfade.data.spacing import spread_evenly
from crossfade.data.thumbnails import thumbnail
from crossfade.errors import UserError
from crossfade.io.files import atomic_path
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import upsample
from crossfade.pipeline.domain_pair import indexed_pair
from crossfade.pipeline.restyle import restyle
from crossfade.pipeline.teach import teacher_context
from crossfade.teachers.candidates import PRETRAINED, RESTYLED, Candidates, Student
from crossfade.teachers.referee import Referee, vote_shares
from crossfade.teachers.refine import Refiner
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import load_fitted
from crossfade.training.config import Runtime

FRAMES = 16
WAYS: dict[str, Callable[[Tensor], Tensor]] = {
    "teacher": lambda scores: torch.eye(len(scores))[0],
    "pretrained": lambda scores: torch.eye(len(scores))[2],
    "restyled": lambda scores: torch.eye(len(scores))[3],
    "equal votes": torch.ones_like,
    "steadiest": lambda scores: torch.eye(len(scores))[scores.argmax()],
    "referee": vote_shares,
}
"""Each turns the scores of `Candidates.all` into their weights."""


def predictions(result: Path, frames: LabeledSet) -> dict[str, Tensor]:
    """The candidates' "scores" (C,) and "probabilities" (N, C, K, h, w) in a result, and the "truth" (N, h, w)."""
    work, params, runtime = ResultWorkspace(result / WORK), read_params(result / WORK / FILE), Runtime()
    pair, config, fitted = indexed_pair(work, params, PAIR), params.teachers[TEACHER], work.teacher(PAIR, TEACHER, 0)
    context, target = teacher_context(pair, runtime), pair.target
    pretrained = work.pretrained(PAIR, NETWORK, 0)
    first = load_model(pretrained).network
    with TemporaryDirectory() as checkpoints:
        second = restyle(pretrained, pair, config, runtime, Path(checkpoints))
    students = {PRETRAINED: Student.of(first, context), RESTYLED: Student.of(second, context)}
    candidates, teacher = Candidates(students, pair.class_pixels), load_fitted(fitted, context)
    places, outlines = varied_frames(target, config.frames), teacher.outlines(config, context, fitted)
    refined = Refiner(teacher, None, candidates.coarse(target), places, config.refine, outlines).scores
    scores = Referee.of(candidates, teacher, target, places, refined).scores
    places, grid = spread_evenly(places, FRAMES), (target.size[0] // 2, target.size[1] // 2)
    predicted = (
        [candidates.predict(each, target, place, taught) for each in candidates.all]
        for place, taught in zip(places, map(refined, places), strict=True)
    )
    return {
        "scores": torch.tensor([*scores.values()]),
        "probabilities": torch.stack([torch.cat([upsample(p[None], grid).half() for p in own]) for own in predicted]),
        "truth": torch.from_numpy(np.stack([resize_labels(ids, grid) for ids in _truth(target, places, frames)])),
    }


def _truth(target: Domain, places: Sequence[Place], frames: LabeledSet) -> list[np.ndarray]:
    """Find the labels of stored frames by their pictures."""
    known = np.array([thumbnail(read_image(image.parent, image.name)).ravel() for image, _ in frames.pairs], int)
    nearest = (np.abs(known - thumbnail_of(place, target.manifest).ravel()).sum(1).argmin() for place in places)
    labels = (read_label(file.parent, file.name) for file in (frames.pairs[k][1] for k in nearest))
    return [np.where(ids < len(frames.classes), ids, np.uint8(IGNORE)) for ids in labels]


def miou(stored: dict[str, Tensor], weights: Tensor) -> float:
    """The mIoU in percent of a vote, in which no pixel stays unlabeled."""
    matrix = ConfusionMatrix(stored["probabilities"].shape[2])
    for probabilities, truth in zip(stored["probabilities"], stored["truth"], strict=True):
        matrix.update(torch.tensordot(weights, probabilities.float(), 1).max(0).indices, truth)
    return 100 * matrix.miou()


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    with_source = [name for name, pair in PAIRS.items() if pair.source]
    parser.add_argument("--pairs", nargs="+", choices=with_source, default=with_source)
    options = parser.parse_args(words)
    sets, rows = find_sets(options), {}
    for name in options.pairs:
        if not (file := options.work / "candidates" / f"{name}.safetensors").is_file():
            if not (result := options.work.absolute() / "models" / f"{name}-adapted-0").is_dir():
                raise UserError(f"{result} is missing: run python -m benchmarks.accuracy with this --work first")
            with atomic_path(file) as temporary:
                found = predictions(result, sets[PAIRS[name].target].first_half)
                save_file({key: each.contiguous() for key, each in found.items()}, temporary)
        stored = load_file(file)
        rows[name] = {way: miou(stored, weigh(stored["scores"])) for way, weigh in WAYS.items()}
        rows[name]["best candidate"] = max(miou(stored, alone) for alone in torch.eye(len(stored["scores"])))
    for name, row in rows.items():
        sums = {way: sum(rows[other][way] for other in rows if other != name) for way in WAYS}
        row["left out"] = row[max(sums, key=sums.__getitem__)] if len(rows) > 1 else np.nan
    columns = [*WAYS, "left out", "best candidate"]
    rows["mean"] = {column: fmean(row[column] for row in rows.values()) for column in columns}
    print_table(["pair", *columns], [[name, *(f"{row[each]:.1f}" for each in columns)] for name, row in rows.items()])
    return 0


if __name__ == "__main__":
    sys.exit(run(main, "error"))
