"""Register models in MLflow, download them, and manage their aliases."""

import atexit
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from crossfade.core.errors import UserError, first_line
from crossfade.training.tracking.database import tracking_uri
from crossfade.training.tracking.entries import PROVISIONAL_NAME_TAG
from crossfade.training.tracking.model import WEIGHTS_TAG, upload_model
from crossfade.training.tracking.relocation import follow_project
from crossfade.training.tracking.send import quiet_environment, time_for_files

MODEL_URI_PREFIX = "models:/"
MODEL_URI_PREFIXES = (MODEL_URI_PREFIX, "runs:/")
"""The prefixes of the URIs of a registered model and of the model of a run."""
CANDIDATE, CHAMPION = "candidate", "champion"
"""The aliases of the newest version and of the one in use."""


def download_model(address: str) -> Path:
    """Download a registered model into a folder that is deleted when this process ends.

    `address` is "models:/street@champion", "models:/street/3" or "runs:/ID/model", in MLflow at
    $MLFLOW_TRACKING_URI (default: a SQLite file in the current folder).
    """
    if find_spec("mlflow") is None:
        raise UserError(f"{address} is registered in MLflow: pip install 'crossfade[pipeline]'")
    quiet_environment()
    import mlflow

    uri = tracking_uri()
    copy = TemporaryDirectory(prefix="crossfade-")
    atexit.register(copy.cleanup)
    follow_project(uri)
    mlflow.set_tracking_uri(uri)
    try:
        with time_for_files():
            folder = Path(mlflow.artifacts.download_artifacts(address, dst_path=copy.name))
    except Exception as error:  # those of MLflow, requests and the stores have no common base
        raise UserError(
            f"{address} cannot be loaded from MLflow at {uri} ({first_line(error)}): check that the server and its "
            "store of files answer, and that the address is models:/NAME@candidate for the newest version, "
            "models:/NAME@champion for the one with that alias, models:/NAME/NUMBER, or runs:/ID/model"
        ) from error
    described = sorted((folder / "data").glob("*/model.json"))
    if not described:
        raise UserError(f"{address} was registered by an earlier version of crossfade, or by another program")
    return described[0].parent


def aliases(name: str) -> dict[str, str]:
    """Return the aliases of a registered model, each with its version number."""
    uri = tracking_uri()
    try:
        return {alias: str(version) for alias, version in _client(uri).get_registered_model(name).aliases.items()}
    except Exception as error:  # those of MLflow and its stores have no common base
        raise UserError(
            f"no model '{name}' is registered in MLflow at {uri} ({first_line(error)}): crossfade promote {name} "
            "--model MODEL registers one"
        ) from error


def versions(name: str) -> dict[str, dict[str, str]]:
    """Return the tags of each version of a model, the newest last; empty if there is no such model."""
    uri = tracking_uri()
    try:
        found = _client(uri).search_model_versions(f"name = '{name}'")
    except Exception as error:  # those of MLflow and its stores have no common base
        raise UserError(f"MLflow at {uri} does not answer ({first_line(error)}): check the server") from error
    return {str(each.version): dict(each.tags) for each in sorted(found, key=lambda each: int(each.version))}


def register_model(name: str, run: str, folder: Path, frozen: Sequence[str], place: str, tags: dict[str, str]) -> str:
    """Log a model folder as `place` in a run, and make it the candidate of the model `name`; returns its version.

    `run` is an id or a provisional name, and `frozen` is as in `upload_model`. Raises a UserError if MLflow refuses.
    """
    try:
        client = _client(tracking_uri())
        experiments = [experiment.experiment_id for experiment in client.search_experiments()]
        conditions = f"attributes.run_id = '{run}'", f"tags.`{PROVISIONAL_NAME_TAG}` = '{run}'"
        found = next((each.info for known in conditions for each in client.search_runs(experiments, known)), None)
        if found is not None:
            with time_for_files():
                model = upload_model(client, found.run_id, folder, tags[WEIGHTS_TAG], frozen, place, _needs_signature())
            _create_if_missing(client, name)
            # Unlike models:/ID, the place of the files needs no second lookup.
            source = client.get_logged_model(model).artifact_location if model else f"{found.artifact_uri}/{place}"
            version = client.create_model_version(name, source, found.run_id, tags, model_id=model)
            client.set_registered_model_alias(name, CANDIDATE, version.version)
            return str(version.version)
    except Exception as error:  # those of MLflow and its stores have no common base
        raise UserError(f"MLflow refused it ({first_line(error)}): check the server, and try again") from error
    raise UserError(
        f"MLflow has no run {run}: if you deleted it, mlflow runs restore --run-id {run}, or mlflow experiments "
        "restore for its experiment"
    )


def set_alias(name: str, alias: str, version: str) -> None:
    """Point an alias of a registered model at one of its versions."""
    _client(tracking_uri()).set_registered_model_alias(name, alias, version)


def _needs_signature() -> bool:
    """Return whether the registry is a Unity Catalog, which takes no model without a signature."""
    import mlflow

    return str(mlflow.get_registry_uri()).startswith("databricks-uc")


def _create_if_missing(client: Any, name: str) -> None:
    """Create a registered model without searching for its name first, which a Unity Catalog cannot do."""
    from mlflow.exceptions import MlflowException

    try:
        client.create_registered_model(name, description="adapted by crossfade")
    except MlflowException as error:
        if error.error_code not in ("RESOURCE_ALREADY_EXISTS", "ALREADY_EXISTS"):
            raise


def _client(uri: str) -> Any:
    quiet_environment()
    import mlflow

    mlflow.set_tracking_uri(uri)  # by which MLflow finds the artifacts on a server
    return mlflow.MlflowClient(uri)
