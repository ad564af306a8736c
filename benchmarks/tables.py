"""Keep results in files, and print them as Markdown tables, and read those of the manual."""

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from statistics import mean, stdev
from typing import Any

from crossfade.core.files import read_json, write_json


def kept(file: Path, measure: Callable[[], dict[str, Any]]) -> dict[str, Any]:
    if not file.is_file():
        write_json(file, measure())
    return dict(read_json(file))


def spread(values: Sequence[float]) -> str:
    """The mean, and the standard deviation if there are several values."""
    return f"{mean(values):.1f}" + (f" ± {stdev(values):.1f}" if len(values) > 1 else "")


def print_table(header: Sequence[str], rows: Sequence[Sequence[str]], names: int = 1) -> None:
    """Print a Markdown table whose first `names` columns are text."""
    rule = ["---"] * names + ["---:"] * (len(header) - names)
    print(
        "\n".join([f"| {' | '.join(header)} |", f"|{'|'.join(rule)}|", *(f"| {' | '.join(row)} |" for row in rows), ""])
    )


def print_changes(title: str, columns: Mapping[str, Mapping[str, float | None]], base: str) -> None:
    """Print the scores of the row `base`, and how the others differ; a missing one counts as 0 in the mean."""
    scores = [float(each[base] or 0) for each in columns.values()]
    lines = [[base, *(f"{value:.1f}" for value in (*scores, mean(scores)))]]
    for row in (name for name in next(iter(columns.values())) if name != base):
        values = [each[row] for each in columns.values()]
        changes = [None if value is None else value - score for value, score in zip(values, scores, strict=True)]
        cells = *changes, mean(change or 0.0 for change in changes)
        lines.append([row, *("" if change is None else f"{change:+z.1f}" for change in cells)])
    print_table([title, *columns, "mean"], lines)


def read_columns(page: Path, columns: Sequence[str]) -> list[list[str]]:
    """Read these columns from each row of the first Markdown table that has them all."""
    for table in re.findall(r"(?:^\|.*\n?)+", page.read_text(encoding="utf-8"), re.MULTILINE):
        header, *rows = ([cell.strip(" *") for cell in line.split("|")] for line in table.splitlines())
        if set(columns) <= set(header):
            return [[row[header.index(name)] for name in columns] for row in rows[1:]]
    return []
