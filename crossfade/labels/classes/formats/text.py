"""Reads classes from a text with one class in each line: a table with a header, or names with ids or colors."""

import csv
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby, pairwise

from crossfade.core.errors import UserError
from crossfade.data.label_space import VOID
from crossfade.data.spelling import plain
from crossfade.labels.classes.formats.table import NAME_HEADERS, Entry, from_table, is_title, parse_color, whole_number
from crossfade.labels.classes.formats.typed import split_description

_TITLE = re.compile(r".*:|.*\b(classes|labels|categories)\b.*|(class|label)?[ _]?(names?|list)?", re.IGNORECASE)
_SKIPPED = re.compile(r"[\s,;|:+=\"-]*|\s*\"?(#(?![0-9a-f]{6}\b)|//|```|sep=).*", re.IGNORECASE)
_CELL = re.compile(r'\s*"([^"]*)"|([^,;:\t|]+)')
_NUMBER = r"[-+]?\d+(?:\.\d+)?(?:[eE][-+]\d+)?%?"
_FORMAT_ADVICE = "write each line as `road`, `7 road` or `road, 128, 64, 128`"


@dataclass
class _Line:
    """One parsed line of a class list that has no header.

    Attributes:
        runs: each group of neighboring numbers.
        further_names: those after the first in a line of nothing but names, such as "car, auto".
        is_enumerated: whether it begins like "1." or "1)".
    """

    number: int
    text: str
    name: str = ""
    runs: list[list[str]] = field(default_factory=list)
    ids: list[int] = field(default_factory=list)
    color: list[int] | None = None
    also: list[str] = field(default_factory=list)
    description: str | None = None
    further_names: list[str] = field(default_factory=list)
    is_enumerated: bool = False
    has_several_cells: bool = False

    def error(self, where: str, problem: str, advice: str = _FORMAT_ADVICE) -> UserError:
        return UserError(f"line {self.number} of {where}, '{self.text.strip()[:80]}', {problem}: {advice}")


def from_text(text: str, where: str) -> list[Entry]:
    """Parse a text file of classes; raises UserError if a line is not understood or is ambiguous."""
    lines = [(number, line) for number, line in enumerate(text.splitlines(), 1) if not _SKIPPED.fullmatch(line)]
    table = _parse_table([line for _, line in lines], where)
    if table is not None:
        return from_table(table, where) if table else []
    if len(lines) == 1 and "=" not in text and not split_description(lines[0][1])[1]:  # "road, sky, car"
        lines = [(lines[0][0], cell) for cell in re.split("[,;\t]", lines[0][1]) if cell.strip()]
    parsed = [_parse_line(number, line, where) for number, line in lines]
    ignoring = [
        line for line in parsed if VOID.fullmatch(plain(line.name)) and (line.ids or line.also) and not line.runs
    ]
    classes = [line for line in parsed if line not in ignoring]
    _detach_last_numbers(classes)
    classes = _drop_titles(classes, where)
    _read_numbers(classes, where)
    has_ids = any(line.ids for line in classes)
    # A word that several lines have is a category, and no synonym.
    counts = Counter(plain(name) for line in parsed for name in (line.name, *line.also, *line.further_names))
    entries = []
    for line in (line for line in parsed if line in classes or line in ignoring):
        if has_ids and not (line.ids or line.also or line in ignoring):
            raise line.error(where, "has no id, but other lines have one", "add its id, or put # in front of it")
        also = [*line.also, *(name for name in line.further_names if counts[plain(name)] == 1)]
        entry: Entry = {"name": line.name, "color": line.color, "also": also, "description": line.description}
        ids: Sequence[int | None] = line.ids if line.ids else (None,)
        entries += [entry | {"id": k} for k in ids] if has_ids or line in ignoring else [entry]
    return entries


def _parse_table(lines: Sequence[str], where: str) -> list[dict[str, str]] | None:
    """Parse the lines as a table and return its rows, or None if there is no header with a column of class names."""
    for start, header in enumerate(lines[:6]):  # a caption may stand above it
        delimiter = next((mark for mark in "\t;|, " if mark in header.strip(" ")), None)
        if delimiter is None or "=" in header:
            continue
        titles, *rows = (_cells(line, delimiter) for line in lines[start:])
        keys = [plain(title) for title in titles]
        if (
            (not rows and not all(map(is_title, titles)))
            or not {*keys} & {*NAME_HEADERS}
            or any(re.search("[0-9]", key) for key in keys)
        ):
            continue
        rows = [row for row in rows if row != titles]
        if delimiter == " " and (plain(header) in NAME_HEADERS or not all(map(is_title, titles))):
            continue
        for row in rows:
            if any(row[len(titles) :]):
                if delimiter == " " or len(row) - len(titles) >= 2:  # names with spaces, or colors without quotes
                    return None
                raise UserError(
                    f"{where} has more cells in the row '{delimiter.join(row)}' than in its header: correct it"
                )
        repeated = next((title for title in titles if title and titles.count(title) > 1), None)
        if repeated:
            raise UserError(f"{where} has two columns that are called `{repeated}`: remove one of them")
        return [{title: cell for title, cell in zip(titles, row, strict=False) if cell} for row in rows]
    return None


def _cells(line: str, delimiter: str) -> list[str]:
    row = next(csv.reader([line.strip(" ")], delimiter=delimiter, skipinitialspace=True))
    return [cell.strip().strip("'") for cell in row]


