"""Leave a network's frozen weights out of its checkpoints: a training that resumes has built them again."""

import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any, final

import torch
from torch import Tensor, nn

from crossfade.core.errors import UserError

MIN_VALUES = 2**17
"""The size from which on a tensor is worth leaving out, such as each matrix of a DINOv2."""


@final
class FrozenWeights:
    """Knows the large frozen weights with which a network starts its training."""

    def __init__(self, network: nn.Module) -> None:
        self.network, weights = network, network.state_dict()
        frozen = [name for name, each in network.named_parameters() if not each.requires_grad and name in weights]
        self._initial = {name: _checksum(weights[name]) for name in frozen if weights[name].numel() >= MIN_VALUES}

    def save(self) -> dict[str, Any]:
        """Return a checkpoint's "network", and the checksums of the "frozen" weights that it lacks."""
        weights, frozen = self.network.state_dict(), {}
        for name, checksum in self._initial.items():
            if _checksum(weights[name]) == checksum:  # a method may set or unfreeze it
                frozen[name] = checksum
                del weights[name]
        return {"network": weights, "frozen": frozen}

    def load(self, state: Mapping[str, Any], folder: Path) -> None:
        """Load the weights of a checkpoint from `folder`; raises a UserError if it needs other frozen ones."""
        own, weights = self.network.state_dict(), state["network"]
        for name, checksum in state.get("frozen", {}).items():
            if _checksum(own[name]) != checksum:
                raise UserError(
                    f"the checkpoints in {folder} belong to other frozen weights (the first: {name}): build the "
                    "network from the same weights and seed, or delete the folder to start from the beginning"
                )
            weights[name] = own[name]
        self.network.load_state_dict(weights)


def _checksum(tensor: Tensor) -> int:
    return zlib.crc32(tensor.cpu().contiguous().flatten().view(torch.uint8).numpy().data)
