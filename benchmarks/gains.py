"""Plot every pair from its control to its adapted model, and print the median gain and the number of losses.

    python -m benchmarks.gains accuracy gains.svg                       # the --work of benchmarks.accuracy
    python -m benchmarks.gains docs/results.md docs/images/gains.svg    # the manual's figure

Of a work folder, only runs with the default settings count, averaged over the seeds that have both rows.
"""

import argparse
import math
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from pathlib import Path
from statistics import mean, median

from benchmarks.pairs import PAIRS
from crossfade.cli.command import run
from crossfade.errors import UserError
from crossfade.io.files import atomic_path, read_json

COLUMNS = ("pair", "tuned here", "control", "adapted")
REPEATED = {"camvid_clip"}
"""Pairs whose target is a part of another pair's, so that they are neither blind nor a result of their own."""
GRAY, BLUE, ORANGE = "#747c86", "#2b7de0", "#cf5a16"
"""Colors with a contrast of 4:1 to both white and nearly black pages."""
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
    for table in re.findall(r"(?:^\|.*\n?)+", page.read_text(encoding="utf-8"), re.MULTILINE):
        header, *rows = ([cell.strip(" *") for cell in line.split("|")] for line in table.splitlines())
        if set(COLUMNS) <= set(header):
            return [_outcome(*(row[header.index(name)] for name in COLUMNS)) for row in rows[1:]]
    return []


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

    parts = [f"<title>{summary(outcomes)}</title>", _text(LEFT, 14, summary(outcomes), bold=True), *_legend(TOP - 18)]
    for tick in range(lowest, 101, 10):
        parts += [_line(f"M{x(tick)} {TOP}V{bottom}"), _text(x(tick), bottom + 12, str(tick), "middle")]
    parts.append(_text((LEFT + RIGHT) / 2, bottom + 32, "mIoU on the target, %", "middle"))
    for k, each in enumerate(sorted(outcomes, key=lambda each: (-each.gain, each.pair))):
        y, color = TOP + ROW * (k + 0.5), ORANGE if each.gain < 0 else BLUE
        parts += [
            _text(LEFT - 10, y, f"{each.pair} (blind)" if each.is_blind else each.pair, "end", bold=each.is_blind),
            _line(f"M{LEFT} {y}H{RIGHT}"),
            _line(f"M{x(each.control)} {y}H{x(each.adapted)}", color, 3),
            _control(x(each.control), y),
            _adapted(x(each.adapted), y, color),
            _text(WIDTH - 10, y, _signed(each.gain), "end", color, each.is_blind),
        ]
    size = f'width="{WIDTH}" height="{bottom + 46}" viewBox="0 0 {WIDTH} {bottom + 46}"'
    font = 'font-family="Helvetica, Arial, sans-serif" font-size="14"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size} {font}>', *parts, "</svg>\n"])


def _legend(y: float) -> list[str]:
    return [
        _control(LEFT + 2, y) + _text(LEFT + 12, y, "control (source only)"),
        _adapted(LEFT + 185, y, BLUE) + _text(LEFT + 195, y, "adapted"),
        _adapted(LEFT + 290, y, ORANGE) + _text(LEFT + 300, y, "adapted, and worse"),
        _text(WIDTH - 10, y, "gain", "end"),
    ]


def _signed(value: float, decimals: int = 1) -> str:
    return f"{value:+z.{decimals}f}".replace("-", "−")


def _control(x: float, y: float) -> str:
    return _line(f"M{x} {y - 8}v16", GRAY, 2)


def _adapted(x: float, y: float, color: str) -> str:
    return f'<circle cx="{x}" cy="{y}" r="4.5" fill="{color}"/>'


def _line(path: str, color: str = GRAY, width: float = 0.25) -> str:
    return f'<path d="{path}" stroke="{color}" stroke-width="{width}"/>'


def _text(x: float, y: float, words: str, anchor: str = "start", color: str = GRAY, bold: bool = False) -> str:
    weight = ' font-weight="bold"' if bold else ""
    return f'<text x="{x}" y="{y + 5}" text-anchor="{anchor}" fill="{color}"{weight}>{escape(words)}</text>'


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("results", type=Path, metavar="RESULTS", help="a work folder, or a Markdown page")
    parser.add_argument("out", type=Path, metavar="SVG", help="the plot to write")
    options = parser.parse_args(words)
    if options.out.suffix != ".svg":
        raise UserError(f"the plot is an SVG, which {options.out} is not: end its name with .svg")
    outcomes = read_table(options.results) if options.results.is_file() else read_work(options.results)
    if not outcomes:
        raise UserError(
            f"{options.results} has no pair with both scores: give the --work of `benchmarks.accuracy --rows adapted "
            f"control`, or a page whose table has the columns {', '.join(COLUMNS)}"
        )
    with atomic_path(options.out) as file:
        file.write_text(plot(outcomes), encoding="utf-8")
    print(summary(outcomes))
    if blind := [each for each in outcomes if each.is_blind]:
        print(f"Blind pairs only. {summary(blind)}")


if __name__ == "__main__":
    sys.exit(run(main, "error"))
