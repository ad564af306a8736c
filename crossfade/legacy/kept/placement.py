"""Moving a method to the device it is trained on, after it was built elsewhere."""

from typing import Any

import torch
from torch import Tensor, nn

from crossfade.methods.base import Method


def move_method(method: Method, device: torch.device) -> None:
    """Move everything that a method holds to a device, in place: networks, teachers, discriminators, tensors.

    A method is not an `nn.Module`, because only its network is trained by the loop and saved. Its attributes are
    searched for modules and tensors through containers and through objects of this package. Optimizers that the method
    has created keep their parameters; they must not have made a step yet.

    Args:
        method: not trained yet.
        device: where its network is to be trained.
    """
    mover = _Mover(device)
    mover.move_attributes(method)
    mover.update_optimizers()


class _Mover:
    """Moves the objects that can be reached from a method, each once."""

    def __init__(self, device: torch.device) -> None:
        self.device = device
        self.visited: set[int] = set()
        self.parameters: dict[nn.Parameter, nn.Parameter] = {}  # former → present; the same ones between CPU and GPU
        self.optimizers: list[torch.optim.Optimizer] = []

    def move_attributes(self, owner: object) -> None:
        if id(owner) in self.visited:
            return
        self.visited.add(id(owner))
        for name, value in list(vars(owner).items()):
            moved = self.moved(value)
            if moved is not value:
                object.__setattr__(owner, name, moved)  # some owners are frozen dataclasses

    def moved(self, value: Any) -> Any:
        """Return a value on the device; modules and objects change in place, tensors and containers are copied."""
        if isinstance(value, nn.Module):
            former = list(value.parameters())
            value.to(self.device)
            self.parameters |= zip(former, value.parameters(), strict=True)
        elif isinstance(value, Tensor):
            return value.to(self.device)
        elif isinstance(value, torch.optim.Optimizer):
            self.optimizers.append(value)
        elif type(value) in (list, tuple):
            return type(value)(self.moved(item) for item in value)
        elif type(value) is dict:
            return {key: self.moved(item) for key, item in value.items()}
        elif type(value).__module__.startswith("crossfade.") and hasattr(value, "__dict__"):
            self.move_attributes(value)
        return value

    def update_optimizers(self) -> None:
        for optimizer in self.optimizers:
            for group in optimizer.param_groups:
                group["params"] = [self.parameters.get(parameter, parameter) for parameter in group["params"]]
