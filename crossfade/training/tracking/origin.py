"""Where a run comes from: its git commit, its DVC experiment, its user and its command."""

import os
import subprocess
from typing import Any

import psutil

EXPERIMENT_TAG = "dvc_experiment"


def origin_tags() -> dict[str, str]:
    """Return the tags of a new run, under the names that MLflow's pages know."""
    git = git_revision() or {}
    tags = {
        "mlflow.user": psutil.Process().username(),
        "mlflow.source.name": os.environ.get("DVC_STAGE"),
        "mlflow.source.git.commit": os.environ.get("DVC_EXP_BASELINE_REV") or git.get("revision"),
        "uncommitted_changes": str(git["dirty"]).lower() if git else None,
        EXPERIMENT_TAG: os.environ.get("DVC_EXP_NAME"),
    }
    return {name: value for name, value in tags.items() if value}


def git_revision() -> dict[str, Any] | None:
    """Return {"revision", "dirty"} for the current git repository, or None outside a repository."""
    try:
        revision = _git("rev-parse", "HEAD")
        return {"revision": revision, "dirty": bool(_git("status", "--porcelain", "--untracked-files=no"))}
    except (OSError, subprocess.CalledProcessError):
        return None


def _git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, text=True, check=True).stdout.strip()
