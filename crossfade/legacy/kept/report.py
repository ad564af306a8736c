"""The HTML report of an adaptation, and the column headings of a table, with their interfaces of release 0.1.0."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from crossfade.adaptation import page
from crossfade.adaptation.verdict import Verdict
from crossfade.report.page import PictureRow
from crossfade.report.tables import Cell, Column, Row, Table


@dataclass(frozen=True)
class Adaptation:
    """The content of the HTML page that `crossfade adapt` writes.

    Attributes:
        title: heading.
        result: which model the folder contains, in a sentence.
        verdicts: recipe → how its model compares with the source model.
        video: the mp4 of the first video before and after.
        differences: frames on which the source model and the adapted one differ most.
        colors: {class name: (r, g, b)}.
        shares: class name → its share of the first video's pixels before and after, in [0, 1].
        footage: sentences on what was read and left out.
    """

    title: str
    result: str
    verdicts: Mapping[str, Verdict]
    video: Path
    differences: Sequence[PictureRow]
    colors: Mapping[str, tuple[int, int, int]]
    shares: Mapping[str, tuple[float, float]]
    footage: Sequence[str]


def adaptation_page(adaptation: Adaptation) -> str:
    """Render the page as one self-contained HTML document."""
    a = adaptation
    shown = page.BeforeAfter(a.video, a.differences, a.shares, a.colors)
    rows = [Row([*map(Cell, (name, v.words, v.points, "; ".join(v.reasons)))]) for name, v in a.verdicts.items()]
    columns = [Column("recipe", True), Column("answer", True), Column("gain in mIoU"), Column("why", True)]
    table = Table(title="Why", caption="Each adapted model, compared with the source model", columns=columns, rows=rows)
    return page.adaptation_page(a.title, page.result_section(a.result, (), table), shown, a.footage)


def header(self: Table) -> list[str]:
    """Return the headings of the table's columns."""
    return [column.heading for column in self.columns]
