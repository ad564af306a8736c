"""The link to a domain pair's runs in MLflow, sorted by mIoU, which is printed beside its verdict."""

import json
import logging
from importlib.util import find_spec

from crossfade.core.environment import is_on
from crossfade.core.errors import first_line, without_credentials
from crossfade.pipeline.best import verdict_text
from crossfade.pipeline.workspace import Workspace
from crossfade.training.tracking.database import database_file, tracking_uri
from crossfade.training.tracking.send import quiet_environment

_log = logging.getLogger(__name__)

LOCAL_UI = "http://127.0.0.1:5000"
"""The address at which `mlflow ui` serves a project that has no tracking server."""

MIOU = "metrics.`mIoU`"
VIEW = {
    "orderByKey": MIOU,
    "orderByAsc": False,
    "searchFilter": "tags.stage = 'adapt'",  # a sorted table does not nest runs
    "selectedColumns": [MIOU, "metrics.`gain`", "metrics.`TC`", "attributes.`Duration`"],
    "isAccordionReordered": True,  # so that MLflow's own sections of charts follow this one
    "compareRunSections": [{"uuid": "scores", "name": "Scores", "display": True, "isReordered": False, "columns": 2}],
    "compareRunCharts": [
        {"uuid": key, "type": "BAR", "metricKey": key, "metricSectionId": "scores", "runsCountToCompare": 30}
        for key in ("mIoU", "gain")
    ],
}
"""The shared view of MLflow's experiment page with the recipes' runs by mIoU; it is a tag of the experiment."""


def print_verdict(pair: str) -> None:
    """Print the link to the runs of a pair of the present project, and then its verdict."""
    if is_on("CROSSFADE_TRACKING", default=True) and find_spec("mlflow") and (link := link_to_runs(pair)):
        print(f"runs:   {link}{'' if has_server() else '   (type mlflow ui first)'}")
    print(f"\n{verdict_text(Workspace(), pair)}", flush=True)


def has_server() -> bool:
    """Return whether runs are recorded on a server; otherwise a link opens only while `mlflow ui` is running."""
    return tracking_uri().startswith("http")


def link_to_runs(pair: str) -> str | None:
    """Return the URL of a pair's runs in MLflow, or None if there are none or the server does not answer."""
    uri = tracking_uri()
    if (database := database_file(uri)) is not None and not database.is_file():
        return None
    quiet_environment()
    from mlflow import MlflowClient

    try:
        client = MlflowClient(uri)
        experiment = client.get_experiment_by_name(pair)
        if experiment is None or experiment.lifecycle_stage == "deleted":
            return None
        client.set_experiment_tag(experiment.experiment_id, "mlflow.sharedViewState.miou", json.dumps(VIEW))
    except Exception as error:  # MLflow's errors have no common base; the results themselves are complete
        _log.warning("no link to MLflow: %s", without_credentials(first_line(error)))
        return None
    server = without_credentials(uri.rstrip("/")) if has_server() else LOCAL_UI
    return (
        f"{server}/#/experiments/{experiment.experiment_id}/runs?viewStateShareKey=miou&workflowType=machine_learning"
    )
