"""`python -m flows.adapt_footage`: errors come before any work; a finished model is registered."""

import json
import re
import shutil
import sys
from pathlib import Path

import numpy as np
import pytest
import yaml

import crossfade as cf
import flows.adapt_footage
from crossfade.core.errors import UserError
from crossfade.models.shipped import shipped_models
from crossfade.pipeline.config.experiments import experiment_text
from tasks.register import register

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
mlflow = pytest.importorskip("mlflow")


@pytest.fixture
def project(tmp_path, monkeypatch):
    """A folder with one video, which is the current one."""
    monkeypatch.chdir(tmp_path)
    shutil.copy2(ROOT / "dvc.yaml", tmp_path)
    (tmp_path / "params.yaml").write_text(experiment_text("street"))
    (tmp_path / "1.mp4").write_bytes(b"one")
    return tmp_path


@pytest.fixture
def refused(project, monkeypatch, capsys):
    """Runs the command in this process, and returns what it says when it ends with status 2."""
    monkeypatch.setattr(flows.adapt_footage, "complete", None)  # would start a server

    def ended(*arguments):
        monkeypatch.setattr(sys, "argv", ["flows.adapt_footage", *arguments])
        with pytest.raises(SystemExit) as end:
            flows.adapt_footage.main()
        assert end.value.code == 2
        return capsys.readouterr().err

    return ended


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["--video", "nowhere/*.mp4"], "nowhere/*.mp4"),
        (
            ["--video", "1.mp4", "--recipe", "stlc"],
            "error: unknown recipe (--recipe) 'stlc'",
        ),
        (["--video", "1.mp4", "--seed", "7"], "error: --seed 7 is not among the seeds [0]"),
        (["--video", "1.mp4", "--workers", "-1"], "'-1' is not a whole number"),
    ],
)
def test_a_mistake_ends_in_one_sentence(project, refused, arguments, sentence):
    message = refused(*arguments)
    assert sentence in message
    assert "Traceback" not in message
    assert {path.name for path in (project / "artifacts").glob("data/[!.]*")} <= {"none"}  # the place of no source


def test_an_edited_footage_experiment_is_kept(project, refused):
    edited = experiment_text("footage").replace("seeds: [0]", "seeds: [4]")
    (project / "params.yaml").write_text(edited)
    message = refused("--video", "1.mp4")  # stops at the seed, after params.yaml was looked at
    assert "--seed 0 is not among the seeds [4]" in message
    assert (project / "params.yaml").read_text() == edited
    assert yaml.safe_load((project / "paths.yaml").read_text())["footage"]["videos"] == "1.mp4"


def test_another_edited_experiment_is_not_overwritten(project, refused):
    edited = (project / "params.yaml").read_text().replace("seeds: [0]", "seeds: [4]")
    (project / "params.yaml").write_text(edited)
    assert "params.yaml has been edited" in refused("--video", "1.mp4")
    assert (project / "params.yaml").read_text() == edited


@pytest.mark.parametrize("name", ["adapted", "dinov2_stcl"])
def test_the_default_recipe_is_found_under_the_name_that_the_project_has(project, name):
    (project / "params.yaml").write_text(
        re.sub(r"(?m)^  (adapted|dinov2_stcl):", f"  {name}:", experiment_text("footage"))
    )
    assert flows.adapt_footage.activate(["1.mp4"], None, 0) == name


@pytest.fixture
def uri(tmp_path, empty_database, monkeypatch):
    """The address of a store of its own, written out because MLflow keeps the connection to each address."""
    shutil.copy(empty_database, tmp_path)
    return f"sqlite:///{tmp_path}/mlflow.db"


def new_run(uri):
    """The id of a run."""
    client = mlflow.MlflowClient(uri)
    return client.create_run(client.create_experiment("street")).info.run_id


def test_a_registered_model_predicts_in_mlflow_and_in_crossfade(tmp_path, monkeypatch, uri):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    folder = shutil.copytree(shipped_models()["street-lite0"], tmp_path / "artifacts/models/street/stcl/seed-0")
    (folder / "run.json").write_text(json.dumps({"mlflow_run": new_run(uri)}))
    assert register.fn("street", "stcl", 0) == "street version 1"
    mlflow.MlflowClient("sqlite:///mlflow.db").set_registered_model_alias("street", "champion", "1")

    frames = np.random.default_rng(0).integers(0, 256, (2, 48, 64, 3), dtype=np.uint8)
    labels = [frame.labels for frame in cf.predict(cf.load_model("models:/street@champion"), frames)]
    mlflow.set_tracking_uri("sqlite:///mlflow.db")
    model = mlflow.pyfunc.load_model("models:/street@champion")
    assert (model.predict(frames) == np.stack(labels)).all()
    assert (model.predict(frames.tolist()) == np.stack(labels)).all()
    with pytest.raises(UserError, match=r"models:/street@adapted cannot be loaded .* models:/NAME@champion"):
        cf.load_model("models:/street@adapted")


def test_a_model_is_registered_with_its_run_and_an_alias(tmp_path, monkeypatch, uri):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", uri)
    run = new_run(uri)
    folder = tmp_path / "artifacts/models/street_footage/stcl/seed-0"
    shutil.copytree(shipped_models()["street-lite0"], folder)
    (folder / "run.json").write_text(json.dumps({"mlflow_run": run, "recipe": "stcl"}))
    assert register.fn("street_footage", "stcl", 0) == "street_footage version 1"
    assert register.fn("street_footage", "stcl", 0) == "street_footage version 2"
    client = mlflow.MlflowClient(uri)
    version = client.get_model_version_by_alias("street_footage", "candidate")
    assert (int(version.version), version.run_id, version.tags["recipe"]) == (2, run, "stcl")
    kept = mlflow.artifacts.download_artifacts(version.source, dst_path=str(tmp_path / "back"))
    assert (Path(kept) / "data/seed-0/model.safetensors").read_bytes() == (folder / "model.safetensors").read_bytes()
    client.set_tag(run, "crossfade.run", "its name while MLflow was away")
    (folder / "run.json").write_text(json.dumps({"mlflow_run": "its name while MLflow was away"}))
    assert register.fn("street_footage", "stcl", 0) == "street_footage version 3"
    sources = [client.get_model_version("street_footage", str(number)).source for number in (1, 2, 3)]
    assert sources[0] == sources[1] != sources[2]  # no training replaces the model of another
    client.delete_run(run)
    (folder / "run.json").write_text(json.dumps({"mlflow_run": run}))
    assert f"mlflow runs restore --run-id {run}" in register.fn("street_footage", "stcl", 0)
    (folder / "run.json").write_text(json.dumps({"mlflow_run": None}))
    assert register.fn("street_footage", "stcl", 0).startswith("not registered: the run was not recorded")
