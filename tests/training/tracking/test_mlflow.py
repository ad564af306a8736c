"""Tracking never stands in training's way; what it is given arrives."""

import json
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import psutil
import pytest

from crossfade.core.lease import this_process
from crossfade.training.tracking import mlflow as mlflow_tracker
from crossfade.training.tracking import send
from crossfade.training.tracking.base import NoTracker
from crossfade.training.tracking.mlflow import MlflowTracker, open_tracker
from crossfade.training.tracking.send import Sender
from crossfade.training.tracking.spool import Spool, spools

pytestmark = pytest.mark.slow

mlflow = pytest.importorskip("mlflow")


@pytest.fixture(autouse=True)
def uri(tmp_path, monkeypatch):
    """The address of a store that no other test uses."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(mlflow_tracker, "UPLOAD_WAIT_SECONDS", 250.0)
    return f"sqlite:///{tmp_path}/mlflow.db"


class Here:
    """Sends when the run is closed, in this process: another one takes seconds to import MLflow."""

    def __init__(self, command, env, **_):
        self.sender = Sender(env["MLFLOW_TRACKING_URI"], Spool(Path(command[3])), lambda _: True)

    away = False
    """Whether the server is away at the end of a run."""

    def communicate(self, _, timeout):
        if self.away:  # the process that recorded the run ends, and leaves its entries
            path, (machine, number, start, age) = self.sender.spool.path, self.sender.spool.path.stem.split("-")
            path.rename(path.with_name(f"{machine}-{number}-{int(start) - 1}-{age}.jsonl"))
            return "", None
        self.sender.run()
        return self.sender.spool.run or "", None


@pytest.fixture
def store(uri, empty_database, tmp_path, monkeypatch):
    """The address of a store that is there already."""
    monkeypatch.setattr(mlflow_tracker, "subprocess", SimpleNamespace(Popen=Here, PIPE=None, TimeoutExpired=None))
    shutil.copy(empty_database, tmp_path)
    return uri


def recorded_runs(uri):
    client = mlflow.MlflowClient(uri)
    return client.search_runs([experiment.experiment_id for experiment in client.search_experiments()])


def recorded(uri):
    return {run.info.run_name: run for run in recorded_runs(uri)}


def fill(tracker):
    tracker.parameters({"training": {"steps": 3}})
    tracker.tags({"pair": "street"})
    tracker.data_set("street_plain", "0" * 64, "source", "data/street_plain")
    for step in range(5):
        tracker.metrics({"loss/total": 1.0 / (step + 1)}, step)
    tracker.figure("mixed", np.zeros((8, 8, 3), np.uint8), 3)
    tracker.table("per_class", [{"class": "road", "iou": 0.5}, {"class": "car", "iou": None}])


def test_a_run_is_recorded_and_continued(store):
    first = MlflowTracker(store, "street", "stcl seed-0")
    fill(first)
    run = first.close()
    again = MlflowTracker(store, "street", "stcl seed-0", run)
    again.metrics({"eval/miou": 0.5})
    again.table("per_class", [{"class": "road", "iou": 0.75}])
    assert again.close() == run
    client = mlflow.MlflowClient(store)
    (experiment,) = [e for e in client.search_experiments() if e.name == "street"]
    (found,) = client.search_runs([experiment.experiment_id])
    assert found.info.status == "FINISHED"
    assert found.data.params["training.steps"] == "3"
    assert found.data.tags["pair"] == "street"
    assert found.data.metrics["eval/miou"] == 0.5
    assert len(client.get_metric_history(run, "loss/total")) == 5
    assert found.inputs.dataset_inputs[0].dataset.name == "street_plain"
    table = client.load_table(experiment.experiment_id, "per_class.json", [run])
    assert table.to_dict("records") == [{"class": "road", "iou": 0.75}]  # the newest one, not both


def test_a_run_lasts_as_long_as_its_training_whenever_it_is_sent(store, monkeypatch):
    now = iter([1000, 2000, 5000, 70_000, 80_000])
    monkeypatch.setattr(mlflow_tracker, "_now", lambda: next(now))
    first = MlflowTracker(store, "street", "stcl seed-0")
    first.metrics({"loss/total": 1.0})
    run = first.close()
    evaluation = MlflowTracker(store, "street", "stcl seed-0", run)
    evaluation.metrics({"eval/miou": 0.5})
    evaluation.close()
    info = recorded(store)["stcl seed-0"].info
    assert (info.start_time, info.end_time, info.status) == (1000, 5000, "FINISHED")


def test_the_sender_ends_with_a_training_that_is_killed(uri):
    """It leaves the entries to the next stage, which would otherwise send them at the same time."""
    program = f"""
