"""All files agree on the number of the release, and no stored result depends on it."""

import re
import tomllib
from pathlib import Path

import yaml
from helpers.imports import python_files

from crossfade import __version__

ROOT = Path(__file__).parents[2]


def read(name: str | Path) -> str:
    return (ROOT / name).read_text(encoding="utf-8")


def test_the_distribution_and_the_citation_have_the_number_of_the_package() -> None:
    settings = tomllib.loads(read("pyproject.toml"))
    assert "version" in settings["project"]["dynamic"]
    assert settings["tool"]["setuptools"]["dynamic"]["version"] == {"attr": "crossfade.__version__"}
    assert yaml.safe_load(read("CITATION.cff"))["version"] == __version__


def test_the_changelog_and_the_table_of_commits_list_every_release() -> None:
    rows = re.findall(r"^\| (\d+\.\d+\.\d+) \| (?:`(\w+)`)?", read("CONTRIBUTING.md"), re.MULTILINE)
    numbers, commits = map(list, zip(*rows, strict=True))
    assert numbers == sorted(set(numbers), key=lambda number: [*map(int, number.split("."))])
    assert numbers[-1] == __version__
    assert re.findall(r"^## (.*)", read("CHANGELOG.md"), re.MULTILINE) == numbers[::-1]
    assert all(commits[:-1])  # a commit cannot name itself


def test_only_the_command_line_reads_the_number() -> None:
    """In a hash or a pinned requirement, it would make every release outdate what users have stored."""
    use = re.compile(r"""(?<![\w."])(crossfade\.|cf\.)?__version__|(version|distribution)\("crossfade"\)""")
    files = python_files("crossfade", "stages", "tasks", "flows")
    readers = {file.relative_to(ROOT).as_posix() for file in files if use.search(read(file))}
    assert readers == {"crossfade/__init__.py", "crossfade/cli/main.py"}
