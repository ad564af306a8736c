"""How often the interval of `crossfade review` holds the true gain, with true labels in place of a person.

    python -m benchmarks.ablations.review --domains PATH --camvid PATH --carla PATH --car-parts PATH --work FOLDER

`--work` is that of `benchmarks.accuracy --student dinov2-small --seeds 1 2 --rows adapted numbered shuffled`, whose
teachers and students are among the models. The pairs are from sets on which no setting of the estimator was chosen;
`--tune` takes the others. An unlabeled pixel is answered with "can't tell".
"""

import argparse
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

import numpy as np
from scipy.stats import t as student_t

from benchmarks.ablations.model_pairs import Pair, tuned_pairs, unseen_pairs
from benchmarks.domain_sets import add_arguments, find_sets
from benchmarks.tables import print_table
from crossfade.cli.command import run
from crossfade.data.clip import IGNORE
from crossfade.review.estimate import MIN_ANSWERS, GainEstimator
from crossfade.review.session import MAX_POINTS
from crossfade.review.strata import Strata

SHOWN = (40, 100, MAX_POINTS)
"""The numbers of answers that the tables have columns for."""
GAINS = (0, 2, 5, 10, 20, 100)
"""The bounds of the groups of pairs, by the size of the true gain in points."""
WRONG = 0.1
Person = Callable[[Pair, np.ndarray, np.random.Generator], np.ndarray]
"""Returns the answers (trials, n) about points (trials, n, 3) of a pair."""


@dataclass(frozen=True)
class Paths:
    """The true gain of a pair, and the estimates and margins (trials, n) after each answer of simulated reviews."""

    true: float
    gains: np.ndarray
    margins: np.ndarray


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_arguments(parser)
    parser.add_argument("--tune", action="store_true", help="take the pairs that settings are chosen on")
    parser.add_argument("--trials", type=int, default=100, help="simulated reviews of each pair")
    options = parser.parse_args(words)
    find_pairs, work = tuned_pairs if options.tune else unseen_pairs, options.work.absolute()
    people = {"one in ten is a random class": careless, "one in ten is a class nearby": misled, "none": flawless}
    found: dict[bool, list[list[Paths]]] = {True: [], False: []}
    plainly, halves, rng = [], [], np.random.default_rng(0)
    for pair in find_pairs(find_sets(options), work / "models", work / "review"):
        for each in [pair] if pair.teacher is None else [pair, replace(pair, teacher=None)]:
            found[each.teacher is not None].append(stratified(each, [*people.values()], options.trials, rng))
        plainly += plain(pair, [careless], options.trials, rng)
        halves.append(pair.gain(slice(0, None, 2)) - pair.gain(slice(1, None, 2)))
    print(f"{len(plainly)} pairs; the {len(found[True])} with a teacher are also reviewed without it")
    print(f"the choice of frames moves the true gain by {np.sqrt(np.mean(np.square(halves))) / 2:.1f} points (RMS)\n")
    for k, mistakes in enumerate(people):
        print(f"wrong answers: {mistakes}\n")
        print_rows("true gain", by_gain([each[k] for each in found[True] + found[False]]))
    ways = {"with a teacher": found[True], "without": found[False]}
    print_rows("estimator", {name: [each[0] for each in way] for name, way in ways.items()} | {"t-interval": plainly})
    return 0


