"""Build the report's tables and notes, which comparison.md, the HTML page and the terminal all render.

Notes mark `code` with backticks.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from crossfade.evaluation.metrics.base import Number, TableName
from crossfade.evaluation.metrics.numbers import NUMBERS
from crossfade.evaluation.report.comparison import MIN_GAP, ORACLE, Comparison, Recipe, Value
from crossfade.labels.matches import counted


@dataclass(frozen=True)
class Column:
    """A table column of numbers or text (`words`); narrow terminals drop the columns that are not `brief`."""

    heading: str
    words: bool = False
    brief: bool = True


@dataclass(frozen=True)
class Cell:
    """A formatted cell. `best` emphasizes it, and `shade` in [0, 1] is its color in a heat map."""

    text: str
    best: bool = False
    shade: float | None = None


@dataclass(frozen=True)
class Row:
    """A table row; `bound` marks the oracle's row, which is an upper bound and not a competitor."""

    cells: Sequence[Cell]
    bound: bool = False


@dataclass(frozen=True)
class Table:
    """A table of the report, independent of the output format.

    Attributes:
        title: heading of its section.
        caption: what its rows and columns are.
        columns: its columns; the first holds names.
        rows: its rows.
        notes: sentences on how to read it, with `code` between backticks.
        figure: file name of a figure that belongs to it, if there is one.
    """

    title: str
    caption: str
    columns: Sequence[Column]
    rows: Sequence[Row]
    notes: Sequence[str] = ()
    figure: str = ""

    @property
    def texts(self) -> list[list[str]]:
        """Return the text of all cells, row by row."""
        return [[cell.text for cell in row.cells] for row in self.rows]


def results_table(comparison: Comparison) -> Table:
    """Build the main table, with one row per recipe and one column per metric that any recipe has."""
    shown = [column for column in _results_columns(comparison) if column.known(comparison)]
    columns = [
        Column("recipe", words=True),
        *(Column(column.heading, brief=column.brief) for column in shown),
        Column("seeds", brief=False),
        Column("checkpoint", words=True, brief=False),
    ]
    rows = [
        Row(
            [
                Cell(recipe.name),
                *(column.cell(comparison, recipe) for column in shown),
                Cell(seeds_text(recipe.runs)),
                Cell(checkpoint_text(recipe)),
            ],
            bound=recipe.name == ORACLE,
        )
        for recipe in comparison.recipes
    ]
    return Table("Results", "Recipes by accuracy and temporal consistency", columns, rows, results_notes(comparison))


@dataclass(frozen=True)
class _ResultsColumn:
    """A column of the main table: the function that computes its values, and their format."""

    heading: str
    value: Callable[[Comparison, Recipe], Value]
    scale: float = 100.0
    digits: int = 1
    sign: bool = False
    spread: bool = True
    suffix: str = ""
    brief: bool = True
    ranked: Number | None = None

    def known(self, comparison: Comparison) -> bool:
        """Return whether any recipe has a value in this column."""
        return any(self.value(comparison, recipe).seeds for recipe in comparison.recipes)

    def cell(self, comparison: Comparison, recipe: Recipe) -> Cell:
        value = self.value(comparison, recipe)
        text = value.format(self.scale, self.digits, self.sign, self.spread)
        best = self.ranked is not None and recipe.name in comparison.best(self.ranked)
        return Cell(text + self.suffix if value.seeds else text, best)


def _results_columns(comparison: Comparison) -> list[_ResultsColumn]:
    """List the main table's columns; the published mIoU, the gain and the closed gap follow the mIoU."""
    tables: set[TableName] = {"results"} if comparison.scored else {"results", "results without labels"}
    columns = []
    for number in NUMBERS.values():
        if tables & set(number.tables):
            columns.append(_number_column(number))
        if number.name == "miou":
            columns += [
                _ResultsColumn("published", lambda c, r: c.published_miou(r), brief=False),
                _ResultsColumn("gain", lambda c, r: c.gain(r), sign=True),
                _ResultsColumn("gap closed", lambda c, r: c.gap_closed(r), digits=0, suffix=" %"),
            ]
    return columns


def _number_column(number: Number) -> _ResultsColumn:
    return _ResultsColumn(
        heading=number.heading(),
        value=lambda _, recipe: recipe.value(number.name),
        scale=number.scale,
        digits=number.digits,
        spread=number.unit != "frames/s",
        brief=number.brief,
        ranked=number if number.marked else None,
    )


def number_table(
    title: str, comparison: Comparison, name: TableName, notes: Sequence[str], figure: str = ""
) -> Table | None:
    """Build the table of the metrics that belong to table `name`, or return None if no recipe has any."""
    numbers = [
        number
        for number in NUMBERS.values()
        if name in number.tables and any(recipe.value(number.name).seeds for recipe in comparison.recipes)
    ]
    if not numbers:
        return None
    columns = [Column("recipe", words=True), *(Column(number.heading(with_unit=False)) for number in numbers)]
    rows = []
    for recipe in comparison.recipes:
        values = [recipe.value(number.name).format(number.scale, number.digits) for number in numbers]
        rows.append(Row([Cell(recipe.name), *map(Cell, values)], bound=recipe.name == ORACLE))
    return Table(title, f"{title.split(', %')[0]} by recipe", columns, rows, notes, figure)


