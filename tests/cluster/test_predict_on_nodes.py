"""The flow `predict` on a real Slurm and a real Ray cluster: `make cluster`."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from helpers import local_ray, local_slurm
from helpers.slow_project import settings
from helpers.toy_memory import squares

from crossfade.cli.main import main
from crossfade.media.video.writer import VideoWriter

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.fixture
def slurm():
    if local_slurm.missing() or os.geteuid() != 0:  # a real Slurm cannot start without its daemons and root
        pytest.skip(f"needs root, and apt install {' '.join(sorted(local_slurm.PROGRAMS.values()))}")
    with TemporaryDirectory(prefix="slurm-") as folder, local_slurm.cluster(Path(folder)) as cluster:
        yield "slurm:partition=long,cpus-per-task=1,mem=2G", cluster.environment


@pytest.fixture
def ray(tmp_path_factory):
    pytest.importorskip("ray", reason="needs pip install 'crossfade[ray]'")
    with local_ray.cluster(tmp_path_factory.mktemp("ray"), cpus=4) as cluster:
        yield f"ray:{cluster.address}", {}


def written(folder):
    return {each.relative_to(folder): each.read_bytes() for each in Path(folder).rglob("*.png")}


@pytest.mark.parametrize("engine", ["slurm", "ray"])
def test_the_nodes_write_what_one_command_does_and_a_bad_video_fails_alone(engine, request, tmp_path, monkeypatch):
    on, variables = request.getfixturevalue(engine)
    monkeypatch.chdir(tmp_path)
    for seed, name in enumerate(("a", "b c")):
        with VideoWriter(Path(f"day/{name}.mp4"), 10.0) as writer:
            for frame in squares(3, seed)[0]:
                writer.add(frame)
    Path("day/bad.mp4").write_bytes(b"no video")
    words = ["day", "--model", "tiny-random", "--labels"]
    command = [sys.executable, "-m", "flows.predict", "--on", on, *words, "nodes"]
    done = subprocess.run(command, env=settings(**variables), capture_output=True, text=True, check=False)
    cause, count = done.stderr.splitlines()[-2:]
    assert (done.returncode, count) == (1, "error: 2 of 3 inputs are finished"), done.stderr
    assert "day/bad.mp4 holds no video that can be read" in cause
    assert main(["predict", *words, "here"]) == 0
    assert len(written("nodes")) == 6
    assert written("nodes") == written("here")