import time
from pathlib import Path
from crossfade.training.tracking.mlflow import MlflowTracker
print(MlflowTracker({uri!r}, "street", "x")._sender.pid, flush=True)
time.sleep(60)
"""
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True) as training:
        sender = psutil.Process(int(training.stdout.readline()))
        assert "crossfade.training.tracking.send" in sender.cmdline()
        training.kill()
    psutil.wait_procs([sender], 20)
    assert not sender.is_running()
    assert len([*Path("artifacts/checkpoints/mlflow").rglob("*.jsonl")]) == 1


@pytest.mark.parametrize("listens", [False, True], ids=["down", "silent"])
def test_a_server_that_does_not_answer_costs_one_warning_and_no_entry(listens, monkeypatch, capfd):
    monkeypatch.setattr(mlflow_tracker, "UPLOAD_WAIT_SECONDS", 2.0)
    monkeypatch.setenv("MLFLOW_HTTP_REQUEST_TIMEOUT", "1")
    monkeypatch.setenv("MLFLOW_HTTP_REQUEST_MAX_RETRIES", "0")
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        tracker = MlflowTracker(f"http://127.0.0.1:{server.getsockname()[1]}", "street", "x")
        start = time.monotonic()
        fill(tracker)
        assert time.monotonic() - start < 0.5
        assert tracker.close() is not None  # what it will be found by
    assert capfd.readouterr().err.count("queued in artifacts/checkpoints/mlflow") == 1
    (kept,) = Path("artifacts/checkpoints/mlflow").rglob("*.jsonl")
    assert [json.loads(line)["kind"] for line in kept.open()][-3:] == ["figure", "table", "end"]


def test_a_run_is_sent_by_a_process_of_its_own(uri, empty_database, tmp_path, capfd):
    shutil.copy(empty_database, tmp_path)
    tracker = MlflowTracker(uri, "street", "x")
    fill(tracker)
    run = tracker.close()
    assert recorded(uri)["x"].info.run_id == run
    assert not [*Path("artifacts/checkpoints/mlflow").rglob("*.*")]
    assert capfd.readouterr().err == ""


def test_what_ended_processes_left_is_sent_by_a_later_one_and_their_runs_end(store):
    folder = spools(store)
    machine, number, start = this_process().split("-")
    for name in ("closed", "killed"):
        spool = Spool(folder / f"{machine}-{number}-{int(start) - 1}-{name}.jsonl")
        spool.add("run", experiment="street", name=name, id=None, memo=None)
        spool.add("metrics", values={"loss": 0.5}, step=7, time=1)
        if name == "closed":
            spool.add("end", status="FINISHED")
        else:
            spool.path.write_bytes(spool.path.read_bytes() + b'{"kind": "met')  # killed while it was written
    MlflowTracker(store, "street", "later").close()
    runs = recorded(store)
    expected = {"closed": "FINISHED", "killed": "KILLED", "later": "FINISHED"}
    assert {name: runs[name].info.status for name in expected} == expected
    assert runs["killed"].data.metrics == runs["closed"].data.metrics == {"loss": 0.5}


def test_an_entry_that_is_refused_costs_itself_alone(store, caplog, monkeypatch):
    monkeypatch.setattr(send, "PAUSE", 0.01)
    tracker = MlflowTracker(store, "street", "x")
    tracker.metrics({"a name? that no server accepts": 1.0})
    tracker.metrics({"loss": 0.5})
    tracker.close("KILLED")
    run = recorded(store)["x"]
    assert (run.info.status, run.data.metrics["loss"]) == ("KILLED", 0.5)
    assert "MLflow refuses an entry (metrics: " in caplog.text


STAGES = ("train", "evaluate", "train", "evaluate", "evaluate")


@pytest.mark.parametrize("away", [(), (0,), (0, 1), (1,), (0, 2), (0, 1, 2, 3), (3,)], ids=str)
def test_one_training_is_one_run_whatever_was_away_when(store, tmp_path, monkeypatch, away):
    """Stages are repeated, and run while the server is there or away; DVC removes the memo after each training."""
    run, memo = None, tmp_path / "checkpoints/mlflow-5eed.txt"
    for k, stage in enumerate(STAGES):
        monkeypatch.setattr(Here, "away", k in away)
        tracker = MlflowTracker(store, "street", "stcl seed-0", run if stage == "evaluate" else None, memo)
        tracker.metrics({f"{stage}/{k}": 1.0})
        run = tracker.close()
        memo.unlink(missing_ok=True)
    (found,) = recorded_runs(store)
    assert found.data.metrics.keys() == {f"{stage}/{k}" for k, stage in enumerate(STAGES)}
    assert found.info.status == "FINISHED"
    assert not [*Path("artifacts/checkpoints/mlflow").rglob("*.jsonl")]


def test_two_projects_and_two_trainings_are_several_runs(store, tmp_path, monkeypatch):
    for project, memo in (("a", "one"), ("a", "two"), ("b", "one")):
        (tmp_path / project).mkdir(exist_ok=True)
        monkeypatch.chdir(tmp_path / project)
        MlflowTracker(store, "street", "stcl seed-0", memo=Path(memo)).close()
    assert len(recorded_runs(store)) == 3


@pytest.mark.parametrize("deleted", ["experiment", "run", "run for ever"])
def test_what_was_deleted_in_mlflow_takes_no_later_record_with_it(store, deleted, caplog):
    client, runs = mlflow.MlflowClient(store), []
    for _ in range(3):  # the second one after the deletion finds the run of the first
        tracker = MlflowTracker(store, "street", "stcl seed-0", runs[0] if runs else None)
        tracker.metrics({"loss": 0.5})
        runs.append(tracker.close())
        if len(runs) == 1 and deleted == "experiment":
            client.delete_experiment(client.get_run(runs[0]).info.experiment_id)
        elif len(runs) == 1:
            client.delete_run(runs[0])
            if deleted == "run for ever":
                client._tracking_client.store._hard_delete_run(runs[0])
    (found,) = recorded_runs(store)
    assert [found.info.run_id] * 2 == runs[1:]
    assert (runs[0] == runs[1]) == (deleted == "experiment")
    assert ("the experiment street was deleted in MLflow: it is restored" in caplog.text) == (deleted == "experiment")


def test_a_run_that_is_deleted_while_it_is_recorded_begins_again_with_all_entries(store, monkeypatch):
    client, end = mlflow.MlflowClient(store), send.SEND["end"]

    def delete_first(client, spool, **entry):
        monkeypatch.setitem(send.SEND, "end", end)
        client.delete_run(spool.run)
        end(client, spool, **entry)

    monkeypatch.setitem(send.SEND, "end", delete_first)
    tracker = MlflowTracker(store, "street", "x")
    fill(tracker)
    run = client.get_run(tracker.close())
    assert run.data.params["training.steps"] == "3"
    assert len(client.get_metric_history(run.info.run_id, "loss/total")) == 5
    assert (run.info.status, run.info.lifecycle_stage) == ("FINISHED", "active")


def test_off_and_other_ranks(monkeypatch):
    monkeypatch.setenv("CROSSFADE_TRACKING", "off")
    assert isinstance(open_tracker("street", "x"), NoTracker)
    monkeypatch.delenv("CROSSFADE_TRACKING")
    monkeypatch.setenv("RANK", "1")
    assert isinstance(open_tracker("street", "x"), NoTracker)


def test_a_killed_run_is_continued_by_its_memo(store, tmp_path):
    memo = tmp_path / "checkpoints" / "mlflow-1.txt"
    first = MlflowTracker(store, "street", "stcl seed-0", memo=memo).close()
    assert MlflowTracker(store, "street", "stcl seed-0", memo=memo).close() == first
    assert MlflowTracker(store, "street", "stcl seed-0", memo=tmp_path / "other").close() != first


def test_runs_of_queued_experiments_are_kept_in_the_project(store, tmp_path, monkeypatch):
    """`dvc exp run --queue` runs stages in a copy of the project, which it deletes."""
    (tmp_path / "copy").mkdir()
    monkeypatch.chdir(tmp_path / "copy")
    monkeypatch.setenv("DVC_ROOT", str(tmp_path))
    monkeypatch.setenv("CROSSFADE_TRACKING", "on")
    monkeypatch.delenv("MLFLOW_TRACKING_URI", raising=False)
    tracker = open_tracker("street", "x")
    tracker.table("per_class", [{"class": "road", "iou": 0.5}])
    tracker.close()
    assert not any(Path().iterdir())
    assert recorded(store)["x"].info.artifact_uri.startswith(f"file://{tmp_path}/mlartifacts")
