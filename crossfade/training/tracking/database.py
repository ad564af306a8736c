"""Find MLflow's SQLite database, and create it atomically: MLflow cannot recover from a half-initialized one."""

import os
import sqlite3
import time
from contextlib import closing, suppress
from pathlib import Path

from crossfade.core.files import temporary_folder
from crossfade.training.tracking.spool import project

DATABASE, ARTIFACTS = "mlflow.db", "mlartifacts"
"""The database and the folder of the runs' files, in a project."""
INITIALIZATION_SECONDS = 60.0
"""Seconds since its last change during which another process may still be initializing a database."""


def tracking_uri() -> str:
    """Return $MLFLOW_TRACKING_URI, or else the URI of the project's database."""
    return os.environ.get("MLFLOW_TRACKING_URI", f"sqlite:///{project()}/{DATABASE}")


def database_file(uri: str) -> Path | None:
    """Return the file of an SQLite URI, and None for any other."""
    return Path(uri.removeprefix("sqlite:///")) if uri.startswith("sqlite:///") else None


def create_database(uri: str) -> None:
    """Create the database of an SQLite URI under a temporary name, then link it; replace a half-initialized one."""
    path = database_file(uri)
    if path is None or (path.exists() and not _is_unfinished(path)):
        return
    from mlflow import MlflowClient

    with temporary_folder(path) as folder:
        made = folder / path.name
        MlflowClient(f"sqlite:///{made}").search_experiments()
        if path.exists() and _is_unfinished(path) and _tables(path) <= _tables(made):  # and has only MLflow's tables
            path.unlink()
        with suppress(OSError):  # another process was quicker, or the disk has no links: MLflow then makes it in place
            path.hardlink_to(made)


def _is_unfinished(path: Path) -> bool:
    """Return whether a database was abandoned before MLflow created its default experiment, which comes last."""
    if time.time() - path.stat().st_mtime < INITIALIZATION_SECONDS:
        return False
    with closing(sqlite3.connect(path)) as database:
        known = "experiments" in _tables(path)
        return not known or database.execute("SELECT 1 FROM experiments").fetchone() is None


def _tables(path: Path) -> set[str]:
    with closing(sqlite3.connect(path)) as database:
        return {name for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
