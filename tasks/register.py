"""Registration of finished models in MLflow, with a version and an alias."""

import subprocess
import sys
from pathlib import Path

from prefect import task
from prefect.cache_policies import NO_CACHE

from tasks.server import without_credentials

DEFAULT_URI = "sqlite:///mlflow.db"
ALIAS = "candidate"
"""Alias of the newest version. `crossfade promote` gives the alias `champion` to a version that is better."""


@task(cache_policy=NO_CACHE)
def register(pair: str, recipe: str, seed: int) -> str:
    """Upload artifacts/models/<pair>/<recipe>/seed-<n> to its MLflow run and register it as a version of model `pair`.

    Returns:
        "<pair> version <n>", or the reason why there is none: an unreachable server fails no flow.
    """
    folder = Path("artifacts/models") / pair / recipe / f"seed-{seed}"
    if not (folder / "run.json").is_file():
        return f"not registered: {recipe} was left out" if folder.is_dir() else f"not registered: there is no {folder}"
    command = [sys.executable, "-m", "stages.register", f"--pair={pair}", f"--recipe={recipe}", f"--seed={seed}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    said = ((done.stderr if done.returncode else done.stdout).strip().splitlines() or ["no message"])[-1]
    if done.returncode:
        said = f"not registered: {without_credentials(said.removeprefix('error: '))}"
    return said
