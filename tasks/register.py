"""Registration of finished models in MLflow, with a version and an alias."""

import hashlib
import json
import os
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from prefect import get_run_logger, task
from prefect.cache_policies import NO_CACHE

from tasks.server import without_credentials

DEFAULT_URI = "sqlite:///mlflow.db"
ALIAS = "candidate"
"""Alias of the newest version. `crossfade promote` gives the alias `champion` to a version that is better."""

RUN_NAME_TAG = "crossfade.run"
"""The tag that holds a run's local name, which it has before MLflow gives it an id (`crossfade.tracking.entries`)."""

LOADER = "crossfade.api"
"""The module with which MLflow loads a model; tasks must not import it."""


@task(cache_policy=NO_CACHE)
def register(pair: str, recipe: str, seed: int) -> str:
    """Upload artifacts/models/<pair>/<recipe>/seed-<n> to its MLflow run and register it as a version of model `pair`.

    Returns:
        "<pair> version <n>", or the reason why there is none: an unreachable server only causes a warning.
    """
    os.environ.setdefault("MLFLOW_DISABLE_TELEMETRY", "true")
    os.environ.setdefault("MLFLOW_ENABLE_ARTIFACTS_PROGRESS_BAR", "false")
    from mlflow import MlflowClient

    folder = Path("artifacts/models") / pair / recipe / f"seed-{seed}"
    if not (folder / "run.json").is_file():
        return f"not registered: {recipe} was left out" if folder.is_dir() else f"not registered: there is no {folder}"
    described = (folder / "run.json").read_bytes()
    name = json.loads(described)["mlflow_run"]
    if name is None:
        return "not registered: the run was not recorded"
    client = MlflowClient(os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI))
    place = f"model-{hashlib.sha256(described).hexdigest()[:8]}"  # a run has several if its training is repeated
    try:
        run_id = _find(client, name)
        if run_id is None:
            return (
                f"not registered: MLflow has no run {name}: if you deleted it, mlflow runs restore --run-id {name}, or "
                "mlflow experiments restore for its experiment"
            )
        _upload(client, run_id, folder, place)
        if not client.search_registered_models(f"name = '{pair}'"):
            client.create_registered_model(pair, description="adapted by crossfade")
        source = f"{client.get_run(run_id).info.artifact_uri}/{place}"
        tags = {"recipe": recipe, "seed": str(seed)}
        version = client.create_model_version(pair, source, run_id, tags=tags)
        client.set_registered_model_alias(pair, ALIAS, version.version)
    except Exception as error:  # MLflow's errors have no common base; the model itself is complete
        get_run_logger().warning("the model is not registered: %s", without_credentials(str(error)))
        return "not registered: MLflow refused it"
    return f"{pair} version {version.version}"


def _find(client: Any, name: str) -> str | None:
    """Return the id of the MLflow run whose id or run name tag equals `name`; None if there is no such run."""
    experiments = [experiment.experiment_id for experiment in client.search_experiments()]
    for condition in (f"attributes.run_id = '{name}'", f"tags.`{RUN_NAME_TAG}` = '{name}'"):
        for run in client.search_runs(experiments, condition, max_results=1):
            return str(run.info.run_id)
    return None


def _upload(client: Any, run_id: str, folder: Path, place: str) -> None:
    """Upload a model folder to the artifact path `place` of an MLflow run, as an `mlflow.pyfunc` model.

    The uploaded model maps the frames of one video to their class ids.
    """
    import numpy as np
    from mlflow import pyfunc
    from mlflow.models import ModelSignature
    from mlflow.types import Schema, TensorSpec

    frames, labels = (TensorSpec(np.dtype(np.uint8), shape) for shape in ((-1, -1, -1, 3), (-1, -1, -1)))
    with TemporaryDirectory() as temporary:
        path = Path(temporary) / "model"
        pyfunc.save_model(
            path, loader_module=LOADER, data_path=str(folder), pip_requirements=["crossfade"],
            signature=ModelSignature(Schema([frames]), Schema([labels])),
            input_example=np.zeros((1, 24, 32, 3), np.uint8),
        )  # fmt: skip
        client.log_artifacts(run_id, str(path), place)
