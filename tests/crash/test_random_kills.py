"""`dvc repro`, `crossfade run` and a training, killed at random until they are done: what that costs.

KILLS says how many times each command is killed at least. Every round begins with an empty project.
"""

import os
import random
import resource
import shutil
import statistics
import subprocess
import sys
import time
from itertools import pairwise

import psutil
import pytest
from helpers.share import WHOLE
from test_smallest import PARAMS, call, changed, clone, environment, kill_repro, runs, write

from crossfade.core.files import read_json, sha256
from crossfade.pipeline.config.schema import read_params
from crossfade.pipeline.prepare import prepare_pair
from crossfade.pipeline.workspace import Workspace

__all__ = ["clone"]  # the fixture

KILLS = int(os.environ.get("KILLS", "100"))
COMMANDS = {"dvc_repro": ["dvc", "repro"], "crossfade_run": [sys.executable, "-m", "flows.benchmark", "--workers", "1"]}
SECONDS = 15.0
"""Computing time after which the training is killed: what it is given on a busy machine does not matter."""
LONG = 200
"""Steps of that training."""
INCOMPLETE = {"Unable to read RWLock-file": ".dvc/tmp/rwlock", "'./dvc.lock' validation failed": "dvc.lock"}
"""What `dvc repro` says if it was killed while it wrote one of its files, and which one has to be deleted."""
OPTION, OFTEN = 'default=100,\n        help="steps between checkpoints', 4
NOTE = """

def _note(*_):
    with open("steps.txt", "a") as file:
        print(time.process_time(), file=file)


import time

from torch.optim.optimizer import register_optimizer_step_post_hook

register_optimizer_step_post_hook(_note)
"""
"""Added to the stages: writes a line for every step of a training."""

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(0),
    pytest.mark.skipif(not WHOLE, reason="takes an hour: make crash"),
]


@pytest.fixture(scope="module")
def project(clone):
    """The smallest graph, which saves every few steps and notes each of them."""
    write(clone, PARAMS | {"recipes": {"stcl": PARAMS["recipes"]["stcl"]}, "continued": {}})
    stages = clone / "crossfade/cli/stages.py"
    assert OPTION in stages.read_text("utf-8")
    stages.write_text(stages.read_text("utf-8").replace(OPTION, OPTION.replace("100", str(OFTEN))) + NOTE, "utf-8")
    return clone


def empty(project):
    """Remove every result, and what DVC and MLflow know of them."""
    for name in ("artifacts", ".dvc/cache", ".dvc/tmp", "mlartifacts"):
        shutil.rmtree(project / name, ignore_errors=True)
    for name in ("dvc.lock", "mlflow.db", "steps.txt"):
        (project / name).unlink(missing_ok=True)


def steps(project):
    """The computing time of its process at the end of each step that was trained, repeated ones too."""
    noted = project / "steps.txt"
    return [float(line) for line in noted.read_text("utf-8").splitlines()] if noted.exists() else []


def results(project):
    """The weights of all models, and a score."""
    weights = {path.parent.name: sha256(path) for path in (project / "artifacts").rglob("model.safetensors")}
    return weights, read_json(project / "artifacts/metrics/street/stcl/seed-0.json")["miou"]


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_random_kills(project, record_property, command):
    empty(project)
    start = time.monotonic()
    call(project, *command)
    whole = time.monotonic() - start
    expected, needed = results(project), len(steps(project))
    chance, kills, repeated, unreadable, rounds = random.Random(0), 0, 0, 0, 0
    while kills < KILLS:
        empty(project)
        before, status = kills, 1
        while status:
            end = time.monotonic() + chance.uniform(0, whole / 3)  # long enough for the longest stage to end sometimes
            together = chance.random() < 0.5
            status, printed = kill_repro(project, lambda end=end: time.monotonic() > end, together, command)
            assert "Traceback" not in printed
            if status > 0:
                assert "Unable to read RWLock-file" in printed
                (project / ".dvc/tmp/rwlock").unlink()
                unreadable += 1
            kills += status < 0
        assert results(project) == expected
        assert runs(project) == [("pretrain tiny seed-0", "FINISHED", False), ("stcl seed-0", "FINISHED", True)]
        assert changed(project) == set()
        again = len(steps(project)) - needed
        assert again <= OFTEN * (kills - before)
        repeated, rounds = repeated + again, rounds + 1
        print(f"{kills} kills, {rounds} graphs, {repeated} steps repeated, {unreadable} times a file of DVC incomplete")
    record_property("points", kills)
    record_property("found", f"{rounds} graphs, {repeated} steps repeated, {unreadable} times a file of DVC incomplete")


def test_a_training_that_is_killed_again_and_again(project, record_property):
    empty(project)
    write(project, PARAMS | {"pretraining": PARAMS["pretraining"] | {"training": {"steps": LONG, "batch": 2}}})
    prepare_pair(Workspace(project), read_params(project / "params.yaml"), "street")
    command = [sys.executable, "-m", "stages.pretrain", "--pair", "street", "--network", "tiny", "--seed", "0"]
    command += ["--workers", "0"]
    kills, status, before = 0, 1, resource.getrusage(resource.RUSAGE_CHILDREN)
    while status:
        with subprocess.Popen(command, cwd=project, env=environment(project)) as process:
            while process.poll() is None and sum(psutil.Process(process.pid).cpu_times()[:2]) < SECONDS:
                time.sleep(0.05)
            process.kill()
        status = process.returncode
        kills += status < 0
    after, times = resource.getrusage(resource.RUSAGE_CHILDREN), steps(project)
    spent = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    step = statistics.median(b - a for a, b in pairwise(times) if b > a)
    assert len(times) <= LONG + 100 * kills
    record_property("points", kills)
    record_property("found", f"{len(times)} steps for {LONG}, goodput {LONG * step / spent:.2f}")