def class_table(comparison: Comparison) -> Table | None:
    """Build the table of IoU by class and recipe, with published values where known; None without labels."""
    if not comparison.scored:
        return None
    shown: dict[str, dict[str, Value]] = {}
    for recipe in comparison.recipes:
        shown[recipe.name] = {name: recipe.iou(name) for name in comparison.classes}
        if published := comparison.published_iou(recipe):
            shown[f"{recipe.name}, published"] = published
    rows = []
    for name in comparison.classes:
        values = [column.get(name, Value.of([])) for column in shown.values()]
        cells = [Cell(value.format(100), shade=value.mean if value.seeds else None) for value in values]
        rows.append(Row([Cell(name), *cells]))
    columns = [Column("class", words=True), *map(Column, shown)]
    return Table("IoU by class, %", "IoU of each class by recipe", columns, rows)


def published_table(comparison: Comparison) -> Table | None:
    """Build the table of published and measured mIoU, or return None if nothing is published for the pair."""
    if comparison.published is None:
        return None
    rows = []
    for name, result in comparison.published.results.items():
        recipe = comparison.recipe(name)
        miou = Value.of([]) if recipe is None else recipe.miou
        difference = Value.of([miou.mean - result.miou / 100 if miou.seeds else None])
        texts = [name, f"{result.miou:g}", miou.format(100), difference.format(100, sign=True), result.note]
        rows.append(Row([Cell(text) for text in texts]))
    columns = [
        Column("method", words=True),
        Column("published mIoU %"),
        Column("measured mIoU %"),
        Column("measured - published"),
        Column("note", words=True),
    ]
    caption = "Published mIoU beside the mIoU measured here"
    return Table("Published and measured", caption, columns, rows, [published_sentence(comparison)])


def seeds_text(seeds: Iterable[int]) -> str:
    """Format seeds as "0, 1, 2", or a single one as "seed 0" so that it is not mistaken for a count."""
    text = ", ".join(map(str, sorted(seeds)))
    return text if "," in text else f"seed {text}"


def checkpoint_text(recipe: Recipe) -> str:
    """Name the evaluated checkpoint and the rule by which it was selected."""
    checkpoint = recipe.first["checkpoint"]
    which, rule = str(checkpoint.get("which", "")), str(checkpoint.get("rule", ""))
    return f"{which} ({rule})" if rule and rule != which else which


def score_notes(comparison: Comparison) -> list[str]:
    """Say what the mIoU rests on, and over which control each gain is taken; the list is empty without labels."""
    if not comparison.scored:
        return []
    notes, recipes, controls = [], comparison.recipes, comparison.used_controls
    if frames := recipes[0].first.get("frames"):
        absent = [name for name in comparison.classes if not any(recipe.iou(name).seeds for recipe in recipes)]
        lacking = f", and leaves out what their labels lack: {', '.join(absent)}" if absent else ""
        notes.append(f"The mIoU is that of {counted(frames, 'labeled frame')}{lacking}.")
    others = [r for r in recipes if r.name not in comparison.baselines and r not in controls]
    alone = [r.name for r in others if not comparison.control(r)]
    above = [
        f"`{base.name}` for {', '.join(r.name for r in recipes if comparison.control(r) is base)}" for base in controls
    ]
    if controls:
        named = "; ".join(above) if len(controls) > 1 else f"`{controls[0].name}`"
        notes.append(f"Gain: mIoU points above the control of the same network and seed: {named}.")
    if alone:
        notes.append(f"No gain without a `control` of the same network: {', '.join(alone)}.")
    return notes


def results_notes(comparison: Comparison) -> list[str]:
    """Return the notes that explain the main table's columns."""
    if not comparison.recipes:
        return []
    several = max(len(recipe.runs) for recipe in comparison.recipes) > 1
    notes = [
        "± is the sample standard deviation over seeds. Bold marks the best value and those whose ± overlaps its own."
        if several
        else "With one seed, differences of a few points may be chance; add seeds to measure the spread. Bold marks "
        "the best value."
    ]
    if not comparison.scored:
        notes.append(
            "Without labels nothing here measures how accurate a model is. Entropy: how uncertain the predictions are, "
            "from 0 (certain) to 100. Density: soft neighborhood density of the predictions; higher means tighter "
            "clusters. Watch the videos before choosing a model."
        )
    else:
        notes += [*score_notes(comparison), "Pixels: pixel accuracy."]
    if comparison.published:
        notes.append("Published: the mIoU stated by a paper or its code. All other numbers are measured here.")
    if comparison.recipe(ORACLE):
        notes.append(f"`{ORACLE}` is trained on the target's labels: an upper bound of its network, not a competitor.")
        notes += [
            f"`{ORACLE}` is not at least {MIN_GAP * 100:g} mIoU point above `{base.name}` in every seed, so the "
            "share of that gap that a recipe closes is not shown."
            for base in comparison.used_controls
            if comparison.scored and comparison.oracle(base) and not comparison.has_gap_above(base)
        ]
    if comparison.optical_flow:
        notes.append(
            "TC, temporal consistency: mIoU between each prediction and the previous one warped onto it by optical "
            f"flow ({comparison.optical_flow}), without occluded pixels. A constant prediction scores 100, so read it "
            "beside the mIoU."
        )
    notes.append(
        "Live fps: frames per second on a live video, one at a time, with decoding and optical flow included. Network "
        f"fps: the network alone, with the optical flow given. Measured in turn on {comparison.devices}."
        if comparison.devices
        else "`crossfade compare --speed` adds the speeds, measured in turn on one device."
    )
    return notes


def published_sentence(comparison: Comparison) -> str:
    """Return a sentence that cites the published numbers and says how their checkpoints were selected."""
    if comparison.published is None:
        return ""
    published = comparison.published
    return (
        f"Published: {published.source}. Their checkpoint: {published.rule}. Measured: this comparison, with the "
        "checkpoint that the table of results names. – means not run here."
    )
