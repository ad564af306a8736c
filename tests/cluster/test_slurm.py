"""Stages as jobs of a real Slurm with three nodes: `make cluster`."""

import os
import signal
import subprocess
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from helpers import local_slurm
from helpers.slow_project import create, finish, flow, records, settings, wait_for

from crossfade.pipeline.engines import slurm as engine
from crossfade.pipeline.engines.server import server

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(bool(local_slurm.missing()), reason=f"needs apt install {' '.join(local_slurm.missing())}"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
]
SHORT = "slurm:partition=short,signal=B:USR1@40"
ORDINARY = 65534  # the number of a user without rights


@pytest.fixture(scope="module")
def slurm():
    with TemporaryDirectory(prefix="slurm-") as folder:
        Path(folder).chmod(0o755)  # for other users
        with local_slurm.cluster(Path(folder)) as cluster:
            yield cluster


@pytest.fixture(scope="module")
def variables(slurm, tmp_path_factory):
    """The environment of the flows, which share one Prefect server."""
    with server(tmp_path_factory.mktemp("prefect")) as address:
        yield {**slurm.environment, "PREFECT_API_URL": address}


def test_a_graph_runs_as_jobs_with_gpus(slurm, variables, tmp_path):
    project = create(
        tmp_path,
        """
  data: {cmd: python stage.py data 1, outs: [data]}
  train:
    foreach: [a, b, c]
    do: {cmd: "python stage.py ${item} 8", deps: [data], outs: ["${item}"], meta: {gpu: 1, cpus: 1}}
  table: {cmd: python stage.py table 1, deps: [a, b, c], outs: [table], meta: {cpus: 1, memory: 0.5, hours: 0.1}}
""",
    )
    with flow(project, "--on", "slurm:partition=long,cpus-per-task=1", **variables) as process:
        output = finish(process)
    assert process.returncode == 0, output
    starts = [records(project, name)[0].split() for name in "abc"]
    assert {node for _, node, _ in starts} == {"n1", "n2", "n3"}  # each has one GPU
    assert {gpu for _, _, gpu in starts} == {"0"}
    assert "Data and pipelines are up to date." in subprocess.run(
        ["dvc", "repro"], cwd=project, env=settings(), capture_output=True, text=True, check=True
    ).stdout  # fmt: skip


