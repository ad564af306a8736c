"""A team's two weeks, with real DVC, a Prefect server and worker, and an MLflow server on this machine."""

import base64
import json
import shutil
import subprocess
import time
from contextlib import ExitStack, contextmanager
from urllib.error import URLError
from urllib.request import ProxyHandler, Request, build_opener

import cv2
import mlflow
import numpy as np
import pytest
import yaml
from cluster.test_worker import worker
from helpers.local_mlflow import mlflow_server
from helpers.quick_adaptation import pan, write_video
from helpers.slow_project import BIN, settings
from helpers.toy_lines import write_source
from helpers.warm import warm_path

import crossfade as cf
from crossfade.data.manifest import Manifest
from crossfade.pipeline.engines.server import _free_port, server

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.timeout(1800)]
NETWORK = {"kind": "deeplab", "encoder": "test_efficientnet", "pretrained": False, "channels": 8, "skip_channels": 4}
TEACHER = {"kind": "foundation", "encoder": "test_vit", "pretrained": False, "size": [48, 64], "frames": 2, "towns": 0}
GIT = ("git", "-c", "user.name=test", "-c", "user.email=test@example.invalid")


def shrink(file):
    """Leave two recipes of two steps in the params.yaml of `crossfade init`, of which one has a teacher."""
    params = yaml.safe_load(file.read_text())
    params["pairs"]["own"]["size"] = [48, 64]
    recipes = {
        "source_only": {"network": "lite0", "method": {"name": "supervised"}, "training": {"steps": 0}},
        "dinov2_stcl": {"network": "lite0", "preset": "dinov2_stcl", "training": {"steps": 2}},
    }
    teacher = TEACHER | {"head": {"source_steps": 10, "target_steps": 1, "batch": 16}}
    params |= {"networks": {"lite0": NETWORK}, "teachers": {"dinov2": teacher}, "recipes": recipes, "continued": {}}
    params["adaptation"] = {"steps": 2, "batch": 2, "crop": [48, 48]}
    params["pretraining"] = {"training": {**params["adaptation"]}}
    file.write_text(yaml.safe_dump(params, sort_keys=False))


@contextmanager
def served(model, folder, variables):
    """Yield a function that posts JSON to `mlflow models serve`."""
    port, opener = _free_port(), build_opener(ProxyHandler({}))
    command = [BIN / "mlflow", "models", "serve", "-m", model, "--env-manager", "local", "--port", str(port)]

    def post(content):
        headers = {"Content-Type": "application/json"}
        request = Request(f"http://127.0.0.1:{port}/invocations", json.dumps(content).encode(), headers)
        while True:
            try:
                with opener.open(request) as answer:
                    return json.load(answer)["predictions"]
            except URLError as error:
                if not isinstance(error.reason, ConnectionRefusedError) or process.poll() is not None:
                    raise
                time.sleep(0.5)

    with subprocess.Popen(command, cwd=folder, env=variables, start_new_session=True) as process:
        try:
            yield post
        finally:
            process.terminate()


