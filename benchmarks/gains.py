"""Plot every pair from its control to its adapted model, and print the median gain and the number of losses.

    python -m benchmarks.gains accuracy gains.svg                       # the --work of benchmarks.accuracy
    python -m benchmarks.gains docs/results.md docs/images/gains.svg    # the manual's figure

Of a work folder, only runs with the default settings count, averaged over the seeds that have both rows.
"""

import argparse
import math
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median

from benchmarks.pairs import PAIRS
from benchmarks.svg import BLUE, GRAY, ORANGE, check_name, dot, line, picture, save, text
from benchmarks.tables import read_columns
from crossfade.cli.command import run
from crossfade.core.errors import UserError
from crossfade.core.files import read_json

COLUMNS = ("pair", "tuned here", "control", "adapted")
REPEATED = {"camvid_clip"}
"""Pairs whose target is a part of another pair's, so that they are neither blind nor a result of their own."""
WIDTH, LEFT, RIGHT, TOP, ROW = 690, 170, 620, 62, 21
"""In pixels: the picture's width, the edges of the plot within it, and the height of a row."""


@dataclass(frozen=True)
class Outcome:
    """A pair's two mIoUs in percent; it is blind if it has influenced no setting."""

    pair: str
    control: float
    adapted: float
    is_blind: bool

    @property
    def gain(self) -> float:
        """The difference of the scores as tables show them, with one decimal."""
        return round(round(self.adapted, 1) - round(self.control, 1), 1)


def read_work(folder: Path) -> list[Outcome]:
    """Read the scores that `benchmarks.accuracy` has kept."""
    outcomes = []
    for name, pair in PAIRS.items():
        control, adapted = (_scores_by_seed(folder, f"{name}-{row}-") for row in ("control", "adapted"))
        if name not in REPEATED and (seeds := control.keys() & adapted.keys()):
            before, after = (mean(scores[seed] for seed in seeds) for scores in (control, adapted))
            outcomes.append(Outcome(name, before, after, not pair.tuned))
    return outcomes


def _scores_by_seed(folder: Path, prefix: str) -> dict[str, float]:
    files = {file.stem.removeprefix(prefix): file for file in folder.glob(f"{prefix}*.json")}
    return {seed: read_json(file)["miou"] for seed, file in files.items() if seed.isdecimal()}


def read_table(page: Path) -> list[Outcome]:
    """Read the first Markdown table that has the `COLUMNS`; UserError if a row lacks a score."""
    return [_outcome(*row) for row in read_columns(page, COLUMNS)]


def _outcome(pair: str, tuned: str, control: str, adapted: str) -> Outcome:
    try:
        return Outcome(pair, float(control.partition("±")[0]), float(adapted.partition("±")[0]), tuned == "nothing")
    except ValueError:
        raise UserError(f"the row {pair} lacks a score: write both as 81.8 or 81.8 ± 1.2") from None


def summary(outcomes: Sequence[Outcome]) -> str:
    """State the median gain and the number of losses."""
    gains = [each.gain for each in outcomes]
    middle = _signed(median(gains), 2).removesuffix("0")  # it can lie halfway between two gains
    return f"Median gain: {middle} mIoU. Pairs that lose: {sum(gain < 0 for gain in gains)} of {len(gains)}."


def plot(outcomes: Sequence[Outcome]) -> str:
    """Draw an SVG without a background, with a row for each pair and the largest gain first."""
    lowest = 10 * math.floor(min(90, *(min(each.control, each.adapted) for each in outcomes)) / 10)
    bottom = TOP + ROW * len(outcomes)

    def x(score: float) -> float:
        return round(LEFT + (RIGHT - LEFT) * (score - lowest) / (100 - lowest), 1)

    parts = [text(LEFT, 14, summary(outcomes), bold=True), *_legend(TOP - 18)]
    for tick in range(lowest, 101, 10):
        parts += [line(f"M{x(tick)} {TOP}V{bottom}"), text(x(tick), bottom + 12, str(tick), "middle")]
    parts.append(text((LEFT + RIGHT) / 2, bottom + 32, "mIoU on the target, %", "middle"))
    for k, each in enumerate(sorted(outcomes, key=lambda each: (-each.gain, each.pair))):
        y, color = TOP + ROW * (k + 0.5), ORANGE if each.gain < 0 else BLUE
        parts += [
            text(LEFT - 10, y, f"{each.pair} (blind)" if each.is_blind else each.pair, "end", bold=each.is_blind),
            line(f"M{LEFT} {y}H{RIGHT}"),
            line(f"M{x(each.control)} {y}H{x(each.adapted)}", color, 3),
            _control(x(each.control), y),
            dot(x(each.adapted), y, color),
            text(WIDTH - 10, y, _signed(each.gain), "end", color, each.is_blind),
        ]
    return picture(WIDTH, bottom + 46, summary(outcomes), parts)


def _legend(y: float) -> list[str]:
    return [
        _control(LEFT + 2, y) + text(LEFT + 12, y, "control (source only)"),
        dot(LEFT + 185, y, BLUE) + text(LEFT + 195, y, "adapted"),
        dot(LEFT + 290, y, ORANGE) + text(LEFT + 300, y, "adapted, and worse"),
        text(WIDTH - 10, y, "gain", "end"),
    ]


def _signed(value: float, decimals: int = 1) -> str:
    return f"{value:+z.{decimals}f}".replace("-", "−")


def _control(x: float, y: float) -> str:
    return line(f"M{x} {y - 8}v16", GRAY, 2)


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("results", type=Path, metavar="RESULTS", help="a work folder, or a Markdown page")
    parser.add_argument("out", type=Path, metavar="SVG", help="the plot to write")
    options = parser.parse_args(words)
    check_name(options.out)
    outcomes = read_table(options.results) if options.results.is_file() else read_work(options.results)
    if not outcomes:
        raise UserError(
            f"{options.results} has no pair with both scores: give the --work of `benchmarks.accuracy --rows adapted "
            f"control`, or a page whose table has the columns {', '.join(COLUMNS)}"
        )
    save(options.out, plot(outcomes))
    print(summary(outcomes))
    if blind := [each for each in outcomes if each.is_blind]:
        print(f"Blind pairs only. {summary(blind)}")


if __name__ == "__main__":
    sys.exit(run(main, "error"))
