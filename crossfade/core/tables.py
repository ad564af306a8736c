"""Write CSV files in which users' text stays text when a spreadsheet opens them."""

import csv
import io
import re
from collections.abc import Iterable

FORMULA = re.compile(r"(?!-\d+(?:\.\d+)?(?:e[-+]\d+)?\Z)(?:^|(?<=[;\t\r\n]))(?=[=+\-@\t\r])")
"""Where a spreadsheet would begin a formula; some take a semicolon for the end of a cell, whatever is quoted."""


def as_text(cell: str) -> str:
    """Put an apostrophe wherever a spreadsheet would begin a formula; a negative number stays a number."""
    return FORMULA.sub("'", cell)


def csv_table(rows: Iterable[Iterable[object]]) -> str:
    """Return the text of a CSV file; None is an empty cell."""
    text = io.StringIO()
    cells = ([as_text(cell) if isinstance(cell, str) else cell for cell in row] for row in rows)
    csv.writer(text, lineterminator="\n").writerows(cells)
    return text.getvalue()
