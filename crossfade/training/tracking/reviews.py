"""Results of `crossfade review` in MLflow, found again by the fingerprints of the two models."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from crossfade.core.errors import UserError, first_line
from crossfade.training.tracking.database import DATABASE
from crossfade.training.tracking.mlflow import DEFAULT_URI, tracked_run
from crossfade.training.tracking.send import quiet_environment

EXPERIMENT = "reviews"


def record_review(title: str, fingerprints: Sequence[str], metrics: Mapping[str, float], answers: Path) -> bool:
    """Record a review as a run with its answers file, and return whether MLflow is in use here.

    MLflow is in use if MLFLOW_TRACKING_URI is set or the current folder has a project's database; no database is
    created.
    """
    in_use = "MLFLOW_TRACKING_URI" in os.environ or Path(DATABASE).is_file()
    tags = {"stage": "review", "model": fingerprints[0], "baseline": fingerprints[1]}
    with tracked_run(EXPERIMENT, title, in_use, tags, {}) as run:
        run.tracker.metrics(metrics)
        run.tracker.file(answers)
    return run.name is not None


def find_review(model: str, baseline: str) -> dict[str, float] | None:
    """Return the metrics of the newest `crossfade review` that compared two models, or None if there is none.

    The models are given by their fingerprints. The metric "gain" is that of `model` over `baseline`.

    Raises:
        UserError: MLflow does not answer.
    """
    quiet_environment()
    from mlflow import MlflowClient

    uri = os.environ.get("MLFLOW_TRACKING_URI", DEFAULT_URI)
    try:
        client = MlflowClient(uri)
        if (experiment := client.get_experiment_by_name(EXPERIMENT)) is None:
            return None
        found = [
            (run.info.start_time, sign, run.data.metrics)
            for sign, first, second in ((1, model, baseline), (-1, baseline, model))
            for run in client.search_runs(
                [experiment.experiment_id],
                f"tags.model = '{first}' and tags.baseline = '{second}' and attributes.status = 'FINISHED'",
                max_results=1,
            )
        ]
    except Exception as error:  # those of MLflow and its stores have no common base
        raise UserError(
            f"reviews cannot be read from MLflow at {uri} ({first_line(error)}): check the server and try again"
        ) from error
    if not found:
        return None
    _, sign, metrics = max(found, key=lambda each: each[0])
    return {**metrics, "gain": sign * metrics["gain"]}
