"""Keep results in files, and print them as Markdown tables, and read those of the manual."""

import re
from collections.abc import Callable, Sequence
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


def read_columns(page: Path, columns: Sequence[str]) -> list[list[str]]:
    """Read these columns from each row of the first Markdown table that has them all."""
    for table in re.findall(r"(?:^\|.*\n?)+", page.read_text(encoding="utf-8"), re.MULTILINE):
        header, *rows = ([cell.strip(" *") for cell in line.split("|")] for line in table.splitlines())
        if set(columns) <= set(header):
            return [[row[header.index(name)] for name in columns] for row in rows[1:]]
    return []
