"""Publish a flow's artifacts in Prefect's UI: the state of every stage, the results, and links to MLflow."""

import csv
import json
import os
from collections.abc import Mapping
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from prefect import get_run_logger, task
from prefect.artifacts import create_link_artifact, create_markdown_artifact, create_table_artifact
from prefect.cache_policies import NO_CACHE

from tasks.register import DEFAULT_URI
from tasks.server import without_credentials

LOCAL_UI = "http://127.0.0.1:5000"
"""The address at which `mlflow ui` serves a project that has no tracking server."""

MIOU = "metrics.`eval/miou`"
VIEW = {"orderByKey": MIOU, "orderByAsc": False, "selectedColumns": ["attributes.`Duration`", MIOU]}
"""The shared view of MLflow's experiment page, which sorts runs by mIoU; it is stored as a tag of the experiment."""


@task(cache_policy=NO_CACHE)
def publish(states: Mapping[str, str], reports: Path = Path("artifacts/reports")) -> None:
    """Publish a table of the stages, the comparison of every domain pair, and links to its runs in MLflow.

    Args:
        states: stage → name of its final Prefect state.
        reports: folder with a report for each domain pair.
    """
    rows = [{"stage": name, "state": state} for name, state in states.items()]
    create_table_artifact(key="stages", table=rows, description="How every stage of dvc.yaml ended")
    for path in sorted(reports.glob("*/comparison.csv")):
        pair = path.parent.name.replace("_", "-").lower()
        with path.open(newline="", encoding="utf-8") as file:
            create_table_artifact(key=f"comparison-{pair}", table=list(csv.DictReader(file)))
        create_markdown_artifact(key=f"report-{pair}", markdown=path.with_suffix(".md").read_text(encoding="utf-8"))
        link = _runs(path.parent.name)
        if link is not None:
            create_link_artifact(key=f"mlflow-{pair}", link=link, link_text="MLflow: runs by mIoU")
            hint = "" if str(_tracking_uri()).startswith("http") else " (type mlflow ui first)"
            get_run_logger().info("runs of %s by mIoU: %s%s", path.parent.name, link, hint)


def load_mlflow() -> None:
    """Import mlflow for `publish` ahead of time, while the last stage leaves a core idle."""
    if _tracking_uri() is not None and find_spec("mlflow"):
        import_module("mlflow")


def _tracking_uri() -> str | None:
    """Return the tracking URI, or None if the project has not recorded any run."""
    uri = os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI)
    return None if uri == DEFAULT_URI and not Path("mlflow.db").is_file() else uri


def _runs(pair: str) -> str | None:
    """Return the URL of a pair's runs in MLflow, or None if there are none or the server does not answer."""
    uri = _tracking_uri()
    if uri is None:
        return None
    from mlflow import MlflowClient

    try:
        client = MlflowClient(uri)
        experiment = client.get_experiment_by_name(pair)
        if experiment is None or experiment.lifecycle_stage == "deleted":
            return None
        client.set_experiment_tag(experiment.experiment_id, "mlflow.sharedViewState.miou", json.dumps(VIEW))
    except Exception as error:  # MLflow's errors have no common base; the results themselves are complete
        get_run_logger().warning("no link to MLflow: %s", (str(error).splitlines() or [""])[0])
        return None
    server = without_credentials(uri.rstrip("/")) if uri.startswith("http") else LOCAL_UI
    return (
        f"{server}/#/experiments/{experiment.experiment_id}/runs?viewStateShareKey=miou&workflowType=machine_learning"
    )
