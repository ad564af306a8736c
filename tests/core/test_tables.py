"""Tables keep text as text, and numbers as numbers."""

import csv

from crossfade.core.tables import csv_table


def test_no_cell_begins_a_formula():
    rows = [["=SUM(1)", "a;@b", "-1+A1", 'x,"y"'], ["-0.25", "-1e-05", -3, None]]
    assert [*csv.reader(csv_table(rows).splitlines())] == [
        ["'=SUM(1)", "a;'@b", "'-1+A1", 'x,"y"'],
        ["-0.25", "-1e-05", "-3", ""],
    ]
