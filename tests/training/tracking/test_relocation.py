"""The runs, the registered models and the queued entries of MLflow follow a project that is moved or copied."""

import hashlib
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest
from training.tracking.test_mlflow import Here

from crossfade.training.tracking import mlflow as mlflow_tracker
from crossfade.training.tracking.database import tracking_uri
from crossfade.training.tracking.mlflow import tracked_run
from crossfade.training.tracking.registry import download_model
from crossfade.training.tracking.relocation import follow_project
from crossfade.training.tracking.spool import SPOOLS, spools

pytestmark = pytest.mark.slow

mlflow = pytest.importorskip("mlflow")


@pytest.fixture(autouse=True)
def before(empty_database, tmp_path, monkeypatch):
    """A project in the current folder, whose name has to be escaped in an address."""
    folder = tmp_path / "my project_é"
    folder.mkdir()
    shutil.copy(empty_database, folder)
    monkeypatch.chdir(folder)
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    monkeypatch.setattr(mlflow_tracker, "subprocess", SimpleNamespace(Popen=Here, PIPE=None, TimeoutExpired=None))
    yield folder
    mlflow.set_tracking_uri(None)


def record(name):
    Path(f"{name}.txt").write_text(name)
    with tracked_run("own", name, True, {}, {}) as run:
        run.tracker.file(Path(f"{name}.txt"))
    return run.name


def files(folder):
    """{name of a run: its files}, all of which must lie in a folder."""
    store = mlflow.MlflowClient(f"sqlite:///{Path('mlflow.db').absolute()}")
    runs = store.search_runs([store.get_experiment_by_name("own").experiment_id])
    assert all(run.info.artifact_uri.startswith(f"{folder.as_uri()}/mlartifacts/") for run in runs)
    runs = [run for run in runs if run.info.run_name != "shared steps"]
    return {run.info.run_name: [file.path for file in store.list_artifacts(run.info.run_id)] for run in runs}


def relocate(before, monkeypatch, how=shutil.move):
    after = Path(how(before, before.with_name("after")))
    monkeypatch.chdir(after)
    if os.environ.get("MLFLOW_TRACKING_URI") == f"sqlite:///{before}/mlflow.db":  # the sender exports its address
        del os.environ["MLFLOW_TRACKING_URI"]
    return after


@pytest.mark.parametrize("how", ["moved", "copied", "copied without its files"])
def test_runs_list_their_files_from_the_new_place(before, monkeypatch, how):
    first = record("first")
    theirs = mlflow.MlflowClient(tracking_uri()).create_experiment("theirs", str(before / "mlruns/2"))
    after = relocate(before, monkeypatch, shutil.move if how == "moved" else shutil.copytree)
    if how == "copied without its files":
        shutil.rmtree("mlartifacts")
    record("second")
    assert files(after) == {"first": ["first.txt"], "second": ["second.txt"]}
    assert mlflow.MlflowClient(tracking_uri()).get_experiment(theirs).artifact_location == str(after / "mlruns/2")
    if how == "moved":
        assert not before.exists()
    else:
        assert [folder.name for folder in (before / "mlartifacts").iterdir()] == [first]
        monkeypatch.chdir(before)
        assert files(before) == {"first": ["first.txt"]}


def test_a_registered_model_is_loaded_from_the_new_place(before, monkeypatch):
    run, store = record("first"), mlflow.MlflowClient(tracking_uri())
    Path("model.json").write_text("{}")
    store.log_artifact(run, "model.json", "model/data/seed-0")
    store.create_registered_model("own")
    store.create_model_version("own", f"{store.get_run(run).info.artifact_uri}/model", run)
    relocate(before, monkeypatch)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", tracking_uri())
    assert (download_model("models:/own/1") / "model.json").read_text() == "{}"


def test_a_logged_model_follows_a_database_that_was_copied_alone(before, monkeypatch):
    run, store = record("first"), mlflow.MlflowClient(tracking_uri())
    model = store.create_logged_model(store.get_run(run).info.experiment_id, "model", run)
    Path("saved/data/seed-0").mkdir(parents=True)
    Path("saved/data/seed-0/model.json").write_text("{}")
    store.log_model_artifacts(model.model_id, "saved")
    relocate(before, monkeypatch, shutil.copytree)
    shutil.rmtree("mlartifacts")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", tracking_uri())
    assert (download_model(f"runs:/{run}/model") / "model.json").read_text() == "{}"


@pytest.mark.parametrize("is_filed_by_path", [False, True])
def test_queued_entries_are_sent_from_the_new_place(before, monkeypatch, is_filed_by_path):
    record("first")
    monkeypatch.setattr(Here, "away", True)
    record("queued")
    if is_filed_by_path:
        spools(tracking_uri()).rename(SPOOLS / hashlib.sha256(tracking_uri().encode()).hexdigest()[:12])
    monkeypatch.setattr(Here, "away", False)
    after = relocate(before, monkeypatch)
    record("later")
    assert files(after) == {name: [f"{name}.txt"] for name in ("first", "queued", "later")}


def test_a_folder_that_the_user_chose_is_kept(tmp_path):
    chosen = tmp_path / "large disk"
    (chosen / "mlartifacts").mkdir(parents=True)
    mlflow.MlflowClient(tracking_uri()).create_experiment("own", (chosen / "mlartifacts").as_uri())
    record("first")
    record("second")
    assert files(chosen) == {"first": ["first.txt"], "second": ["second.txt"]}


def test_a_database_outside_of_the_project_follows_it(before, monkeypatch, tmp_path):
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.move('mlflow.db', tmp_path)}")
    record("first")
    after = relocate(before, monkeypatch)
    record("second")
    monkeypatch.chdir(tmp_path)
    assert files(after) == {"first": ["first.txt"], "second": ["second.txt"]}


def test_a_database_that_cannot_be_changed_costs_a_warning(before, monkeypatch, caplog):
    record("first")
    relocate(before, monkeypatch)
    monkeypatch.setattr("crossfade.training.tracking.relocation.WAIT_SECONDS", 0.01)
    with closing(sqlite3.connect("mlflow.db")) as other:
        other.execute("BEGIN IMMEDIATE")
        follow_project(tracking_uri())
    assert "database is locked" in caplog.text
