"""The stored verdict on a pair, which names its best model. Reading it imports no torch."""

from pathlib import Path
from typing import Any

from crossfade.core.files import read_json
from crossfade.core.results import VERDICT
from crossfade.pipeline.workspace import Workspace

BEST = "best"
"""The name of that model after its pair, as in own/best, and its alias in MLflow's registry."""


def read_verdict(workspace: Workspace, pair: str) -> dict[str, Any]:
    """Read a pair's verdict; it is empty before the stage `compare`."""
    file = workspace.report(pair) / VERDICT
    return dict(read_json(file)) if file.is_file() else {}


def best_folder(workspace: Workspace, pair: str) -> Path | None:
    """Return the folder of the model that a pair's verdict names, if there is one."""
    verdict = read_verdict(workspace, pair)
    return workspace.model(pair, verdict["best"], verdict["seed"]) if verdict.get("best") else None


def verdict_text(workspace: Workspace, pair: str) -> str:
    """Return the verdict for a terminal, a sentence a line."""
    return "\n".join(read_verdict(workspace, pair).get("sentences", ())).replace("`", "")
