"""Render the report as comparison.md."""

from collections.abc import Sequence

from crossfade.io.markdown import escape, sentence
from crossfade.report.comparison import Comparison
from crossfade.report.details import detail_tables
from crossfade.report.tables import Cell, Row, Table, class_table, published_table, result_sentence, results_table


def markdown(comparison: Comparison, figures: Sequence[tuple[str, str]] = ()) -> str:
    """Render the notes, tables and figures as Markdown; `figures` are (relative path, caption) pairs."""
    out = [f"# {_text(comparison.title)}", ""]
    result = result_sentence(comparison)
    out += [sentence(result), ""] if result else []
    for note in comparison.notes:
        out += [f"> {sentence(note)}", ""]
    out += _table(results_table(comparison))
    out += ["", *(f"- left out: `{r.name}`: {sentence(r.left_out or '')}" for r in comparison.left_out)]
    out += [*_notes(results_table(comparison)), ""]
    out += _section(published_table(comparison))
    out += [f"![{_text(caption)}]({path})\n" for path, caption in figures]
    for table in (class_table(comparison), *detail_tables(comparison)):
        out += _section(table)
    return "\n".join(out).rstrip("\n") + "\n"


def _section(table: Table | None) -> list[str]:
    if table is None:
        return []
    return [f"## {_text(table.title)}", "", *_table(table), "", *_notes(table), ""]


def _table(table: Table) -> list[str]:
    header = [_text(column.heading) for column in table.columns]
    align = ["---" if column.words else "---:" for column in table.columns]
    rows = [_cells(row) for row in table.rows]
    return [f"| {' | '.join(line)} |" for line in (header, align, *rows)]


def _cells(row: Row) -> list[str]:
    name, *others = row.cells
    first = f"*{_text(name.text)}*" if row.bound else _text(name.text)
    return [first, *map(_cell, others)]


def _cell(cell: Cell) -> str:
    return f"**{_text(cell.text)}**" if cell.best else _text(cell.text)


def _text(text: str) -> str:
    """Escape text inside a line."""
    return escape(text, line_start=False)


def _notes(table: Table) -> list[str]:
    """Render a table's notes one per line; the two trailing spaces are a Markdown line break."""
    return [f"{sentence(note)}  " for note in table.notes]
