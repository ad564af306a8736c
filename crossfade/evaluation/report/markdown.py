"""Render the report as comparison.md."""

from collections.abc import Sequence

from crossfade.core.markdown import escape, sentence
from crossfade.evaluation.report.comparison import Comparison
from crossfade.evaluation.report.details import detail_tables
from crossfade.evaluation.report.tables import (
    Cell,
    Row,
    Table,
    class_table,
    published_table,
    results_table,
)


def markdown(comparison: Comparison, figures: Sequence[tuple[str, str]] = ()) -> str:
    """Render the notes, tables and figures as Markdown; `figures` are (relative path, caption) pairs."""
    out = [f"# {_escape_inline(comparison.title)}", ""]
    out += [line for each in comparison.verdict for line in (sentence(each), "")]
    for note in (*comparison.notes, *comparison.warnings):
        out += [f"> {sentence(note)}", ""]
    out += _render_table(results_table(comparison))
    out += ["", *(f"- left out: `{r.name}`: {sentence(r.left_out or '')}" for r in comparison.left_out)]
    out += [*_render_notes(results_table(comparison)), ""]
    out += _render_section(published_table(comparison))
    out += [f"![{_escape_inline(caption)}]({path})\n" for path, caption in figures]
    for table in (class_table(comparison), *detail_tables(comparison)):
        out += _render_section(table)
    return "\n".join(out).rstrip("\n") + "\n"


def _render_section(table: Table | None) -> list[str]:
    if table is None:
        return []
    return [f"## {_escape_inline(table.title)}", "", *_render_table(table), "", *_render_notes(table), ""]


def _render_table(table: Table) -> list[str]:
    header = [_escape_inline(column.heading) for column in table.columns]
    align = ["---" if column.words else "---:" for column in table.columns]
    rows = [_render_cells(row) for row in table.rows]
    return [f"| {' | '.join(line)} |" for line in (header, align, *rows)]


def _render_cells(row: Row) -> list[str]:
    name, *others = row.cells
    first = f"*{_escape_inline(name.text)}*" if row.bound else _escape_inline(name.text)
    return [first, *map(_render_cell, others)]


def _render_cell(cell: Cell) -> str:
    return f"**{_escape_inline(cell.text)}**" if cell.best else _escape_inline(cell.text)


def _escape_inline(text: str) -> str:
    """Escape text inside a line."""
    return escape(text, line_start=False)


def _render_notes(table: Table) -> list[str]:
    """Render a table's notes one per line; the two trailing spaces are a Markdown line break."""
    return [f"{sentence(note)}  " for note in table.notes]
