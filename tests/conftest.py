"""How the tests start, their order, and what all share. Being here, it lets every folder import the helpers."""

import gc
import os
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from helpers.site import built_site
from helpers.slow_files import slow_files

from crossfade.cli.command import collect_garbage_rarely, keep_freed_memory

SLOWEST = (
    *(
        "test_system_calls",
        "test_results_of_commands",
        "test_files",
    ),  # they fork, which takes longer the more memory a process has gathered
    "test_gain",
    "test_benchmark",
    "test_smallest",
    "test_browser",
    "test_from_weights",
    "test_export",
    "test_published_recipes",
    "test_methods",
    "test_adapt",
    "test_dry_run",
    "test_third_party_models",
    "test_street_varied",
    "test_trainer",
)
"""The files that take longest, in this order."""

SHARED = pytest.StashKey[dict[str, str]]()
"""What all workers have in common: the folder of the fixture `common`."""

SCENES = {}
"""Towns that were built, see `towns_once`."""

collect_garbage_rarely()  # as every command does
keep_freed_memory()
sys.dont_write_bytecode = False  # compile the tests and the library once, not in every process
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"  # as in an activated environment


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="leave out the files of helpers/slow_files.py")
    parser.addoption("--with-weights", action="store_true", help="fail, not skip, without those of make weights")


def pytest_configure(config: pytest.Config) -> None:
    slow = slow_files()
    if config.option.quick:  # they are not even imported
        config.option.ignore = [*(config.option.ignore or ()), *map(str, slow)]


def pytest_xdist_setupnodes(config: pytest.Config, specs: list) -> None:
    """Create the workers' common folder, and build the documentation site while they start."""
    stack = ExitStack()
    config.add_cleanup(stack.close)
    common = stack.enter_context(TemporaryDirectory())
    config.stash[SHARED] = {"common": common}
    if config.args_source is config.ArgsSource.TESTPATHS and not (config.option.keyword or config.option.quick):
        stack.enter_context(ThreadPoolExecutor()).submit(built_site, Path(common))  # `site` repeats a failure


def pytest_configure_node(node) -> None:
    node.workerinput |= node.config.stash[SHARED]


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
        patch.setattr(os, "fsync", lambda _: None)  # waits for the disk; the tests of crashes need it
        yield


@pytest.fixture(scope="module", autouse=True)
def tidy() -> Iterator[None]:
    """Free what a file has left, and leave what stays out of every later search for cyclic garbage."""
    yield
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def towns_once(request) -> Iterator[None]:
    """Build the town of a video once, which takes longer than drawing it; but anew in the tests of the renderer."""
    from crossfade.renderer import render

    make_scene = render.make_scene

    def known(*video):
        if repr(video) not in SCENES:
            SCENES[repr(video)] = make_scene(*video)
        return SCENES[repr(video)]

    with pytest.MonkeyPatch.context() as patch:
        if not request.path.stem.startswith("test_street"):
            patch.setattr(render, "make_scene", known)
        yield


@pytest.fixture
def two_threads() -> Iterator[None]:
    """Give torch two threads for one test."""
    import torch

    before = torch.get_num_threads()
    torch.set_num_threads(2)
    yield
    torch.set_num_threads(before)


@pytest.fixture(scope="session")
def common(request, tmp_path_factory) -> Path:
    """A folder that all workers of a run share."""
    return Path(getattr(request.config, "workerinput", {}).get("common") or tmp_path_factory.getbasetemp())


@pytest.fixture(scope="session")
def site(common) -> Path:
    """The folder of the documentation site."""
    return built_site(common)


@pytest.fixture(scope="session")
def report(tmp_path_factory) -> Path:
    """The folder of the report that `toy_report.make` writes without options, two levels below its results."""
    from helpers.toy_report import make

    return make(tmp_path_factory.mktemp("report"))


@pytest.fixture(scope="session")
def empty_database(common: Path) -> Path:
    """A database of MLflow without runs, which takes seconds to create; to be copied."""
    from crossfade.tracking.database import create_database

    path = common / "mlflow.db"
    create_database(f"sqlite:///{path}")
    return path
