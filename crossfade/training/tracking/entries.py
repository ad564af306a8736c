"""Translate the queued entries of a run into calls of MLflow's client."""

import base64
import logging
from collections.abc import Callable
from io import BytesIO
from pathlib import Path
from typing import Any

from crossfade.core.lease import lease
from crossfade.training.tracking.base import COLOR, NOTE
from crossfade.training.tracking.database import ARTIFACTS
from crossfade.training.tracking.model import model_of, upload_model
from crossfade.training.tracking.spool import Spool, project

PROVISIONAL_NAME_TAG = "crossfade.run"
"""The tag that holds a run's provisional name, which identifies it until the server has assigned an id."""
SHARED = "shared steps"
"""The name of the run below which pretrainings, teachers and comparisons are nested."""
OWN_NOTE = "mlflow.crossfade.description"
"""The tag of an experiment with the description that crossfade has given it; MLflow hides tags with this prefix."""

_log = logging.getLogger(__name__)


def _run(
    client: Any,
    spool: Spool,
    experiment: str,
    name: str,
    id: str | None = None,
    memo: str | None = None,
    time: int | None = None,
    tags: dict[str, str] | None = None,
) -> None:
    """Start an MLflow run, or continue the one whose id, or locally assigned provisional name, is `id`.

    Entries that release 0.1.0 queued have no `time`, and their `id` is missing or stored in the file `memo`.
    """
    if id is None:
        known = memo is not None and Path(memo).is_file()
        id = Path(str(memo)).read_text(encoding="utf-8") if known else spool.path.stem.rpartition("-")[2]
    place = _experiment(client, experiment)
    if is_there(client, id):
        spool.run = id
    else:
        with lease(spool.path.parent):  # otherwise two processes could both create the run
            run = _named(client, place, id) or client.create_run(
                place, time, {PROVISIONAL_NAME_TAG: id, **(tags or {})}, name
            )
        spool.run = run.info.run_id
    client.update_run(spool.run, status="RUNNING")


def _named(client: Any, experiment: str, name: str) -> Any:
    """Find the active run that has a provisional name, or None."""
    return next(
        iter(client.search_runs([experiment], f"tags.`{PROVISIONAL_NAME_TAG}` = '{name}'", max_results=1)), None
    )


def _nest(client: Any, spool: Spool) -> None:
    own = client.get_run(spool.run).info
    with lease(spool.path.parent):
        if (parent := _named(client, own.experiment_id, SHARED)) is None:
            tags = {PROVISIONAL_NAME_TAG: SHARED, COLOR: "#9aa3ad"}
            parent = client.create_run(own.experiment_id, own.start_time, tags, SHARED)
            client.set_terminated(parent.info.run_id, end_time=own.start_time)
    client.set_tag(spool.run, "mlflow.parentRunId", parent.info.run_id)


def _description(client: Any, spool: Spool, text: str) -> None:
    experiment = client.get_experiment(client.get_run(spool.run).info.experiment_id)
    if experiment.tags.get(NOTE, "") == experiment.tags.get(OWN_NOTE, ""):
        for tag in (NOTE, OWN_NOTE):
            client.set_experiment_tag(experiment.experiment_id, tag, text)


def _scores(
    client: Any,
    spool: Spool,
    values: dict[str, float],
    time: int,
    run: str | None = None,
    tags: dict[str, str] | None = None,
) -> None:
    from mlflow.entities import Metric, RunTag

    found = client.get_run(spool.run)
    if run is not None:
        found = client.get_run(run) if is_there(client, run) else _named(client, found.info.experiment_id, run)
    if found is not None:  # the user may have deleted it
        model = model_of(client, found.info.experiment_id, found.info.run_id)
        metrics = [
            Metric(name, value, time, 0, model_id=getattr(model, "model_id", None)) for name, value in values.items()
        ]
        client.log_batch(found.info.run_id, metrics, tags=[RunTag(*each) for each in (tags or {}).items()])


def _experiment(client: Any, name: str) -> str:
    """Return an experiment's id, creating the experiment if it is missing and restoring it if it was deleted."""
    found = client.get_experiment_by_name(name)
    if found is None:
        local = (project() / ARTIFACTS).as_uri() if client.tracking_uri.startswith("sqlite") else None
        return str(client.create_experiment(name, artifact_location=local))
    if found.lifecycle_stage == "deleted":
        client.restore_experiment(found.experiment_id)
        _log.warning("the experiment %s was deleted in MLflow: it is restored, because a run is recorded in it", name)
    return str(found.experiment_id)


def is_there(client: Any, run: str) -> bool:
    """Return whether the server has an active (not deleted) run with this id."""
    from mlflow.exceptions import MlflowException

    try:
        return bool(client.get_run(run).info.lifecycle_stage == "active")
    except MlflowException as error:
        if error.error_code != "RESOURCE_DOES_NOT_EXIST":
            raise
        return False


def _metrics(client: Any, spool: Spool, values: dict[str, float], step: int, time: int) -> None:
    from mlflow.entities import Metric

    client.log_batch(spool.run, metrics=[Metric(name, value, time, step) for name, value in values.items()])


def _parameters(client: Any, spool: Spool, values: dict[str, str]) -> None:
    from mlflow.entities import Param

    known = client.get_run(spool.run).data.params
    items = [Param(name, value) for name, value in values.items() if name not in known]
    for k in range(0, len(items), 100):
        client.log_batch(spool.run, params=items[k : k + 100])


def _tags(client: Any, spool: Spool, values: dict[str, str]) -> None:
    for name, value in values.items():
        client.set_tag(spool.run, name, value)


def _data_set(client: Any, spool: Spool, name: str, digest: str, role: str, source: str) -> None:
    from mlflow.entities import Dataset, DatasetInput, InputTag

    data = Dataset(name=name, digest=digest, source_type="local", source=source)
    client.log_inputs(spool.run, datasets=[DatasetInput(data, [InputTag("mlflow.data.context", role)])])


def _figure(client: Any, spool: Spool, name: str, image: str, step: int, time: int | None = None) -> None:
    from PIL import Image

    client.log_image(spool.run, Image.open(BytesIO(base64.b64decode(image))), key=name, step=step, timestamp=time)


def _table(client: Any, spool: Spool, path: str, columns: list[str], data: list[list[Any]]) -> None:
    if any(known.path == path for known in client.list_artifacts(spool.run)):  # log_table would append to it
        client.log_dict(spool.run, {"columns": columns, "data": data}, path)
    else:
        client.log_table(spool.run, {name: [row[k] for row in data] for k, name in enumerate(columns)}, path)


def _file(client: Any, spool: Spool, path: str, folder: str | None) -> None:
    client.log_artifact(spool.run, str(project() / path), folder)


def _model(client: Any, spool: Spool, path: str, weights: str, frozen: list[str]) -> None:
    upload_model(client, str(spool.run), project() / path, weights, frozen)


def _end(client: Any, spool: Spool, status: str, time: int | None = None) -> None:
    client.set_terminated(spool.run, status, time or client.get_run(spool.run).info.end_time)


SEND: dict[str, Callable[..., None]] = {
    "run": _run, "metrics": _metrics, "parameters": _parameters, "tags": _tags, "data_set": _data_set,
    "figure": _figure, "table": _table, "file": _file, "model": _model, "end": _end, "nest": _nest,
    "scores": _scores, "description": _description,
}  # fmt: skip
"""The function that sends each kind of entry."""
WITH_FILES = ("figure", "table", "file", "model")
"""The kinds of entries that are uploaded as files."""
