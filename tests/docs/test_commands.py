"""Every command and every file that the documentation names exists."""

import importlib.util
import re
import shlex
from pathlib import Path

import pytest
import yaml
from helpers.manual import PAGES, PROJECT, commands

from benchmarks.speed import BENCHMARKS
from crossfade.cli.main import VERBS, verb_parser
from crossfade.core.errors import UserError

OTHER_PROGRAMS = {
    *(
        "export",
        "cd",
        ".",
        "cp",
        "pip",
        "mlflow",
        "prefect",
        "pre-commit",
        "ffmpeg",
        "ray",
        "sbatch",
        "squeue",
        "docker",
        "kubectl",
        "git",
    )
}
FOLDERS = ("crossfade/", "tests/", "examples/", "stages/", "flows/", "tasks/", "benchmarks/", "docs/")


def found(text: str) -> list[str]:
    """The commands in `sh` blocks and those in backticks that begin like one of this project's."""
    inline = re.findall(r"`((?:crossfade|make|dvc|python -m|pytest) [^`\n]+)`", text)
    return commands(text) + inline


CASES = sorted({(str(page.relative_to(PROJECT)), command) for page in PAGES for command in found(page.read_text())})


def check(command: str) -> None:
    """Raise or fail where a command cannot be run as it is written."""
    words = shlex.split(command)
    program, arguments = words[0], words[1:]
    if program == "crossfade":
        if arguments[0].isupper() or arguments == ["--help"] or any(word == "…" for word in arguments):
            return
        assert arguments[0] in VERBS
        if len(arguments) > 1 and "--help" not in arguments:  # a verb alone is a mention, not a whole command
            verb_parser(arguments[0]).parse_args(arguments[1:])
    elif program == "make":
        targets = re.findall(r"^([\w-]+):", (PROJECT / "Makefile").read_text(), flags=re.MULTILINE)
        assert arguments[0] in targets
    elif program == "python" and arguments[0] == "-m":
        module = arguments[1]
        if module == "benchmarks.speed" and not arguments[2].isupper():  # the named benchmark declares the options
            assert arguments[2] in BENCHMARKS
            module += "." + arguments[2]
        specification = importlib.util.find_spec(module)
        assert specification is not None
        if module == "benchmarks.panel":  # a package
            specification = importlib.util.find_spec(f"{module}.__main__")
        assert specification.origin is not None
        source = Path(specification.origin).read_text()
        shared = re.findall(r"^from benchmarks\.(\w+) import", source, flags=re.MULTILINE)  # which may declare options
        source += "".join((PROJECT / f"benchmarks/{name}.py").read_text() for name in shared)
        for option in (word.split("=")[0] for word in arguments[2:] if word.startswith("--")):
            name = option.removeprefix("--").replace("-", "_")  # stages declare some options by their bare names
            assert f'"{option}"' in source or f'"{name}"' in source, f"{module} has no {option}"
    elif program == "python":
        assert (PROJECT / arguments[0]).is_file()
    elif program == "pytest":
        assert all((PROJECT / word.split("::")[0]).exists() for word in arguments if "/" in word)
    elif program == "dvc":
        stages = yaml.safe_load((PROJECT / "dvc.yaml").read_text())["stages"]
        assert all(word.split("@")[0] in stages for word in arguments if "@" in word)
    else:
        assert program in OTHER_PROGRAMS, f"{program} is none of this project's commands"


@pytest.mark.parametrize(("page", "command"), CASES)
def test_a_documented_command_exists(page, command):
    check(command)


@pytest.mark.parametrize(
    "command",
    [
        "crossfade fly",
        "crossfade predict a.mp4 --wings",
        "make coffee",
        "python -m stages.fly",
        "python -m benchmarks.speed fly",
        "python -m benchmarks.speed route --wings",
        "dvc repro fly@a",
        "rm x",
    ],
)
def test_a_command_that_does_not_exist_is_found(command):
    with pytest.raises((AssertionError, UserError, ModuleNotFoundError)):
        check(command)


@pytest.mark.parametrize("page", PAGES, ids=lambda path: str(path.relative_to(PROJECT)))
def test_files_in_backticks_exist(page):
    """`crossfade/a/b.py`, and in a table also `c.py` right after it, which is beside it or in the same package."""
    named = [
        word for word in re.findall(r"`([\w./-]+)`", page.read_text()) if word.startswith(FOLDERS) and "<" not in word
    ]
    missing = [word for word in named if not (PROJECT / word).exists()]
    assert not missing


def test_experiments_of_crossfade_use_exist():
    known = {path.stem for path in (PROJECT / "crossfade/pipeline/config/experiments").glob("*.yaml")}
    used = {command.split()[2] for _, command in CASES if command.startswith("crossfade use ")}
    assert used - {"NAME"} <= known
