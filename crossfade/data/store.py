"""Holds what a training reads again and again on its device, as far as there is room."""

from collections.abc import Callable, Hashable
from typing import Protocol, TypeVar, cast, final

import torch

HOST_BYTES = 1 << 29
"""The room of a store in the host's memory, which Apple's GPU shares."""
GPU_SHARE = 1 / 16
"""The share of a CUDA GPU's memory that a store may fill. A training has up to three."""


class Sized(Protocol):
    """Some tensors."""

    @property
    def nbytes(self) -> int:
        """The memory that they take."""


Tensors = TypeVar("Tensors", bound=Sized)


def room_on(device: torch.device) -> int:
    """Return the bytes that a store may hold on a device."""
    if device.type == "cuda":
        return int(GPU_SHARE * torch.cuda.get_device_properties(device).total_memory)
    return HOST_BYTES


@final
class Store:
    """Tensors by their keys.

    The first ones stay, and all others are made anew each time. A training asks for them in a random order, so
    replacing any would gain nothing.
    """

    def __init__(self, device: torch.device) -> None:
        self._room = room_on(device)
        self._held: dict[Hashable, object] = {}

    def __contains__(self, key: Hashable) -> bool:
        return key in self._held

    def get(self, key: Hashable, make: Callable[[], Tensors]) -> Tensors:
        """Return what is held under a key, or else make it."""
        if key in self._held:
            return cast(Tensors, self._held[key])
        made = make()
        if made.nbytes <= self._room:
            self._held[key], self._room = made, self._room - made.nbytes
        return made
