"""Read and write run.json, which records the code, parameters, data and MLflow run behind a model."""

import importlib.metadata
import platform
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import torch

from crossfade.core.device import device_name
from crossfade.core.files import read_json, write_json
from crossfade.core.versions import TRAINED_BY
from crossfade.training.tracking.origin import git_revision

LIBRARIES = ("torch", "torchvision", "timm", "kornia", "numpy", "opencv-python-headless", "accelerate")


def write_run(folder: Path, device: torch.device, **facts: Any) -> None:
    """Write `folder`/run.json with the JSON-serializable `facts` and a description of the environment."""
    write_json(folder / "run.json", {**facts, **environment(device)}, checked=True)


def read_run(folder: Path) -> dict[str, Any]:
    """Read `folder`/run.json, or return an empty mapping if it does not exist."""
    path = folder / "run.json"
    return dict(read_json(path)) if path.exists() else {}


def is_untrained(folder: Path) -> bool:
    """Return whether a folder of the stage `pretrain` holds a new network that has taken no step."""
    run = read_run(folder)
    pretraining = run.get("parameters", {}).get("pretraining", {})
    has_no_steps = pretraining.get("training", {}).get("steps") == 0 and pretraining["method"]["name"] != "frozen_head"
    return bool(has_no_steps) and "start" not in run.get("pretrained", {})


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


def _version(library: str) -> str | None:
    try:
        return importlib.metadata.version(library)
    except importlib.metadata.PackageNotFoundError:
        return None
