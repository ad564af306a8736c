"""How often `crossfade review` finds the better of two models, with true labels in place of a person.

    python -m benchmarks.review --camvid PATH --carla PATH --work FOLDER [--students FOLDER]

One answer in ten is wrong, and an unlabeled pixel is answered with "can't tell". The estimator was designed with
`--half first`; the default scores it on the second halves of the drives. `--students` is the `--work` of
`benchmarks.adapt`, whose students then join the models.
"""

import argparse
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import numpy as np
from scipy.stats import t as student_t

from benchmarks.drives import CLASSES, add_arguments, find_drives, print_table
from benchmarks.model_pairs import Pair, model_pairs
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.data.images import read_label
from crossfade.data.video.reader import open_frames
from crossfade.review.estimate import MIN_ANSWERS, GainEstimator
from crossfade.review.pictures import read_pictures
from crossfade.review.predictions import PREDICTIONS, Predictions
from crossfade.review.session import Review
from crossfade.review.strata import Strata

K = len(CLASSES.classes)
ANSWERS, SHOWN = 200, (40, 100, 200)
"""The length of a simulated review, and the numbers of answers that the table has a row for."""
WRONG = 0.1
Person = Callable[[Pair, np.ndarray, np.random.Generator], np.ndarray]
"""Returns the answers (trials, n) about points (trials, n, 3) of a pair."""


@dataclass(frozen=True)
class Paths:
    """The estimates and margins (trials, n) after each answer of simulated reviews of one pair."""

    gains: np.ndarray
    margins: np.ndarray


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--students", type=Path, help="the --work of benchmarks.adapt")
    parser.add_argument("--half", choices=("first", "second"), default="second")
    parser.add_argument("--trials", type=int, default=100, help="simulated reviews of each pair")
    options = parser.parse_args(words)
    pairs = list(model_pairs(find_drives(options), options.half, options.students, options.work))
    truth = np.array([pair.gain() for pair in pairs])
    print(
        f"{len(pairs)} pairs: {(truth <= -2).sum()} lose 2 points or more, {(abs(truth) < 1).sum()} differ by less "
        f"than 1, {(abs(truth) >= 2).sum()} by 2 or more, {(abs(truth) >= 5).sum()} by 5 or more"
    )
    halves = np.array([pair.gain(slice(0, None, 2)) - pair.gain(slice(1, None, 2)) for pair in pairs])
    print(f"the choice of frames moves the true gain by {np.sqrt((halves**2).mean()) / 2:.1f} (standard error)\n")
    estimators = {"with a teacher": partial(stratified, True), "without": partial(stratified, False), "plain": plain}
    people = {"a random class": careless, "a class nearby": misled}
    found = {
        name: [
            simulate(pair, [*people.values()], options.trials, np.random.default_rng(k)) for k, pair in enumerate(pairs)
        ]
        for name, simulate in estimators.items()
    }
    for k, mistake in enumerate(people):
        print(f"a wrong answer names {mistake}:\n")
        print_tables({name: [each[k] for each in paths] for name, paths in found.items()}, truth)
    return 0


