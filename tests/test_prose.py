"""The words of the project: plain American English, and the vocabulary of the field."""

import re
from calendar import month_name
from functools import cache
from pathlib import Path

import pytest
from helpers.manual import PAGES

PROJECT = Path(__file__).parents[1]
FOLDERS = ("crossfade", "stages", "tasks", "flows", "benchmarks", "examples", "docs", "tests", "deploy")
KINDS = {".py", ".md", ".yaml", ".yml", ".toml", ".ipynb", ".j2", ".html"}
EXEMPT = {
    "tests/test_prose.py",
    "crossfade/legacy/renamed.py",
    "tests/legacy/test_renamed.py",
    "tests/models/test_earlier_folders.py",
}  # name old spellings

PRIVATE = (  # words for people or moods where the field has a noun of its own
    r"mishaps?|suspicions?|suspects?|rehears\w+|brought|bringing|doubt\w*|judg(?:es?|ed|ing)|gallery|nobody|somebody|told"
)
BRITISH = (
    r"\w*colour\w*|\w*neighbour\w*|\w*behaviour\w*|favour\w*|grey\w*|centre[sd]?|metres?|licence[sd]?|artefacts?|whilst|"
    r"\w*labell(?:ed|er|ers|ing)|modell(?:ed|ing|er)|cancell(?:ed|ing)|travell(?:ed|ing|er)|"
    r"\w*(?:optim|normal|initial|visual|recogn|organ|general|regular|minim|maxim|summar|special|serial|standard|discret|"
    r"synchron|stabil|emphas|penal|rasteri|vector|token|quant)(?:is(?:e|es|ed|er|ers|ing|ation|ations))|"
    r"analys(?:e|es|ed|ing)\b|catalogue[sd]?"
)
BANNED = re.compile(rf"(?<![a-z])(?:{PRIVATE}|{BRITISH})(?![a-z])", re.IGNORECASE)


def texts() -> list[Path]:
    """Every file that a person reads: code, documentation, configuration."""
    inside = [path for folder in FOLDERS for path in (PROJECT / folder).rglob("*") if path.suffix in KINDS]
    above = [path for path in PROJECT.iterdir() if path.suffix in KINDS or path.name == "Makefile"]
    hidden = {"__pycache__", "node_modules"}
    return sorted(p for p in inside + above if not hidden & set(p.parts) and str(p.relative_to(PROJECT)) not in EXEMPT)


@cache
def is_banned(word: str) -> bool:
    return BANNED.search(word) is not None


def findings(text: str) -> list[str]:
    """Each line with a banned word: its number, and the words."""
    if not any(map(is_banned, re.findall(r"\w+", text))):  # the same words come again and again
        return []
    found = ((number, BANNED.findall(line)) for number, line in enumerate(text.split("\n"), 1))
    return [f"{number}: {', '.join(words)}" for number, words in found if words]


def test_no_private_word_and_no_british_spelling():
    found = [f"{path.relative_to(PROJECT)}:{line}" for path in texts() for line in findings(path.read_text("utf-8"))]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    "line", ["a mishap", "optimiser: adamw", "sun_colour: Color", "NEIGHBOURS", "the judges said", "labelled"]
)
def test_a_banned_word_is_found(line):
    assert findings(line) == [f"1: {BANNED.search(line)[0]}"]


@pytest.mark.parametrize(
    "line", ["optimizer", "color", "neighbor", "precise", "raise", "analysis", "promise", "otherwise", "centered"]
)
def test_ordinary_words_are_allowed(line):
    assert findings(line) == []


def test_the_manual_states_the_present():
    """No dates, and nothing of what was different earlier."""
    past = re.compile(
        rf"20\d\d-\d\d|(?:{'|'.join(month_name[1:])}) \d|\b(?:now|no longer|formerly|previously|so far)\b"
    )
    assert {page.name: found for page in PAGES if (found := past.findall(page.read_text("utf-8")))} == {}


def test_lines_that_silence_a_check_give_a_reason():
    """`type: ignore` and `noqa` name the error that they silence."""
    silent = re.compile(r"#\s*(?:type:\s*ignore(?!\[)|noqa(?!:))")
    found = [
        str(path.relative_to(PROJECT))
        for path in texts()
        if path.suffix == ".py" and silent.search(path.read_text("utf-8"))
    ]
    assert [name for name in found if name != "tests/test_prose.py"] == []
