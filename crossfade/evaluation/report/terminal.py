"""Print the report's main table in the terminal."""

import io

from rich import box
from rich.console import Console
from rich.markup import escape
from rich.table import Table as RichTable

from crossfade.evaluation.report.comparison import Comparison
from crossfade.evaluation.report.tables import (
    Table,
    published_sentence,
    published_table,
    results_table,
    score_notes,
    seeds_text,
)

UNLIMITED = 10_000
"""A console width at which any table fits, used to measure a table's natural width."""


def print_table(comparison: Comparison, console: Console | None = None) -> None:
    """Print the main table, with as many columns as fit, and the notes of the comparison."""
    console = console or Console()
    known = console.width
    table = results_table(comparison)
    shown = list(range(len(table.columns)))
    optional = [k for k in shown if not table.columns[k].brief]
    unlimited = console.options.update(width=UNLIMITED)
    while (width := console.measure(_render_columns(table, shown), options=unlimited).maximum) > console.width:
        if not optional:
            console.width = width  # a narrow terminal wraps lines; no number is cut off
            break
        shown.remove(optional.pop())
    console.print(comparison.title, style="bold", highlight=False, markup=False)
    console.print(_render_columns(table, shown))
    console.width = known
    for line in _footer_lines(comparison):
        console.print(line, highlight=False, markup=False)


def table_text(comparison: Comparison) -> str:
    """Return the output of `print_table` for a terminal of 80 columns without colors."""
    text = io.StringIO()
    print_table(comparison, Console(file=text, width=80, color_system=None, force_jupyter=False))
    return "".join(f"{line.rstrip()}\n" for line in text.getvalue().splitlines())


def _render_columns(table: Table, shown: list[int]) -> RichTable:
    """Render the columns with the indices in `shown` as a rich table."""
    drawn = RichTable(box=box.SIMPLE_HEAD, pad_edge=False)
    for k in shown:
        column = table.columns[k]
        drawn.add_column(escape(column.heading), justify="left" if column.words else "right", no_wrap=True)
    for row in table.rows:
        cells = [row.cells[k] for k in shown]
        texts = [f"[bold green]{escape(cell.text)}[/]" if cell.best else escape(cell.text) for cell in cells]
        drawn.add_row(*texts, style="italic" if row.bound else None)
    return drawn


def _footer_lines(comparison: Comparison) -> list[str]:
    """Return the lines that follow the table: seeds, omitted recipes, notes and the summary."""
    seeds = sorted({seed for recipe in comparison.recipes for seed in recipe.runs})
    lines = [f"every recipe was trained with {seeds_text(seeds)}"] if len(seeds) == 1 else []
    lines += [f"seeds: {seeds_text(seeds)}; ± is the standard deviation over them"] if len(seeds) > 1 else []
    lines += [note.replace("`", "") for note in score_notes(comparison)]
    if comparison.optical_flow:
        lines.append(f"TC is measured with optical flow: {comparison.optical_flow.replace('`', '')}")
    lines += [f"left out: {recipe.name}: {recipe.left_out}" for recipe in comparison.left_out]
    lines += [f"note: {note}" for note in comparison.notes]
    lines += comparison.warnings
    published = published_table(comparison)
    if published is not None:
        others = [f"{name} {miou}" for name, miou, *_ in published.texts if comparison.recipe(name) is None]
        lines += [f"published, not run here: {', '.join(others)}"] if others else []
        lines.append(published_sentence(comparison))
    return lines
