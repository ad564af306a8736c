"""Describe how to convert a published method's checkpoints. This module avoids torch so that --help is fast."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from torch import Tensor

State = Mapping[str, "Tensor"]
"""A state dict: key → tensor."""

Size = tuple[int, int]
"""(H, W) in pixels."""


@dataclass(frozen=True)
class System:
    """The rules for converting a published method's checkpoints to a video network.

    Attributes:
        title: the method's published name.
        sign: the keys that identify its checkpoints.
        classifier: the key of the tensor whose first dimension is the number of classes.
        model: returns the values of a `VideoNetworkConfig` for a state dict, inferring variants from tensor shapes.
        rename: maps a published key to the video network's (`frame.…` or `temporal.…`), or to None for a weight that
            the published code never uses. An unknown key is returned unchanged and later reported as left over.
        published: the published (label space, input size) for each number of classes, the most common first.
        prefixes: the key prefixes that are stripped, besides `module.`.
        spelling: corrections of misspelled class names in its checkpoints.
        prepare: merges or splits the tensors of a state dict where the video network's layers differ.
    """

    title: str
    sign: tuple[str, ...]
    classifier: str
    model: Callable[[State], dict[str, Any]]
    rename: Callable[[str], str | None]
    published: Mapping[int, tuple[str, Size]]
    prefixes: tuple[str, ...] = field(default=())
    spelling: Mapping[str, str] = field(default_factory=dict)
    prepare: Callable[[State], State] = lambda state: state


def renamer(*rules: tuple[str, str], dead: tuple[str, ...] = ()) -> Callable[[str], str | None]:
    """Build a `System.rename` that drops keys matching `dead` and applies the `re.sub` rules in order."""

    def rename(key: str) -> str | None:
        if any(re.search(pattern, key) for pattern in dead):
            return None
        for pattern, replacement in rules:
            key = re.sub(pattern, replacement, key)
        return key

    return rename
