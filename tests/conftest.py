"""The order of the tests, and what all share. Being here, it also lets every folder import the helpers beside it."""

import gc
import os
import sys
import typing
from collections.abc import Iterator
from pathlib import Path

import pytest

from crossfade.cli.command import collect_garbage_rarely
from tasks.warm import PACKAGES, warm_python

SLOWEST = (
    *("test_system_calls", "test_files"),  # they fork, which takes longer the more memory a process has gathered
    "test_smallest",
    "test_browser",
    "test_from_weights",
    "test_benchmark",
    "test_export",
    "test_published_recipes",
    "test_methods",
    "test_train_and_adapt",
    "test_dry_run",
    "test_own_models",
    "test_street_varied",
    "test_trainer",
)
"""The files that take longest, in this order."""

collect_garbage_rarely()  # as every command does
sys.dont_write_bytecode = False  # compile the tests and the library once, not in every process


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Start the slowest files first: a process runs whole files, and the others would wait for one that starts late."""
    items.sort(key=lambda item: SLOWEST.index(item.path.stem) if item.path.stem in SLOWEST else len(SLOWEST))


def pytest_collection_finish() -> None:
    """Leave what was imported out of every search for cyclic garbage."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def quick() -> Iterator[None]:
    """Record nothing in MLflow, whose database takes seconds to create; the tests of tracking turn it on.

    DVC does not report its use either, for which each command would start another process.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CROSSFADE_TRACKING", "off")
        patch.setenv("DVC_NO_ANALYTICS", "1")
        patch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # see above
        patch.setattr(os, "fsync", lambda _: None)  # waits for the disk; the tests of crashes need it
        yield


@pytest.fixture(scope="session")
def warm(quick):
    """The `python` of the flows, with which `python -m MODULE` need not import torch; its folder is for $PATH."""
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    with warm_python(variables, (*PACKAGES, "dvc"), ("PYTEST_", "PYTHONPATH", "MLFLOW_")) as folder:
        yield folder / "python"


@pytest.fixture
def warm_path(warm, monkeypatch):
    """Let the commands of stages find that `python`."""
    monkeypatch.setenv(
        "PATH", os.pathsep.join([str(warm.parent), str(Path(sys.executable).parent), os.environ["PATH"]])
    )
    return os.environ["PATH"]


@pytest.fixture(scope="module")
def hints_once() -> Iterator[None]:
    """Read the type hints of a class once: torch does so for every node of every graph that it exports or loads."""
    read, known = typing.get_type_hints, {}

    def hints(thing, globalns=None, localns=None, include_extras=False):
        key = thing, id(globalns), id(localns), include_extras
        if key not in known:
            known[key] = read(thing, globalns, localns, include_extras), globalns, localns  # which keep their ids
        return dict(known[key][0])

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(typing, "get_type_hints", hints)
        yield


@pytest.fixture(scope="session")
def empty_database(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A database of MLflow without runs, which takes seconds to create; to be copied."""
    from crossfade.tracking.database import create_database

    path = tmp_path_factory.mktemp("database") / "mlflow.db"
    create_database(f"sqlite:///{path}")
    return path