def test_a_stage_lasts_longer_than_its_time_limit(slurm, variables, tmp_path):
    meta = "meta: {cpus: 1, resumes: true}"
    project = create(tmp_path, f"  long: {{cmd: python stage.py long 45, outs: [long], {meta}}}\n")
    with flow(project, "--on", SHORT, **variables) as process:
        while process.poll() is None:
            wait_for(lambda: process.poll() is not None or "PENDING" in " ".join(slurm.jobs("long")), 200)
            slurm.hurry("long")
        output = finish(process)
    assert process.returncode == 0, output
    events = [line.split()[0] for line in records(project, "long")]
    assert events == [*["started", "stopped"] * (len(events) // 2 - 1), "started", "done"]
    assert len(events) >= 4


def test_the_loss_of_a_node_costs_nothing_but_time(slurm, variables, tmp_path):
    project = create(tmp_path, "  lost: {cmd: python stage.py lost 25, outs: [lost], meta: {cpus: 1}}\n")
    with flow(project, "--on", "slurm:partition=long", **variables) as process:
        wait_for(lambda: records(project, "lost"))
        node = records(project, "lost")[0].split()[1]
        slurm.lose(node)
        wait_for(lambda: "PENDING" in " ".join(slurm.jobs("lost")))
        slurm.hurry("lost")
        output = finish(process)
    assert process.returncode == 0, output
    (first, _, _), (second, other, _), (last, _, _) = [line.split() for line in records(project, "lost")]
    assert [first, second, last] == ["started", "started", "done"]
    assert other != node


def test_a_canceled_job_stays_canceled(slurm, variables, tmp_path):
    project = create(tmp_path, "  unloved: {cmd: python stage.py unloved 100, outs: [unloved], meta: {cpus: 1}}\n")
    with flow(project, "--on", "slurm:partition=long", **variables) as process:
        wait_for(lambda: records(project, "unloved"))
        slurm.call("scancel", "--name=unloved")
        output = finish(process)
    assert process.returncode == 1
    assert "was canceled" in output
    assert [line.split()[0] for line in records(project, "unloved")] == ["started", "stopped"]


def test_a_flow_that_was_killed_finds_its_jobs_again(slurm, variables, tmp_path):
    project = create(tmp_path, "  kept: {cmd: python stage.py kept 30, outs: [kept], meta: {cpus: 1}}\n")
    with flow(project, "--on", "slurm:partition=long", **variables) as process:
        wait_for(lambda: records(project, "kept"))
        process.kill()
    with flow(project, "--on", "slurm:partition=long", **variables) as process:
        output = finish(process)
    assert process.returncode == 0, output
    assert [line.split()[0] for line in records(project, "kept")] == ["started", "done"]


def test_interrupting_the_flow_interrupts_its_stages(slurm, variables, tmp_path):
    project = create(tmp_path, "  stopped: {cmd: python stage.py stopped 100, outs: [stopped], meta: {cpus: 1}}\n")
    with flow(project, "--on", "slurm:partition=long", **variables) as process:
        wait_for(lambda: records(project, "stopped"))
        process.send_signal(signal.SIGINT)
        finish(process)
    assert process.returncode != 0
    assert [line.split()[0] for line in records(project, "stopped")] == ["started", "stopped"]
    assert slurm.jobs("stopped") == []


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ("partition=short,time=99", "PartitionTimeLimit"),
        ("partition=long,gres=gpu:9", "configuration is not available"),
    ],
)
def test_impossible_requests_are_refused_at_once(slurm, variables, tmp_path, options, reason):
    project = create(tmp_path, "  vain: {cmd: python stage.py vain 1, outs: [vain], meta: {cpus: 1}}\n")
    with flow(project, "--on", f"slurm:{options}", **variables) as process:
        output = finish(process)
    assert process.returncode == 1
    assert "Slurm refuses vain: " in output
    assert reason in output
    assert slurm.jobs("vain") == []


def test_jobs_of_an_ordinary_user_in_a_hidden_partition_are_found(slurm, monkeypatch):
    """Root sees all jobs in any case."""
    monkeypatch.setenv("SLURM_CONF", slurm.environment["SLURM_CONF"])
    monkeypatch.chdir("/")
    monkeypatch.setattr(engine.subprocess, "run", partial(subprocess.run, user=ORDINARY, extra_groups=()))
    submit = ("sbatch", "--parsable", "--partition=hidden", "--cpus-per-task=1", "--output=/dev/null", "--job-name=far")
    number = engine._job_id(engine._call(*submit, script="#!/bin/sh\nsleep 60\n"))
    assert engine.Slurm()._find("far") == number
    slurm.call("scancel", number)


def test_a_flow_waits_for_nodes_that_are_drained(slurm, variables, tmp_path):
    project = create(tmp_path, "  late: {cmd: python stage.py late 1, outs: [late], meta: {gpu: 1, cpus: 1}}\n")
    change = ("scontrol", "update", "nodename=ALL")
    slurm.call(*change, "state=drain", "reason=maintenance")
    try:
        with flow(project, "--on", "slurm:partition=long", **variables) as process:
            wait_for(lambda: "waits for nodes that are down" in process.log.read_text())
            slurm.call(*change, "state=resume")
            output = finish(process)
    finally:
        subprocess.run([*change, "state=resume"], env={**os.environ, **slurm.environment}, check=False)
    assert process.returncode == 0, output
    assert [line.split()[0] for line in records(project, "late")] == ["started", "done"]
