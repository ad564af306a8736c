"""How the tests start, and what all share. Being here, it lets every folder import the helpers."""

import gc
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from helpers.durations import Durations
from helpers.site import built_site

from crossfade.cli.command import collect_garbage_rarely, keep_freed_memory

SHARED = pytest.StashKey[dict[str, str]]()
"""What all workers have in common: the folder of the fixture `common`."""

SCENES = {}
"""Towns that were built, see `towns_once`."""

collect_garbage_rarely()  # as every command does
keep_freed_memory()
sys.dont_write_bytecode = False  # compile the tests and the library once, not in every process
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# The expected numbers are a CPU's, also beside a GPU; `make gpu` checks that one.
os.environ |= {"CROSSFADE_DEVICE": "cpu"} if sys.platform == "darwin" else {"CUDA_VISIBLE_DEVICES": ""}
os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"  # as in an activated environment


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--store-durations", action="store_true", help="update tests/durations.json for the files run")
    parser.addoption("--with-weights", action="store_true", help="fail, not skip, without those of make weights")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Durations(config, Path(__file__).with_name("durations.json")))


def pytest_xdist_setupnodes(config: pytest.Config, specs: list) -> None:
    """Create the workers' common folder."""
    common = TemporaryDirectory()
    config.add_cleanup(common.cleanup)
    config.stash[SHARED] = {"common": common.name}


def pytest_configure_node(node) -> None:
    node.workerinput |= node.config.stash[SHARED]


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
    from crossfade.datasets.renderer import render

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
    from crossfade.training.tracking.database import create_database

    path = common / "mlflow.db"
    create_database(f"sqlite:///{path}")
    return path
