"""The reference has every option and every public name, and its generated tables are current."""

import re

import pytest
from helpers.manual import PROJECT

import crossfade
from crossfade import extend
from docs import tables

FILES = tables.files()
PYTHON = re.compile(r"\bcrossfade\.\w+\.\w|\w\(\)|`(?:\w+\.)?[A-Z]\w+[`\[]|\b[A-Z]\w+(?:Config|Options)\b")
"""Module paths, calls, constants and classes, which mean nothing to a reader who writes YAML."""


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_the_tables_are_current(path):
    assert path.read_text(encoding="utf-8") == FILES[path], "run `make tables`"


def test_no_page_of_options_is_left_over():
    assert {*(tables.REFERENCE / "options").iterdir()} <= FILES.keys()


def test_every_key_has_a_meaning():
    """It belongs under `Attributes:` in the docstring of the class. A section may speak through its own table."""
    unexplained = [
        f"{table.model.__name__}.{key}"
        for table in tables.all_tables()
        for key in tables.keys(table)
        if key not in tables.meanings(table.model) and not tables.sections(table.model.model_fields[key])
    ]
    assert not unexplained


@pytest.mark.parametrize("page", tables.PAGES)
def test_options_are_explained_without_python(page):
    lines = FILES[tables.REFERENCE / f"options/{page}.md"].splitlines()
    assert not [line for line in lines if PYTHON.search(line.rstrip("|").rpartition(" | ")[2])]


def test_each_table_has_an_address_of_its_own():
    addresses = [tables.link(table, page="").partition("](")[2] for table in tables.all_tables()]
    assert len(addresses) == len(set(addresses))


def test_the_python_reference_shows_the_public_names_and_no_others():
    text = "".join(page.read_text() for page in (PROJECT / "docs").rglob("*.md"))
    public = [f"{module.__name__}.{name}" for module in (crossfade, extend) for name in module.__all__]
    assert sorted(re.findall(r"^::: (\S+)", text, flags=re.MULTILINE)) == sorted(public)
