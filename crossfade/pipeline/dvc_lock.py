"""Read dvc.lock, in which DVC records the parameters, inputs and outputs of every stage that has run."""

from typing import Any

import yaml

from crossfade.pipeline.workspace import Workspace

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # libyaml is several times faster, but optional


def recorded_stages(workspace: Workspace) -> dict[str, Any]:
    """Return the entries of dvc.lock by stage name.

    The result is empty if there is no such file, or if it is incomplete because DVC is writing it.
    """
    try:
        content = yaml.load((workspace.root / "dvc.lock").read_bytes(), _LOADER)
    except (FileNotFoundError, yaml.YAMLError):
        return {}
    stages = content.get("stages") if isinstance(content, dict) else None
    return stages if isinstance(stages, dict) else {}
