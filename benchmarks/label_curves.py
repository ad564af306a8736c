"""Plot each pair's score against its labeled frames, from the manual's table.

    python -m benchmarks.label_curves docs/results.md docs/images/labels.svg

A cell has a score and its gain over no labels, as in 68.2 (+1.0). The baseline's may be empty.
"""

import argparse
import math
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from benchmarks.svg import BLUE, ORANGE, check_name, dot, line, picture, save, text
from benchmarks.tables import read_columns
from crossfade.cli.command import run
from crossfade.core.errors import UserError

FRAMES = (0, 1, 4)
COLUMNS = ("pair", "score", "1 frame", "4 frames", "baseline, 4 frames")
PANEL, MARGIN, TOP, BOTTOM = 140, 36, 70, 230
"""In pixels: the width of a pair's panel, the room at its left, and the edges of the plot."""
STEP = 5
"""Between the lines of the grid. All panels have the same scale, so that their slopes can be compared."""


@dataclass(frozen=True)
class Curve:
    """A pair's scores in percent with each number of `FRAMES`, and that of the baseline with the last one."""

    title: str
    scores: Sequence[float]
    baseline: float | None

    @property
    def ends(self) -> tuple[int, int]:
        """The lines of the grid below and above all its scores."""
        every = [*self.scores, *([] if self.baseline is None else [self.baseline])]
        return STEP * math.floor(min(every) / STEP), STEP * (math.floor(max(every) / STEP) + 1)


def read_curves(page: Path) -> list[Curve]:
    """Read the first Markdown table that has the `COLUMNS`; UserError if there is none, or a cell lacks its gain."""
    curves = []
    for pair, score, *cells, baseline in read_columns(page, COLUMNS) if page.is_file() else ():
        found = [re.fullmatch(r"([\d.]+) \(([+-][\d.]+)\)", cell.replace("−", "-")) for cell in cells]
        numbers = [(float(each[1]), float(each[2])) for each in found if each]
        if len(numbers) < len(cells):
            raise UserError(f"the row {pair} lacks a score or its gain: write them as 68.2 (+1.0)")
        scores = [numbers[0][0] - numbers[0][1], *(value for value, _ in numbers)]
        curves.append(Curve(f"{pair}, {score.split()[-1]}", scores, float(baseline) if baseline else None))
    if not curves:
        raise UserError(f"{page} has no table with the columns {'; '.join(COLUMNS)}")
    return curves


def plot(curves: Sequence[Curve]) -> str:
    """Draw an SVG with a panel for each pair."""
    span, width = max(high - low for low, high in (each.ends for each in curves)), PANEL * max(3, len(curves))
    parts = [dot(MARGIN, 14, BLUE), text(MARGIN + 10, 14, "adapted and fine-tuned")]
    parts += [_baseline(MARGIN + 200, 14), text(MARGIN + 215, 14, "plain fine-tuning")]
    for k, each in enumerate(curves):
        parts += _panel(each, k * PANEL + MARGIN, span)
    parts.append(text(width / 2, BOTTOM + 36, "labeled frames", "middle"))
    return picture(width, BOTTOM + 50, "The score of each pair against its labeled frames", parts)


def _panel(curve: Curve, left: int, span: int) -> list[str]:
    low, right = curve.ends[0], left + PANEL - MARGIN - 10
    xs = [round(left + 10 + (right - left - 20) * count / FRAMES[-1], 1) for count in FRAMES]

    def y(score: float) -> float:
        return round(BOTTOM - (BOTTOM - TOP) * (score - low) / span, 1)

    parts = [text((left + right) / 2, TOP - 22, curve.title, "middle", bold=True)]
    for tick in range(low, low + span + 1, STEP):
        parts += [line(f"M{left} {y(tick)}H{right}"), text(left - 5, y(tick), str(tick), "end")]
    parts += [text(x, BOTTOM + 14, str(count), "middle") for x, count in zip(xs, FRAMES, strict=True)]
    parts += [] if curve.baseline is None else [_baseline(xs[-1], y(curve.baseline))]
    points = [*zip(xs, map(y, curve.scores), strict=True)]
    parts += [line(f"M{a} {b}L{c} {d}", BLUE, 2) for (a, b), (c, d) in pairwise(points)]
    return [*parts, *(dot(*point, BLUE) for point in points)]


def _baseline(x: float, y: float) -> str:
    return line(f"M{x - 10} {y}h20", ORANGE, 3)


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("page", type=Path, metavar="PAGE", help="a Markdown page")
    parser.add_argument("out", type=Path, metavar="SVG", help="the plot to write")
    options = parser.parse_args(words)
    check_name(options.out)
    save(options.out, plot(read_curves(options.page)))


if __name__ == "__main__":
    sys.exit(run(main, "error"))
