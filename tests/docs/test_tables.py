"""The tables of the manual name what exists, and leave nothing out."""

import re
import tomllib
from pathlib import Path
from statistics import median

from crossfade.datasets import DATASETS
from crossfade.methods import METHODS
from crossfade.models.pretrained import IMPORTERS
from crossfade.pipeline.config.experiments import experiment_names, experiment_text
from crossfade.pipeline.config.schema import check_params

DOCS = Path(__file__).parents[2] / "docs"


def rows(page: str, heading: str, skip: int = 2) -> list[list[str]]:
    """The cells of the first table below a heading, without its head."""
    text = f"\n{(DOCS / page).read_text()}".split(f"\n{heading}\n", 1)[1]
    lines = re.search(r"(?:^\|.*\n)+", text, flags=re.MULTILINE)[0].splitlines()[skip:]
    return [[cell.strip() for cell in line[1:-1].split("|")] for line in lines]


def names(text: str) -> list[str]:
    """What stands in backticks, outside of code blocks."""
    return re.findall(r"`([^`]+)`", re.sub(r"```.*?```", "", text, flags=re.DOTALL))


def test_every_experiment_is_listed_once():
    listed = [name for row in rows("experiments.md", "# Bundled experiments") for name in names(row[1])]
    superseded = {"street_hard", "street_stcl_parts"}  # by those on CamVid; they were released, and keep working
    assert sorted(name for name in listed if name in experiment_names()) == sorted({*experiment_names()} - superseded)


def test_published_settings_have_their_recipes_and_importers():
    above: list[str] = []
    for _, experiments, recipes, importers in rows("experiments.md", "## Published settings"):
        above = names(experiments) or above  # "as for TPS"
        for experiment in above:
            assert set(names(recipes)[:1]) <= set(check_params(experiment_text(experiment)).recipe_names)
        assert set(names(importers)) <= set(IMPORTERS)


def cells(page: str, heading: str) -> dict[str, dict[str, str]]:
    """The cells of a table, by the first cell of their row and the title of their column."""
    titles, _, *body = rows(page, heading, skip=0)
    return {row[0]: dict(zip(titles, row, strict=True)) for row in body}


def test_the_headline_sums_up_the_results():
    results = cells("results.md", "## From a labeled source").values()
    gains = [float(row["adapted"].split()[0]) - float(row["control"].split()[0]) for row in results]
    middle = f"{median(gains):.2f}".removesuffix("0")  # it can lie halfway between two gains
    said = f"median gain is {middle}, and {sum(gain < 0 for gain in gains)} of {len(gains)} pairs lose"
    assert said in (DOCS.parent / "README.md").read_text()


def test_every_method_has_a_row():
    assert {names(row[0])[0] for row in rows("methods/index.md", "# Methods")} == set(METHODS)


def test_every_kind_of_data_set_has_a_row():
    assert {names(row[0])[0] for row in rows("data-sets.md", "# Published data sets")} == set(DATASETS)


def test_environment_variables_are_read():
    code = "".join(
        path.read_text() for folder in ("crossfade", "tasks", "flows") for path in (DOCS.parent / folder).rglob("*.py")
    )
    named = {name for row in rows("reference/environment.md", "# Environment variables") for name in names(row[0])}
    ours = {name for name in named if name.startswith("CROSSFADE_")}
    assert ours == set(re.findall(r'"(CROSSFADE_[A-Z0-9_]+)"', code))


def test_the_layers_are_listed_in_their_order():
    (contract, *_) = tomllib.loads((DOCS.parent / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    layers = [name for layer in contract["layers"] for name in layer.split(" | ")]
    packages = [name for name in layers if (DOCS.parent / "crossfade" / name).is_dir()]
    listed = re.findall(r"^\| `(\w+)` \|", (DOCS.parent / "CONTRIBUTING.md").read_text(), flags=re.MULTILINE)
    assert [name for name in listed if name in packages] == packages[::-1]
