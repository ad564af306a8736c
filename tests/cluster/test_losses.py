"""The smallest graph on every engine, while a node, Prefect's server and MLflow's are lost: `make cluster`."""

import os
import shutil
import threading
from collections import Counter
from contextlib import contextmanager, suppress

import psutil
import pytest
from helpers import local_ray, local_slurm
from helpers.local_mlflow import mlflow_server, unreliable
from helpers.slow_project import finish, flow, wait_for
from test_smallest import call, changed, clone

from crossfade.core.files import read_json, sha256

mlflow = pytest.importorskip("mlflow")
__all__ = ["clone"]  # the fixture
pytestmark = [
    pytest.mark.cluster,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(os.geteuid() != 0 or shutil.which("unshare") is None, reason="needs root and unshare"),
]
AWAY = 60.0
"""Seconds for which MLflow answers nothing."""
TRAINING = 5.0
"""Computing time after which a training is sure to be past its imports."""
RUNS = ["comparison", "longer seed-0", "pretrain tiny seed-0", "stcl seed-0"]


@contextmanager
def threads(project):
    """Without nodes, the stage itself is killed."""
    yield ["--workers", "2"], {}, psutil.Process.kill


@contextmanager
def slurm(project):
    if local_slurm.missing():
        pytest.skip(f"needs apt install {' '.join(local_slurm.missing())}")
    with local_slurm.cluster(project.with_name("slurm")) as cluster:

        def lose(stage):
            environment = stage.environ()
            name = environment["SLURM_JOB_NAME"]
            cluster.lose(environment["SLURMD_NODENAME"])
            wait_for(lambda: "PENDING" in " ".join(cluster.jobs(name)))
            cluster.hurry(name)

        yield ["--on", "slurm:partition=long,cpus-per-task=1"], cluster.environment, lose


@contextmanager
def ray(project):
    pytest.importorskip("ray", reason="needs pip install 'crossfade[ray]'")
    with local_ray.cluster(project.with_name("ray"), cpus=4, nodes=3) as cluster:
        yield ["--on", f"ray:{cluster.address}"], {}, lambda stage: local_ray.lose(cluster, stage)


@contextmanager
def clones(project):
    """Two machines that share no disk with each other or with the flow's."""
    pytest.importorskip("ray", reason="needs pip install 'crossfade[ray]'")
    call(project, "dvc", "remote", "add", "--default", "store", str(project.with_name("remote")))
    call(project, "git", "add", "-A")
    call(project, "git", "-c", "user.name=a", "-c", "user.email=a@localhost", "commit", "-qm", "a")
    machines = [project.with_name(name) for name in ("first", "second")]
    for machine in machines:
        call(project, "git", "clone", "-q", ".", str(machine))
    with local_ray.separate(project, machines, cpus=4) as address:
        kept = {"CROSSFADE_MIRROR": str(project.with_name("mirror"))}
        yield ["--on", address, "--no-shared-disk"], kept, local_ray.lose_machine


def copy(clone, folder):
    """The smallest graph in a folder of its own, which has folders for clusters beside it."""
    for name in ("slurm", "ray"):
        (folder / name).mkdir()
    graph = shutil.copytree(clone, folder / "project") / "dvc.yaml"
    graph.write_text(graph.read_text().replace("memory: 8", "memory: 1"))  # the nodes are small
    return graph.parent


def results(project):
    """The weights of every model, and the scores of those that are evaluated."""
    folder = project / "artifacts"
    models = [*folder.glob("pretrained/**/model.safetensors"), *folder.glob("models/**/model.safetensors")]
    weights = {str(path.relative_to(folder)): sha256(path) for path in models}
    return weights, {str(path.relative_to(folder)): read_json(path)["iou"] for path in folder.glob("metrics/**/*.json")}


def stages(folder):
    """The stages that run somewhere in a folder: process and command. Those that they have forked are left out."""
    found = []
    for process in psutil.process_iter():
        with suppress(psutil.Error):  # it has just ended
            words, parent = process.cmdline(), process.parent()
            forked = parent is not None and parent.cmdline() == words
            if words[1:2] == ["-m"] and words[2].startswith("stages.") and process.cwd().startswith(str(folder)):
                found += [] if forked else [(process, " ".join(words))]
    return found


def count(folder, ended, most):
    """Note how many processes worked at the same stage at once, until `ended`."""
    while not ended.wait(0.3):
        for command, number in Counter(command for _, command in stages(folder)).items():
            most[command] = max(most[command], number)


def adapting(folder):
    """The processes that have begun to train on the target."""
    with suppress(psutil.Error):
        return [
            stage
            for stage, command in stages(folder)
            if "stages.adapt" in command and sum(stage.cpu_times()[:2]) > TRAINING
        ]
    return []


@pytest.fixture(scope="module")
def expected(clone, tmp_path_factory):
    """What `dvc repro` makes on one machine."""
    project = copy(clone, tmp_path_factory.mktemp("alone"))
    call(project, "dvc", "repro")
    return results(project)


@pytest.mark.parametrize("engine", [threads, slurm, ray, clones])
def test_nothing_is_lost_with_a_node_and_two_servers(engine, clone, expected, tmp_path):
    project = copy(clone, tmp_path)
    ended, most = threading.Event(), Counter()
    with (
        mlflow_server(tmp_path, f"sqlite:///{tmp_path}/mlflow.db") as server,
        engine(project) as (options, variables, lose),
        unreliable(server, AWAY) as proxy,
    ):
        variables = variables | {"MLFLOW_TRACKING_URI": f"http://127.0.0.1:{proxy}", "CROSSFADE_TRACKING": "on"}
        variables |= {"CROSSFADE_DEVICE": "cpu", "CROSSFADE_WORKERS": "1", "OMP_NUM_THREADS": "1"}
        with flow(project, *options, **variables, PYTHONPATH=str(project)) as process:
            threading.Thread(target=count, args=(tmp_path, ended, most)).start()
            try:
                wait_for(lambda: adapting(tmp_path) or process.poll() is not None, 600)
                assert process.poll() is None, finish(process)
                lose(adapting(tmp_path)[0])
                process.server().kill()
                output = finish(process, 900)
            finally:
                ended.set()
        assert process.returncode == 0, output
        client = mlflow.MlflowClient(f"http://127.0.0.1:{server}")
        experiment = client.get_experiment_by_name("street").experiment_id
        wait_for(lambda: {run.info.status for run in client.search_runs([experiment])} == {"FINISHED"})
        assert sorted(run.info.run_name for run in client.search_runs([experiment])) == RUNS
    assert results(project) == expected
    assert changed(project) == set()
    assert set(most.values()) == {1}
