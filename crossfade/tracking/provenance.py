"""Read and write run.json, which records the code, parameters, data and MLflow run behind a model."""

import importlib.metadata
import platform
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import torch

from crossfade.device import device_name
from crossfade.io.files import read_json, write_json
from crossfade.versions import TRAINED_BY

LIBRARIES = ("torch", "torchvision", "timm", "kornia", "numpy", "opencv-python-headless", "accelerate")


def write_run(folder: Path, device: torch.device, **facts: Any) -> None:
    """Write `folder`/run.json with the JSON-serializable `facts` and a description of the environment."""
    write_json(folder / "run.json", {**facts, **environment(device)}, checked=True)


def read_run(folder: Path) -> dict[str, Any]:
    """Read `folder`/run.json, or return an empty mapping if it does not exist."""
    path = folder / "run.json"
    return dict(read_json(path)) if path.exists() else {}


def environment(device: torch.device) -> dict[str, Any]:
    """Describe the environment: git revision, versions of code and libraries, device and current time."""
    return {
        "git": git_revision(),
        "code": TRAINED_BY,
        "python": platform.python_version(),
        "libraries": {name: _version(name) for name in LIBRARIES},
        "device": device_name(device),
        "finished": datetime.now(UTC).isoformat(timespec="seconds"),
    }


def git_revision() -> dict[str, Any] | None:
    """Return {"revision", "dirty"} for the current git repository, or None outside a repository."""
    try:
        revision = _git("rev-parse", "HEAD")
        return {"revision": revision, "dirty": bool(_git("status", "--porcelain", "--untracked-files=no"))}
    except (OSError, subprocess.CalledProcessError):
        return None


def _git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, text=True, check=True).stdout.strip()


def _version(library: str) -> str | None:
    try:
        return importlib.metadata.version(library)
    except importlib.metadata.PackageNotFoundError:
        return None
