"""How often is the verdict on an adapted model right? ``python -m benchmarks.verdict [--fit] [--plot FILE]``.

Reads the adaptations in benchmarks/panel.csv, whose true gain is known. The estimator is fitted to one half of the
targets and its verdicts are counted on the other half, and vice versa. A verdict is right if it keeps the better of the
two models, or if these differ by less than half a point of mIoU. For comparison, the table has two simple rules: always
use the adapted model, or use it when its predictions are more certain. Exits with 1 if fewer than 90 % of the verdicts
are right.

benchmarks/reference.csv has adaptations whose frames a third model, street-dinov2, has labeled. Their verdicts rest on
which model agrees more with it, and are counted apart. A second table says how well the estimated gains order all
models of a target, for those who have several to choose from.

--fit writes the estimators that crossfade uses, fitted to all targets, to crossfade/adaptation. --plot draws the
estimated and the true gain of every adaptation without a third model.
"""

import argparse
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from scipy.stats import spearmanr
from sklearn.linear_model import LinearRegression

from benchmarks.panel import TABLE, Row, gain, read
from crossfade.adaptation.verdict import CLEAR, FILE, REASONS, WITH_REFERENCE, Estimator, counted, decide
from crossfade.io.files import write_json
from crossfade.report.figures import GRAY, PALETTE, new_figure, save_figure

REFERENCE_TABLE = TABLE.with_name("reference.csv")
ROUNDS = ("self_training", "second_round")
"""The recipes of the tables that resemble the training of `crossfade adapt`."""
ENOUGH = 0.9
"""Smallest share of right verdicts."""
LARGEST = 10.0
"""Larger gains and losses count as this many points in the fit, so that a few disasters do not decide it."""
CAUTION = 1.25
"""Without it, a model that had lost two points was called better on one of twelve targets that the fit had not seen."""

FEWEST = 6
"""Adaptations to a target below which their order says little."""


def fit(rows: Sequence[Row], margin: float = 0.0) -> Estimator:
    """Fit the estimator. No score counts against a model when it is high, and equal models have a gain of 0.

    A model that has learned from the third one agrees more with it even if it has become worse. So there, the estimated
    gain must be larger, by a factor of `CAUTION`, than that of all models that are known to have lost.
    """
    names = list(counted(numbers(rows[0])))
    values = np.array([[*counted(numbers(row)).values()] for row in rows])
    gains = np.clip([gain(row) for row in rows], -LARGEST, LARGEST)
    model = LinearRegression(positive=True, fit_intercept=False).fit(values, gains)
    scores = {name: round(float(weight), 3) for name, weight in zip(names, model.coef_, strict=True) if weight > 0}
    clear = CLEAR
    if "reference" in names:
        clear = max(clear, CAUTION * max(model.predict(values)[gains < -CLEAR]))
    return Estimator(margin=round(margin, 1), scores=scores, clear=round(float(clear), 2))


def numbers(row: Row) -> dict[str, float]:
    """The evidence of a row."""
    return {name: float(row[name]) for name in (*REASONS, "entropy", "reference") if row.get(name)}


def halves(rows: Sequence[Row]) -> list[tuple[list[Row], list[Row]]]:
    """Rows to fit to and rows to count, by target: every second one, then the others."""
    targets = sorted({row["pair"] for row in rows})
    parts = [[row for row in rows if row["pair"] in targets[k::2]] for k in range(2)]
    return [(parts[0], parts[1]), (parts[1], parts[0])]


def is_right(row: Row, deployed: bool) -> bool:
    """Whether the better model was kept, or the two hardly differ."""
    return abs(gain(row)) < CLEAR or deployed == (gain(row) > 0)


def decided(rows: Sequence[Row]) -> tuple[list[Row], list[bool], list[float]]:
    """The rows in the order of the verdicts on them, whether each deploys, and the estimated gains."""
    counted, deployed, estimates = [], [], []
    for known, unseen in halves(rows):
        estimator = fit(known)
        for row in unseen:
            verdict = decide(numbers(row), estimator)
            counted.append(row)
            deployed.append(verdict.deploy)
            estimates.append(verdict.gain)
    return counted, deployed, estimates


def margin(rows: Sequence[Row], estimates: Sequence[float]) -> float:
    """The error that nine of ten estimates do not exceed, in points."""
    errors = np.abs(np.subtract(estimates, np.clip([gain(row) for row in rows], -LARGEST, LARGEST)))
    return float(np.quantile(errors, 0.9))


def orders(rows: Sequence[Row], estimates: Sequence[float]) -> list[tuple[str, int, float]]:
    """How well the estimated gains order the models that were adapted from one start model to one target.

    Returns:
        For each target and start model with at least `FEWEST` adaptations: the target, their number, and Spearman's ρ
        between the estimated and the true gains; the best order first.
    """
    groups: dict[tuple[str, str], list[tuple[float, float]]] = {}
    for row, estimate in zip(rows, estimates, strict=True):
        groups.setdefault((row["pair"], row["model"]), []).append((estimate, gain(row)))
    found = [
        (target, len(pairs), float(spearmanr(pairs).statistic))
        for (target, _), pairs in groups.items()
        if len(pairs) >= FEWEST
    ]
    return sorted(found, key=lambda order: -order[2])


