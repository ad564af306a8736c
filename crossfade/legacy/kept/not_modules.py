"""Calls of parts of methods that were no modules of torch in release 0.1.0, and were built on their device."""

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
    """Discriminators on a device."""
    Discriminators.__init__(self, channels, width, lr, clip_norm)
    self.to(device)


def networks(self: Discriminators) -> nn.ModuleDict:
    """The discriminators by name."""
    return self


def update(self: Discriminators) -> None:
    """One step of the optimizer."""
    self.step()


def load_discriminators(self: Discriminators, state: dict[str, Any]) -> None:
    """Restore a `state_dict`; one of release 0.1.0 has the optimizer too."""
    if "optimizer" in state:
        self.optimizer.load_state_dict(state["optimizer"])
    self.load_state_dict(state.get("discriminators", state))


def weighting(self: ConfidenceWeighting, config: WeightingConfig, num_classes: int, device: torch.device) -> None:
    """A weighting whose thresholds are on a device."""
    ConfidenceWeighting.__init__(self, config, num_classes)
    self.to(device)


def load_weighting(self: ConfidenceWeighting, state: dict[str, Tensor]) -> None:
    """Restore a `state_dict`."""
    self.load_state_dict(state)
