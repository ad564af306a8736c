"""Download models from MLflow's model registry, and manage their aliases."""

import atexit
import os
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from crossfade.errors import UserError, first_line
from crossfade.tracking.mlflow import DEFAULT_URI
from crossfade.tracking.relocation import follow_project
from crossfade.tracking.send import quiet_environment

MODEL_URI_PREFIX = "models:/"
"""The prefix of a registered model's URI."""


def download_model(address: str) -> Path:
    """Download a registered model into a folder that is deleted when this process ends.

    `address` is "models:/street@champion" or "models:/street/3", in the registry at $MLFLOW_TRACKING_URI (default: a
    SQLite file in the current folder).
    """
    if find_spec("mlflow") is None:
        raise UserError(f"{address} is registered in MLflow: pip install 'crossfade[pipeline]'")
    quiet_environment()
    import mlflow

    uri = os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI)
    copy = TemporaryDirectory(prefix="crossfade-")
    atexit.register(copy.cleanup)
    follow_project(uri)
    mlflow.set_tracking_uri(uri)
    try:
        folder = Path(mlflow.artifacts.download_artifacts(address, dst_path=copy.name))
    except Exception as error:  # those of MLflow, requests and the stores have no common base
        raise UserError(
            f"{address} cannot be loaded from MLflow at {uri} ({first_line(error)}): write models:/NAME@candidate for "
            "the newest version, models:/NAME@champion for the one with that alias, or models:/NAME/NUMBER"
        ) from error
    described = sorted((folder / "data").glob("*/model.json"))
    if not described:
        raise UserError(f"{address} was registered by an earlier version of crossfade, or by another program")
    return described[0].parent


def aliases(name: str) -> dict[str, str]:
    """Return the aliases of a registered model, each with its version number."""
    uri = os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI)
    try:
        return {alias: str(version) for alias, version in _client(uri).get_registered_model(name).aliases.items()}
    except Exception as error:  # those of MLflow and its stores have no common base
        raise UserError(
            f"no model '{name}' is registered in MLflow at {uri} ({first_line(error)}): python -m flows.adapt_footage "
            "registers one"
        ) from error


def set_alias(name: str, alias: str, version: str) -> None:
    """Point an alias of a registered model at one of its versions."""
    _client(os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI)).set_registered_model_alias(name, alias, version)


def _client(uri: str) -> Any:
    quiet_environment()
    from mlflow import MlflowClient

    return MlflowClient(uri)