def line(name: str, rows: Sequence[Row], deployed: Sequence[bool]) -> str:
    """A line of the table."""
    right = [is_right(row, used) for row, used in zip(rows, deployed, strict=True)]
    results = [gain(row) if used else 0.0 for row, used in zip(rows, deployed, strict=True)]
    return f"| {name} | {np.mean(right):.0%} | {np.mean(results):+.1f} | {min(results):+.1f} |"


def of_targets(
    rows: Sequence[Row], deployed: Sequence[bool], estimates: Sequence[float]
) -> tuple[list[Row], list[bool]]:
    """One decision for each target, on the round with the highest estimated gain."""
    best: dict[tuple[str, str, str], tuple[float, Row, bool]] = {}
    for row, choice, estimate in zip(rows, deployed, estimates, strict=True):
        target = row["model"], row["pair"], row["seed"]
        if row["recipe"] in ROUNDS and (target not in best or estimate > best[target][0]):
            best[target] = estimate, row, choice
    return [row for _, row, _ in best.values()], [choice for _, _, choice in best.values()]


def plot(rows: Sequence[Row], estimates: Sequence[float], path: Path) -> None:
    """Draw the true gain over the estimated one, a color for each target."""
    figure, axes = new_figure(7.2, 4.6)
    limit = LARGEST + 1
    axes.fill_between((CLEAR, limit), 0, limit, color="#e8f3ee", lw=0)
    axes.fill_between((-limit, CLEAR), -limit, 0, color="#e8f3ee", lw=0)
    axes.axline((0, 0), slope=1, color=GRAY, lw=0.8)
    targets = sorted({row["pair"] for row in rows})
    for k, target in enumerate(targets):
        own = [(estimate, gain(row)) for estimate, row in zip(estimates, rows, strict=True) if row["pair"] == target]
        x, y = np.clip(own, -LARGEST, LARGEST).T
        marker = "o" if k < len(PALETTE) else "^"
        axes.scatter(x, y, s=26, marker=marker, color=PALETTE[k % len(PALETTE)], alpha=0.85, label=target)
    axes.set(xlim=(-limit, limit), ylim=(-limit, limit))
    axes.set_xlabel("estimated gain without labels, points of mIoU")
    axes.set_ylabel("true gain, points of mIoU")
    figure.legend(loc="outside right upper", fontsize=8.5, frameon=False, handletextpad=0.2)
    save_figure(figure, path)


def main(arguments: Sequence[str] | None = None) -> int:
    """Count, print the table, and fit the estimator to everything if asked to."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--fit", action="store_true", help="write the estimator that crossfade uses")
    parser.add_argument("--plot", type=Path, metavar="FILE", help="write a figure, as PNG")
    options = parser.parse_args(arguments)
    rows, seen = read(TABLE), read(REFERENCE_TABLE)
    counted, deployed, estimates = decided(rows)
    seen, seen_deployed, seen_estimates = decided(seen)
    harmful = sum(gain(row) < -CLEAR for row in rows)
    print(f"{len(rows)} adaptations to {len({row['pair'] for row in rows})} targets, {harmful} of them harmful\n")
    print("| decision | right | mean gain | worst case |\n|---|---:|---:|---:|")
    print(line("the verdict", counted, deployed))
    print(line("the same, once for each target", *of_targets(counted, deployed, estimates)))
    print(line("always the adapted model", counted, [True] * len(counted)))
    print(line("the more certain model", counted, [float(row["entropy"]) < 0 for row in counted]))
    print(line("the verdict with a third model, other adaptations", seen, seen_deployed))
    print(line("the same, once for each target", *of_targets(seen, seen_deployed, seen_estimates)))
    print(line("always the adapted model there", seen, [True] * len(seen)))
    print("\n| target, with a third model | models | Spearman's ρ |\n|---|---:|---:|")
    for target, count, correlation in orders(seen, seen_estimates):
        print(f"| {target} | {count} | {correlation:+.2f} |")
    if options.plot:
        plot(counted, estimates, options.plot)
    if options.fit:
        write_json(FILE, fit(rows, margin(counted, estimates)).model_dump())
        write_json(WITH_REFERENCE, fit(seen, margin(seen, seen_estimates)).model_dump())
        print(f"\nwrote {FILE.name} and {WITH_REFERENCE.name}")
    return int(np.mean([is_right(row, used) for row, used in zip(counted, deployed, strict=True)]) < ENOUGH)


if __name__ == "__main__":
    raise SystemExit(main())
