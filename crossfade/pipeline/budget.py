"""Chooses the budget that suits a device, and warns if a GPU gets a project that was planned for a laptop."""

import logging
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.core.progress import readable
from crossfade.core.yaml_files import FILE
from crossfade.pipeline.workspace import Workspace

if TYPE_CHECKING:
    import torch

FOR_LAPTOPS = "dinov2_tuned"
"""The preset of the network that `crossfade init` plans with `--budget laptop`."""
GPU_BYTES_IN_16_BITS, GPU_BYTES_IN_FLOAT32 = 12 * 10**9, 20 * 10**9
"""The free memory for the budget `gpu`: a training takes 8.7 GB in bfloat16, and the rest is an estimate."""

_log = logging.getLogger(__name__)


def fitting_budget(device: "torch.device") -> str:
    """Return "gpu" for a CUDA GPU with enough free memory, and otherwise "laptop"."""
    import torch  # imported here because a flow, which only warns, does not need it

    from crossfade.models.frozen.precision import Precision

    if device.type != "cuda":
        return "laptop"
    torch.cuda.empty_cache()  # or what an earlier call in this process has freed would count as used
    free, _ = torch.cuda.mem_get_info(device)
    needed = GPU_BYTES_IN_FLOAT32 if Precision.fastest(device) == Precision() else GPU_BYTES_IN_16_BITS
    if free >= needed:
        return "gpu"
    said = "the GPU has %s free, which suits --budget laptop; --budget gpu needs about %s"
    _log.warning(said, readable(free), readable(needed))
    return "laptop"


def warn_of_laptop_budget(root: Path) -> None:
    """Warn if the project in `root` has the network that is planned for a laptop; a stage may not declare it."""
    for name, network in Workspace(root).written("networks").items():
        if isinstance(network, dict) and network.get("preset") == FOR_LAPTOPS:
            _log.warning(
                "the network '%s' of %s was planned for a laptop, so a GPU too trains a small encoder on few frames: "
                "for a GPU's recipe, make the project with crossfade init --budget gpu", name, FILE,
            )  # fmt: skip
