"""The link to a pair's runs in MLflow lists the best first, and shows no password."""

import json
import shutil

import mlflow

from crossfade.pipeline.engines.mlflow_link import link_to_runs


def test_the_link_opens_the_runs_of_the_pair_by_miou(tmp_path, monkeypatch, empty_database):
    shutil.copy(empty_database, tmp_path)
    uri = f"sqlite:///{tmp_path}/mlflow.db"
    client = mlflow.MlflowClient(uri)
    number = client.create_experiment("street")
    page = f"#/experiments/{number}/runs?viewStateShareKey=miou&workflowType=machine_learning"
    monkeypatch.setenv("MLFLOW_TRACKING_URI", uri)
    assert link_to_runs("street") == f"http://127.0.0.1:5000/{page}"
    shown = json.loads(client.get_experiment(number).tags["mlflow.sharedViewState.miou"])
    assert shown["orderByKey"] in shown["selectedColumns"]
    assert link_to_runs("other") is None
    client.delete_experiment(number)
    assert link_to_runs("street") is None
    client.restore_experiment(number)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", "http://ann:secret@server:5000/")
    monkeypatch.setattr(mlflow, "MlflowClient", lambda _: client)  # what that server would answer
    assert link_to_runs("street") == f"http://server:5000/{page}"
