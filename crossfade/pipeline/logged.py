"""What every run of the pipeline logs about its data and its model, and how that model is registered."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.core.files import sha256
from crossfade.models.checkpoint_io import published_tensors, read_description
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.training.tracking.base import Tracker
from crossfade.training.tracking.model import WEIGHTS_TAG, whole_weights
from crossfade.training.tracking.provenance import read_run
from crossfade.training.tracking.registry import register_model


def log_data(tracker: Tracker, pair: DomainPair, sides: Mapping[str, Mapping[str, Any]]) -> None:
    """Log the data sets that a run reads, which `DomainPair.facts` describes."""
    for role, data in sides.items():
        folder = pair.workspace.data(data["data_set"]).relative_to(pair.workspace.root)
        tracker.data_set(data["data_set"], data["data_hash"], role, str(folder))
        tracker.tags({f"{role}_sha256": data["data_hash"]})


def log_model(tracker: Tracker, folder: Path) -> None:
    """Log a model folder as the model of a run."""
    weights = read_description(folder)["weights"]["sha256"]
    tracker.tags({WEIGHTS_TAG: weights})
    tracker.model(folder, weights, published_tensors(folder))


def register(name: str, folder: Path) -> str:
    """Register a model of the pipeline in MLflow as the candidate of the model `name`, and return its version.

    Raises:
        UserError: the folder is not from a recorded run, or MLflow refuses it.
    """
    run = read_run(folder)
    if run.get("mlflow_run") is None:
        raise UserError("the run was not recorded: train it again with MLflow installed and CROSSFADE_TRACKING unset")
    tags: dict[str, str] = {key: str(run[key]) for key in ("recipe", "seed") if key in run}
    tags[WEIGHTS_TAG] = whole_weights(read_description(folder))
    # A copy of its own, because a training that is repeated replaces the model of its run.
    place = f"model-{sha256(folder / 'run.json')[:8]}"
    return register_model(name, run["mlflow_run"], folder, published_tensors(folder), place, tags)
