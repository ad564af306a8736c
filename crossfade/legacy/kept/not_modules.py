"""The old interface of method components that were not `nn.Module`s in release 0.1.0, and took a device."""

from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor, nn

from crossfade.methods.components.adversarial import Discriminators
from crossfade.methods.components.pseudo_labels import ConfidenceWeighting, WeightingConfig


def discriminators(
    self: Discriminators,
    channels: Mapping[str, int],
    width: int,
    lr: float,
    device: torch.device,
    clip_norm: float = 0.0,
) -> None:
    """Initialize `Discriminators` and move them to `device`."""
    Discriminators.__init__(self, channels, width, lr, clip_norm)
    self.to(device)


def networks(self: Discriminators) -> nn.ModuleDict:
    """Return the discriminators by name."""
    return self


def update(self: Discriminators) -> None:
    """Take one step of the discriminators' optimizer."""
    self.step()


def load_discriminators(self: Discriminators, state: dict[str, Any]) -> None:
    """Restore the discriminators from a `state_dict`, and their optimizer too if the state includes it."""
    if "optimizer" in state:
        self.optimizer.load_state_dict(state["optimizer"])
    self.load_state_dict(state.get("discriminators", state))


def weighting(self: ConfidenceWeighting, config: WeightingConfig, num_classes: int, device: torch.device) -> None:
    """Initialize `ConfidenceWeighting` and move its thresholds to `device`."""
    ConfidenceWeighting.__init__(self, config, num_classes)
    self.to(device)


def load_weighting(self: ConfidenceWeighting, state: dict[str, Tensor]) -> None:
    """Restore the confidence thresholds of a `ConfidenceWeighting` from its `state_dict`."""
    self.load_state_dict(state)