def _parse_line(number: int, text: str, where: str) -> _Line:
    """Parse a line into its class name, its numbers, a hex color, and the aliases or ids after an equals sign."""
    line = _Line(number, text)
    rest = re.sub(r"^\s*[-*•]\s+|\s+(#(?![0-9a-f]{6}\b)|//).*", "", text, flags=re.IGNORECASE).strip()
    rest, line.description = split_description(rest)
    if found := re.search(r"#[0-9a-f]{6}\b", rest, re.IGNORECASE):
        line.color, rest = parse_color(found[0]), rest.replace(found[0], ",")
    if found := re.fullmatch(r"([0-9]+)[.)](\D.*)", rest):
        line.is_enumerated, rest = True, f"{found[1]},{found[2]}"
    rest = re.sub(r"(?:rgb|id)?[(\[]\s*(?:id\W*)?([0-9][0-9,;\s]*)[)\]]", r",\1,", rest, flags=re.IGNORECASE)
    rest = re.sub(rf"\s*[-=]>\s*|\s+[-–](?=\s)|^({_NUMBER})\s*=", r"\1,", rest)
    rest, _, others = rest.partition("=")
    if (color := parse_color(others)) and len(re.findall("[0-9]+", others)) == 3:
        line.color, others = color, ""
    for other in filter(None, (cell.strip(" \t\"'") for cell in re.split("[,;]", others))):
        if (k := whole_number(other)) is None:
            line.also.append(other)
        else:
            line.ids.append(k)
    tokens: list[str] = []
    for quoted, cell in _CELL.findall(rest):
        found = re.fullmatch(rf"((?:{_NUMBER}(?:\s+|$))*)(.*?)((?:\s+{_NUMBER}){{3,}})?", (quoted or cell).strip())
        assert found is not None
        tokens += [*found[1].split(), *filter(None, [found[2].strip("\"' ")]), *(found[3] or "").split()]
    words = [token for token in tokens if not re.fullmatch(_NUMBER, token)]
    line.runs = [[*run] for is_word, run in groupby(tokens, words.__contains__) if not is_word]
    line.name, line.has_several_cells = next(iter(words), ""), len(words) > 1 or "::" in text
    line.further_names = [] if line.runs or line.color or ":" in rest else words[1:]
    if re.search("[{}]", line.name) or line.name.count("[") != line.name.count("]"):
        raise line.error(where, "is not the name of a class")
    return line


def _detach_last_numbers(lines: Sequence[_Line]) -> None:
    """Split trailing ids off names such as "road 2", unless they belong to the names, as in "lane 1", "lane 2"."""
    ends = [(line, found) for line in lines if (found := re.fullmatch(rf"(.*?)((?:\s+{_NUMBER})+)", line.name))]
    stems, numbers = ({found[k] for _, found in ends} for k in (1, 2))
    are_all = len(ends) == len(lines) and len(stems) > 1 and len(numbers) == len(ends)
    if are_all or (2 * len(ends) > len(lines) and len(stems) == len(ends) > 1):
        for line, found in ends:
            line.name = found[1]
            line.runs.append(found[2].split())


def _drop_titles(lines: list[_Line], where: str) -> list[_Line]:
    """Remove title lines above the first class; raises UserError if one could be a class, which would shift all ids."""
    first = next((k for k, line in enumerate(lines) if line.runs or line.ids or line.color), 0)
    has_ids = [line for line in lines if line.ids or any(len(run) != 3 for run in line.runs)]
    if len(has_ids) > first:
        return [line for k, line in enumerate(lines) if k >= first or line.also]
    while len(lines) > 1 and not (lines[0].runs or lines[0].color or lines[0].also or lines[0].ids):
        is_header = first > 0 and lines[0].has_several_cells and "::" not in lines[0].text
        if not is_header and not _TITLE.fullmatch(lines[0].text.strip(' \t,;"') if "::" not in lines[0].text else "-"):
            gaps = [after.number - before.number > 1 for before, after in pairwise(lines)]
            if gaps[0] and len(gaps) > 1 and not any(gaps[1:]):
                raise lines[0].error(where, "may be a title or a class", "remove it, or the empty line below it")
            break
        lines, first = lines[1:], first - 1
    return lines


def _read_numbers(lines: Sequence[_Line], where: str) -> None:
    """Interpret the numbers in each line of a class list as its id and its color, and store them in the line."""
    fours = [[float(value.rstrip("%")) for value in run] for line in lines for run in line.runs if len(run) == 4]
    rising = [len(fours) > 1 and all(a[k] < b[k] for a, b in pairwise(fours)) for k in (0, 3)]
    has_alpha = all(run[3] in (0, 1, 255) for run in fours) and not rising[1]
    for line in lines:
        ids, colors = [], [] if line.color is None else [line.color]
        for run in line.runs:
            numbers = [k for value in run if (k := whole_number(value)) is not None]
            if len(numbers) < len(run):
                raise line.error(where, "has a number that is not an id", "add a header such as `id,name,ratio`")
            if len(run) == 4 and has_alpha and (len(line.runs) > 1 or not rising[0]):
                numbers = numbers[:3]
            elif len(run) == 4 and rising[0] != rising[1]:
                ids.append(numbers.pop(0 if rising[0] else 3))
            if len(numbers) == 3:
                colors.append(numbers)
            else:
                ids += numbers
        if len(ids) > 1 or len(colors) > 1:
            raise line.error(
                where, "has several numbers that may be its id", "remove the others, or add a header such as `id,name`"
            )
        line.ids, line.color = [*ids, *line.ids], next(iter(colors), None)
    if lines and all(line.is_enumerated and line.ids == [k] for k, line in enumerate(lines, 1)):
        name = lines[0].name
        raise lines[0].error(
            where,
            "begins with a number that may be a list number or a class id",
            f"write `1 {name}` if its id is 1, or `{name}` if it is 0",
        )
