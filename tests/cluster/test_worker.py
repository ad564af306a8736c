"""The deployment of the flow with a real Prefect server, work pool and worker: `make cluster`."""

import re
import shutil
import subprocess
from contextlib import contextmanager

import pytest
from helpers.slow_project import BIN, ROOT, create, records, settings, wait_for

from crossfade.pipeline.engines.server import server

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]
GRAPH = """
  quick: {cmd: python stage.py quick 1, outs: [quick]}
  long: {cmd: python stage.py long 30, outs: [long]}
"""
RUN = ("deployment", "run", "benchmark/crossfade", "--param")


@pytest.fixture
def place(tmp_path, tmp_path_factory, monkeypatch):
    """The folder and the environment of a project that is deployed to a pool."""
    project = create(tmp_path, GRAPH)
    shutil.copy2(ROOT / "prefect.yaml", project)
    for folder in ("flows", "tasks"):
        shutil.copytree(ROOT / folder, project / folder)
    home = tmp_path_factory.mktemp("prefect")
    monkeypatch.setenv("PREFECT_HOME", str(home))
    with server(home) as address:
        own = {"PYTHONPATH": str(project), "PWD": str(project)}  # as shells set it
        variables = settings(PREFECT_API_URL=address, PREFECT_HOME=str(home), **own)
        call(project, variables, "work-pool", "create", "gpu", "--type", "process")
        call(project, variables, "--no-prompt", "deploy", "--all")
        yield project, variables


def call(project, variables, *arguments):
    """Run a command of Prefect; returns what it prints."""
    done = subprocess.run(
        [BIN / "prefect", *arguments], cwd=project, env=variables, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@contextmanager
def worker(project, variables):
    """A worker that is killed at the end of the `with` block."""
    command = [BIN / "prefect", "worker", "start", "--pool", "gpu"]
    with (
        (project / "worker.log").open("a") as log,
        subprocess.Popen(
            command, cwd=project, env=variables, stdout=log, stderr=log, start_new_session=True
        ) as process,
    ):
        try:
            yield
        finally:
            process.kill()


def events(project, stage):
    return [line.split()[0] for line in records(project, stage)]


def test_runs_are_taken_canceled_and_continued_after_the_loss_of_a_worker(place):
    project, variables = place
    with worker(project, variables):
        call(project, variables, *RUN, 'targets=["quick"]', "--watch")
        assert events(project, "quick") == ["started", "done"]
        assert records(project, "long") == []
        printed = call(project, variables, *RUN, "workers=1")
        wait_for(lambda: records(project, "long"))
        (run,) = set(re.findall(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", printed))
        call(project, variables, "flow-run", "cancel", run)
        wait_for(lambda: events(project, "long") == ["started", "stopped"])
        call(project, variables, *RUN, "workers=1")
        wait_for(lambda: len(events(project, "long")) == 3)
    with worker(project, variables):
        call(project, variables, *RUN, "workers=1", "--watch")
    assert events(project, "long")[-1] == "done"
    assert events(project, "long").count("done") == 1
    assert events(project, "quick") == ["started", "done"]
    assert "Data and pipelines are up to date." in subprocess.run(
        [BIN / "dvc", "repro"], cwd=project, env=variables, capture_output=True, text=True, check=True
    ).stdout  # fmt: skip