def careless(pair: Pair, points: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Answer with the true class, or in one of ten cases with any other class."""
    true = pair.truth[*np.moveaxis(points, -1, 0)]
    other = np.where(true == IGNORE, rng.integers(K, size=true.shape), (true + rng.integers(1, K, true.shape)) % K)
    return np.where(rng.random(true.shape) < WRONG, other, true)


def misled(pair: Pair, points: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Answer with the true class, or in one of ten cases with another class that lies close to the point."""
    frames, rows, columns = np.moveaxis(points, -1, 0)
    true, (height, width) = pair.truth[frames, rows, columns], pair.truth.shape[1:]
    answers, undecided = true.copy(), rng.random(true.shape) < WRONG
    for reach in np.geomspace(2, width, 60):
        down, right = np.rint(reach * rng.standard_normal((2, *true.shape))).astype(int)
        near = pair.truth[frames, (rows + down).clip(0, height - 1), (columns + right).clip(0, width - 1)]
        found = undecided & (near != true) & (near != IGNORE)
        answers[found], undecided = near[found], undecided & ~found
    return answers


def stratified(
    with_teacher: bool, pair: Pair, people: Sequence[Person], trials: int, rng: np.random.Generator
) -> list[Paths]:
    """Simulate reviews with the estimator of `crossfade review`."""
    strata = Strata.of(pair.model, pair.baseline, pair.teacher if with_teacher else None, K)
    estimator = GainEstimator(strata)
    plan = estimator.plan(ANSWERS)
    points = np.stack([strata.draw(plan, rng) for _ in range(trials)])
    gains, margins = estimator.follow(plan, np.stack([person(pair, points, rng) for person in people]))
    return [Paths(each, np.broadcast_to(margins, each.shape)) for each in gains]


def plain(pair: Pair, people: Sequence[Person], trials: int, rng: np.random.Generator) -> list[Paths]:
    """Simulate reviews with the obvious estimator: importance sampling of the first-order change, and a t-interval."""
    model, baseline = pair.model.ravel(), pair.baseline.ravel()
    both = np.bincount(model[model == baseline], minlength=K)
    union = np.bincount(model, minlength=K) + np.bincount(baseline, minlength=K) - both
    agreement, differing = both / union.clip(1), np.flatnonzero(model != baseline)
    weights = 1 / union[model[differing]] + 1 / union[baseline[differing]]
    drawn = rng.choice(len(differing), (trials, ANSWERS), p=weights / weights.sum())
    pixels, count, found = differing[drawn], np.arange(1, ANSWERS + 1), []
    for person in people:
        answers = person(pair, np.stack(np.unravel_index(pixels, pair.truth.shape), -1), rng)
        won, lost = (np.where(answers == c, 1, -agreement[c]) / union[c] for c in (model[pixels], baseline[pixels]))
        values = 100 * (answers != IGNORE) * (won - lost) * weights.sum() / weights[drawn] / (union > 0).sum()
        means = values.cumsum(1) / count
        variances = ((values**2).cumsum(1) / count - means**2).clip(0) / (count - 1).clip(1)
        found.append(Paths(means, student_t.ppf(0.95, (count - 1).clip(1)) * np.sqrt(variances)))
    return found


def print_tables(found: dict[str, list[Paths]], truth: np.ndarray) -> None:
    """Print the results after fixed numbers of answers, and for a person who stops at the first significant result."""
    fixed, stopping, true = [], [], truth[:, None]
    for name, paths in found.items():
        gains, margins = (np.stack([getattr(each, key) for each in paths]) for key in ("gains", "margins"))
        holds, right = abs(gains - true[..., None]) <= margins, gains * true[..., None] > 0
        for n in SHOWN:
            signs = [_percent(right[abs(truth) >= least, :, n - 1]) for least in (5, 2)]
            error, margin = np.sqrt(((gains[..., n - 1] - true) ** 2).mean()), margins[..., n - 1].mean()
            fixed.append([name, str(n), *signs, f"{error:.1f}", f"± {margin:.1f}", _percent(holds[..., n - 1])])
        sure = (abs(gains) > margins) & (np.arange(1, ANSWERS + 1) >= MIN_ANSWERS)
        last = np.where(sure.any(-1), sure.argmax(-1), ANSWERS - 1)[..., None]
        held, was_sure, was_right = (np.take_along_axis(each, last, -1) for each in (holds, sure, right))
        shares = held, holds[..., MIN_ANSWERS - 1 :].all(-1), was_sure & ~was_right
        stopping.append([name, *map(_percent, shares), f"{np.median(last[abs(truth) >= 5]) + 1:.0f}"])
    signs = ["right sign, gain ≥ 5", "gain ≥ 2"]
    print_table(["estimator", "answers", *signs, "RMS error", "90 % interval", "coverage"], fixed)
    header = [
        "coverage at stopping",
        "time-uniform coverage",
        "significant, wrong sign",
        "answers until significant, gain ≥ 5",
    ]
    print_table(["estimator", *header], stopping)


def _percent(cases: np.ndarray) -> str:
    return f"{100 * cases.mean():.1f} %"


def answer_with_labels(out: Path, labels: Path, count: int, seed: int = 0) -> None:
    """Answer so many points of the review of an adaptation to a folder of frames, one in ten of them wrong.

    `labels` has CamVid's label images under the names of the frames. Where a model has several classes for one of
    CamVid's, the answer is the one that was predicted at the point, or else the first.
    """
    predictions, rng = Predictions.load(out / PREDICTIONS), np.random.default_rng(seed)
    review, clips = Review(predictions, out), read_pictures(predictions, out)
    merged = [CLASSES.names.get(name, IGNORE) for name in predictions.classes]
    maps = [*([] if predictions.teacher is None else [predictions.teacher]), *predictions.labels]
    for point in review.open_points()[:count]:
        index, (x, y) = clips[point.frame].index, review.position(point)
        name = f"{open_frames(Path(predictions.moments[point.frame].video)).name(index)}.png"
        truth = CLASSES.map(read_label(labels, name), CLASSES.name, name)
        true = truth[int(y * truth.shape[0]), int(x * truth.shape[1])]
        if rng.random() < WRONG:
            true = rng.choice([k for k in range(K) if k != true])
        candidates = [*(int(each[point]) for each in maps if each[point] != IGNORE), *range(len(merged))]
        label = next((predictions.classes[k] for k in candidates if merged[k] == true != IGNORE), None)
        review.answer(point, index, label)


if __name__ == "__main__":
    sys.exit(run(main, "error"))
