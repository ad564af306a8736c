"""A node runs a stage with the installed engines, in a project that holds none of their code."""

import pickle
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest
from helpers.slow_project import create, settings

from crossfade.pipeline.engines import ray_cluster
from crossfade.pipeline.engines.graph import read_graph

pytestmark = pytest.mark.slow

WORKER = """
import pickle, sys
from unittest.mock import Mock

sys.modules["ray"], sys.modules["torch"] = Mock(), None
function, stage, folder = pickle.load(sys.stdin.buffer)
buffer = Mock()
buffer.add.remote = lambda _, lines: print(*lines)
function(stage, folder, buffer, {}, None)
"""
"""What a worker of Ray does with a task."""


@pytest.fixture
def stage(tmp_path, monkeypatch):
    monkeypatch.chdir(create(tmp_path, "  made: {cmd: echo 1 > made, outs: [made]}\n"))
    return read_graph()[0]


def test_the_command_of_a_slurm_job_runs_its_stage(stage):
    subprocess.run(stage.job(), env=settings(), check=True, capture_output=True)
    assert stage.is_done()


def test_a_ray_worker_that_starts_in_another_folder_runs_its_stage(stage):
    task = pickle.dumps((ray_cluster._run, stage, str(Path.cwd())))
    done = subprocess.run([sys.executable, "-c", WORKER], input=task, cwd="..", env=settings(), capture_output=True)
    assert b"Running stage 'made'" in done.stdout, done.stderr
    assert stage.is_done()


def test_ray_workers_find_crossfade_where_the_flow_has(monkeypatch):
    monkeypatch.setitem(sys.modules, "ray", ray := Mock(is_initialized=lambda: False))
    monkeypatch.setenv("PYTHONPATH", "/shared/crossfade")
    ray_cluster.Ray()
    assert ray.init.call_args.kwargs["runtime_env"] == {"env_vars": {"PYTHONPATH": "/shared/crossfade"}}
