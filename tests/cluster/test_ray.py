"""Stages as tasks of a real Ray cluster with three nodes on this machine: `make cluster`."""

import signal

import psutil
import pytest
from helpers import local_ray
from helpers.slow_project import create, finish, flow, records, wait_for

from crossfade.pipeline.engines.server import server

pytest.importorskip("ray", reason="needs pip install 'crossfade[ray]'")
pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with local_ray.cluster(tmp_path_factory.mktemp("ray")) as started:
        yield started


@pytest.fixture(scope="module")
def variables(tmp_path_factory):
    """The environment of the flows, which share one Prefect server."""
    with server(tmp_path_factory.mktemp("prefect")) as address:
        yield {"PREFECT_API_URL": address}


def test_a_graph_runs_on_free_gpus(cluster, variables, tmp_path):
    project = create(
        tmp_path,
        """
  data: {cmd: python stage.py data 1, outs: [data], meta: {cpus: 1}}
  train:
    foreach: [a, b, c]
    do: {cmd: "python stage.py ${item} 3", deps: [data], outs: ["${item}"], meta: {gpu: 1, cpus: 1}}
""",
    )
    with flow(project, "--on", f"ray:{cluster.address}", **variables) as process:
        output = finish(process)
    assert process.returncode == 0, output
    assert {records(project, name)[0].split()[2] for name in "abc"} == {"0"}  # each node has one GPU


def test_the_loss_of_a_node_costs_nothing_but_time(cluster, variables, tmp_path):
    project = create(tmp_path, "  lost: {cmd: python stage.py lost 20, outs: [lost], meta: {gpu: 1, cpus: 2}}\n")
    with flow(project, "--on", f"ray:{cluster.address}", **variables) as process:
        wait_for(lambda: records(project, "lost"))
        (stage,) = [
            p for p in psutil.process_iter(["cmdline"]) if (p.info["cmdline"] or [])[1:3] == ["stage.py", "lost"]
        ]
        local_ray.lose(cluster, stage)
        output = finish(process)
    assert process.returncode == 0, output
    assert [line.split()[0] for line in records(project, "lost")] == ["started", "stopped", "started", "done"]


def test_interrupting_the_flow_interrupts_its_stages(cluster, variables, tmp_path):
    project = create(tmp_path, "  stopped: {cmd: python stage.py stopped 100, outs: [stopped], meta: {cpus: 1}}\n")
    with flow(project, "--on", f"ray:{cluster.address}", **variables) as process:
        wait_for(lambda: records(project, "stopped"))
        process.send_signal(signal.SIGINT)
        finish(process)
    assert process.returncode != 0
    assert [line.split()[0] for line in records(project, "stopped")] == ["started", "stopped"]
