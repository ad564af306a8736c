"""Warns if a GPU gets a project that was planned for a laptop."""

import logging
from pathlib import Path

from crossfade.core.yaml_files import FILE
from crossfade.pipeline.workspace import Workspace

FOR_LAPTOPS = "dinov2_tuned"
"""The preset of the network that `crossfade init` plans without `--budget gpu`."""

_log = logging.getLogger(__name__)


def warn_of_laptop_budget(root: Path) -> None:
    """Warn if the project in `root` has the network that is planned for a laptop; a stage may not declare it."""
    for name, network in Workspace(root).written("networks").items():
        if isinstance(network, dict) and network.get("preset") == FOR_LAPTOPS:
            _log.warning(
                "the network '%s' of %s was planned for a laptop, so a GPU too trains a small encoder on few frames: "
                "for a GPU's recipe, make the project with crossfade init --budget gpu", name, FILE,
            )  # fmt: skip
