"""The rules about imports that the contracts of import-linter in pyproject.toml cannot state."""

import ast
import json
import re
from pathlib import Path

import pytest
from helpers.imports import ROOT, imports, imports_in, python_files
from helpers.manual import PAGES

import crossfade
from crossfade import extend

PUBLIC = {
    "crossfade",
    "crossfade.extend",
    *(f"{module.__name__}.{name}" for module in (crossfade, extend) for name in module.__all__),
}


def programs(path: Path) -> list[str]:
    """The Python in a module, a notebook or a page."""
    text = path.read_text()
    if path.suffix == ".ipynb":
        return ["".join(cell["source"]) for cell in json.loads(text)["cells"] if cell["cell_type"] == "code"]
    return [text] if path.suffix == ".py" else re.findall(r"```python\n(.*?)```", text, flags=re.DOTALL)


def private_names(program: str) -> set[str]:
    """What a program imports of ours, or reads from `cf`, outside of the public API."""
    used = {*imports_in(program), *(f"crossfade.{name}" for name in re.findall(r"\bcf\.(\w+)", program))}
    return {name for name in used if name.split(".")[0] in ("crossfade", "flows", "stages", "tasks")} - PUBLIC


@pytest.mark.parametrize(
    "path",
    [*python_files("examples"), *(ROOT / "examples").glob("*.ipynb"), *(page for page in PAGES if programs(page))],
    ids=lambda path: path.relative_to(ROOT).as_posix(),
)
def test_examples_and_the_manual_use_only_the_public_api(path):
    assert not {name for program in programs(path) for name in private_names(program)}


def test_a_private_name_is_found():
    program = "from crossfade.extend import Clip\nfrom crossfade.data import clip\ncf.api, cf.adapt"
    assert private_names(program) == {"crossfade.data.clip", "crossfade.api"}


def test_the_public_api_stays_small():
    assert len(crossfade.__all__) + len(extend.__all__) <= 75


def test_type_checkers_see_the_names_that_are_loaded_on_first_use():
    nodes = ast.walk(ast.parse(Path(crossfade.__file__).read_text()))
    seen = {name.asname: node.module for node in nodes if isinstance(node, ast.ImportFrom) for name in node.names}
    del seen[None]
    assert seen == {name: f"crossfade.{module}" for name, module in crossfade._MODULES.items()}


def test_neither_a_method_nor_a_component_imports_a_method():
    methods = {method.__module__ for method in extend.METHODS.values() if method.__module__.startswith("crossfade.")}
    assert {"crossfade.methods.stcl", "crossfade.methods.tps"} <= methods
    for path in python_files("crossfade/methods"):
        used = {name for module in imports(path) for name in (module, module.rpartition(".")[0])}
        assert not used & methods, path