def flawless(pair: Pair, points: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Answer with the true class."""
    return np.asarray(pair.truth[*np.moveaxis(points, -1, 0)])


def careless(pair: Pair, points: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Answer with the true class, or in one of ten cases with any other class."""
    true, count = flawless(pair, points, rng), pair.classes
    other = (true + rng.integers(np.where(true == IGNORE, 0, 1), count)) % count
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


def stratified(pair: Pair, people: Sequence[Person], trials: int, rng: np.random.Generator) -> list[Paths]:
    """Simulate reviews with the estimator of `crossfade review`."""
    strata = Strata.of(pair.model, pair.baseline, pair.teacher, pair.classes)
    estimator = GainEstimator(strata)
    plan = estimator.plan(MAX_POINTS)
    points = np.stack([strata.draw(plan, rng) for _ in range(trials)])
    gains, margins = estimator.follow(plan, np.stack([person(pair, points, rng) for person in people]))
    true = pair.gain()
    return [Paths(true, *both) for both in zip(gains, margins, strict=True)]


def plain(pair: Pair, people: Sequence[Person], trials: int, rng: np.random.Generator) -> list[Paths]:
    """Simulate reviews with the obvious estimator: importance sampling of the first-order change, and a t-interval."""
    model, baseline = pair.model.ravel(), pair.baseline.ravel()
    both = np.bincount(model[model == baseline], minlength=pair.classes)
    union = np.bincount(model, minlength=pair.classes) + np.bincount(baseline, minlength=pair.classes) - both
    agreement, differing = both / union.clip(1), np.flatnonzero(model != baseline)
    weights = 1 / union[model[differing]] + 1 / union[baseline[differing]]
    drawn = rng.choice(len(differing), (trials, MAX_POINTS), p=weights / weights.sum())
    pixels, count, found = differing[drawn], np.arange(1, MAX_POINTS + 1), []
    for person in people:
        answers = person(pair, np.stack(np.unravel_index(pixels, pair.truth.shape), -1), rng)
        won, lost = (np.where(answers == c, 1, -agreement[c]) / union[c] for c in (model[pixels], baseline[pixels]))
        values = 100 * (answers != IGNORE) * (won - lost) * weights.sum() / weights[drawn] / (union > 0).sum()
        means = values.cumsum(1) / count
        variances = ((values**2).cumsum(1) / count - means**2).clip(0) / (count - 1).clip(1)
        found.append(Paths(pair.gain(), means, student_t.ppf(0.95, (count - 1).clip(1)) * np.sqrt(variances)))
    return found


def by_gain(paths: Sequence[Paths]) -> dict[str, list[Paths]]:
    """Group reviews by the size of the true gain."""
    groups = {f"{a} to {b}": [each for each in paths if a <= abs(each.true) < b] for a, b in pairwise(GAINS)}
    return {name: group for name, group in groups.items() if group}


def print_rows(title: str, groups: Mapping[str, Sequence[Paths]]) -> None:
    """Print a row for each group. An interval holds "always" if it does so after every answer at which it is shown."""
    rows, shown = [], np.array(SHOWN) - 1
    for name, paths in groups.items():
        gains, margins = (np.stack([getattr(each, key) for each in paths]) for key in ("gains", "margins"))
        true = np.array([each.true for each in paths])[:, None, None]
        always = (abs(gains - true) <= margins)[..., MIN_ANSWERS - 1 :].all(-1)
        lead = gains * np.sign(true) / margins.clip(1e-9)  # above 1, a review says "better"; above 1/2, "probably"
        rows.append([
            name, str(len(paths)), _percent(always), _percent(always.mean(1).min()),
            " / ".join(f"{each:.1f}" for each in margins[..., shown].mean((0, 1))),
            " / ".join(f"{each:.1f}" for each in np.sqrt(((gains - true)[..., shown] ** 2).mean((0, 1)))),
            " / ".join(f"{100 * each:.0f}" for each in (lead[..., shown] > 0.5).mean((0, 1))),
            " / ".join(f"{100 * each:.0f}" for each in (lead[..., shown] < -0.5).mean((0, 1))),
            _percent((lead[..., MIN_ANSWERS - 1 :] < -1).any(-1)),
        ])  # fmt: skip
    after = " / ".join(map(str, SHOWN))
    header = ["holds always", "worst pair", f"margin after {after}", "RMS error", "% that name the better model"]
    print_table([title, "pairs", *header, "the worse one", "ever sure of the worse one"], rows)


def _percent(cases: np.ndarray) -> str:
    return f"{100 * cases.mean():.0f} %"


if __name__ == "__main__":
    sys.exit(run(main, "error"))