def test_from_init_to_a_served_model(tmp_path, monkeypatch, empty_database):
    write_source(tmp_path / "sim", (72, 96), count=5)
    (tmp_path / "sim/classes.txt").write_text("background\nwire\n")
    write_video(tmp_path / "footage/week1.mp4", pan(1, 36))
    mine, clone = tmp_path / "mine", tmp_path / "clone"
    with ExitStack() as servers:
        database = f"sqlite:///{shutil.copy(empty_database, tmp_path / 'mlflow.db')}"
        uri = f"http://127.0.0.1:{servers.enter_context(mlflow_server(tmp_path, database))}"
        variables = settings(MLFLOW_TRACKING_URI=uri, CROSSFADE_TRACKING="on", PYTHONPATH="")
        cold, variables["PATH"] = variables["PATH"], servers.enter_context(warm_path(variables))
        monkeypatch.setenv("MLFLOW_TRACKING_URI", uri)
        client = mlflow.MlflowClient(uri)

        def call(folder, *command, status=0):
            own = variables | {"PWD": str(folder)}
            done = subprocess.run(command, cwd=folder, env=own, capture_output=True, text=True, check=False)
            assert done.returncode == status, done.stdout + done.stderr
            return done.stdout + done.stderr

        def runs(recipe):
            experiment = client.get_experiment_by_name("own").experiment_id
            return client.search_runs([experiment], f"tags.recipe = '{recipe}'", order_by=["start_time"])

        # The first week.
        call(tmp_path, "crossfade", "init", "mine", "--source", "sim", "--target", "footage")
        shrink(mine / "params.yaml")
        call(mine, "dvc", "remote", "add", "--default", "store", str(tmp_path / "store of DVC"))
        call(mine, "dvc", "repro")
        call(mine, "git", "add", ".")
        call(mine, *GIT, "commit", "--message", "The first week")
        call(mine, "dvc", "push")
        assert "registered" in call(mine, "crossfade", "promote", "own")
        client.set_registered_model_alias("own", "champion", "1")  # two steps of training decide nothing

        # A colleague without the data has nothing to do.
        call(tmp_path, "git", "clone", mine.as_uri(), "clone")
        (tmp_path / "elsewhere").mkdir()
        for data in ("sim", "footage"):
            shutil.move(tmp_path / data, tmp_path / "elsewhere")
        call(clone, "dvc", "pull")
        assert [*json.loads(call(clone, "dvc", "status", "--json"))] == ["versions"]  # which is always changed
        assert call(clone, "dvc", "repro").count("Running stage") == 1
        assert "WARNING" not in call(clone, "dvc", "plots", "show")
        assert "dinov2_stcl" in (clone / "dvc_plots/index.html").read_text()
        pretrain = ("python", "-m", "stages.pretrain", "--pair=own", "--network=lite0", "--seed=0")
        assert "say in paths.yaml where they are" in call(clone, *pretrain, status=2)

        # With the data at another place, only a changed teacher and what reads it run again.
        places = (f"{name}={tmp_path}/elsewhere/{data}" for name, data in (("source", "sim"), ("target", "footage")))
        call(clone, "crossfade", "use", *places)
        assert call(clone, "dvc", "repro").count("Running stage") == 1
        kept = [*clone.glob("artifacts/*/own/source_only/seed-0*/**/*.json")]
        before = [file.read_bytes() for file in kept]
        call(clone, *GIT, "commit", "--all", "--allow-empty", "--message", "Use the data")
        call(clone, "dvc", "exp", "run", "--name", "more", "--set-param", "teachers.dinov2.frames=3")
        assert [file.read_bytes() for file in kept] == before
        assert [len(runs(recipe)) for recipe in ("source_only", "dinov2_stcl")] == [1, 2]
        tags = runs("dinov2_stcl")[1].data.tags
        assert tags["mlflow.source.git.commit"] == call(clone, "git", "rev-parse", "HEAD").strip()
        assert (tags["dvc_experiment"], tags["mlflow.runName"]) == ("more", "dinov2_stcl seed-0 (more)")

        # The second week's video is trained on, by a worker.
        variables["PATH"] = cold  # its flow has a fork server of its own
        write_video(tmp_path / "elsewhere/footage/week2.mp4", pan(2, 36))
        monkeypatch.setenv("PREFECT_HOME", str(home := tmp_path / "prefect"))
        variables |= {"PREFECT_API_URL": servers.enter_context(server(home)), "PREFECT_HOME": str(home)}
        call(clone, "prefect", "work-pool", "create", "gpu", "--type", "process")
        call(clone, "prefect", "--no-prompt", "deploy", "--all")
        with worker(clone, variables | {"PWD": str(clone)}):
            call(clone, "prefect", "deployment", "run", "benchmark/crossfade", "--watch")
        trained = Manifest.load(clone / "artifacts/data/target").split("train")
        assert {clip.name[:3] for clip in trained} == {"000", "001"}
        assert "dinov2_stcl" in call(clone, "crossfade", "compare")

        # Its run leads to its model, which is promoted and served.
        first, *_, last = runs("dinov2_stcl")
        assert first.data.tags["target_sha256"] != last.data.tags["target_sha256"]
        assert first.data.tags["source_sha256"] == last.data.tags["source_sha256"]
        for run in (first, last):
            assert "overlays.png" in {each.path for each in client.list_artifacts(run.info.run_id)}
            assert client.get_run(run.info.run_id).outputs.model_outputs
        said = call(clone, "crossfade", "promote", "own", "--model", f"runs:/{last.info.run_id}/model")
        assert "as own version 2" in said
        assert client.get_model_version_by_alias("own", "candidate").run_id == last.info.run_id
        cv2.imwrite(str(photo := tmp_path / "photo.jpg"), pan(3)[0])
        with served("models:/own@candidate", tmp_path, variables) as post:
            (mask,) = post({"inputs": [base64.b64encode(photo.read_bytes()).decode()]})
    (expected,) = cf.predict(cf.load_model(clone / "artifacts/models/own/dinov2_stcl/seed-0"), photo)
    found = cv2.imdecode(np.frombuffer(base64.b64decode(mask), np.uint8), cv2.IMREAD_UNCHANGED)
    assert np.array_equal(found, expected.labels)
