"""Keep horizontal flips away from classes that a mirror would exchange, such as a left and a right hand."""

import re
from collections.abc import Sequence
from typing import Any, TypeVar

import numpy as np
from pydantic import BaseModel

from crossfade.data.rest import rest_class

SIDES = re.compile(
    r"\b(left|right|[lr]h?|[fr][lr]|starboard|link(s|e[rs]?)|recht(s|e[rs]?)|gauche|droite?|izquierd[ao]|derech[ao]|"
    r"sinistr[ao]|destr[ao]|esquerd[ao]|direit[ao])\b|\b(left(?!over)|right)|[左右]"
)
"""Matches a side among the lowercase words of a name."""
MIN_ORDERED = 12
"""Two classes have sides if they are in the same order in so many frames, which chance does once in 2,000 times."""
FLIP_OPTIONS = ("flip", "mirror")
"""The names of the options, in any method, that are the switch or the probability of a flip."""

Config = TypeVar("Config", bound=BaseModel)


def sided_classes(classes: Sequence[str]) -> list[str]:
    """Return the classes whose names have a side, as in "left line", "LeftArm" or "hand_r"."""
    return [name for name in classes if SIDES.search(re.sub(r"[_\d]|(?<=[a-z])(?=[A-Z])", " ", name).lower())]


def ordered_classes(labels: Sequence[np.ndarray], classes: Sequence[str]) -> list[str]:
    """Return two classes of which one's middle lies to the left of the other in all labels (H, W) that show both."""
    left, both = np.zeros((2, len(classes), len(classes)), np.int64)
    for ids in labels:
        columns = np.zeros((256, ids.shape[1]), bool)
        columns[ids, np.arange(ids.shape[1])] = True
        columns = columns[: len(classes)]
        present = columns.any(1) & (np.arange(len(classes)) != rest_class(classes))
        shown = np.outer(present, present)
        middles = columns @ np.arange(ids.shape[1]) / columns.sum(1).clip(1)
        both += shown
        left += shown & (middles[:, None] < columns.argmax(1))
    return [classes[k] for pair in np.argwhere((left == both) & (both >= MIN_ORDERED))[:1] for k in pair]


def without_flips(config: Config) -> Config:
    """Copy the options of a method with every flip turned off, however deeply it is nested."""
    changed: dict[str, Any] = {}
    for name, value in config:
        if isinstance(value, BaseModel) and (inner := without_flips(value)) != value:
            changed[name] = inner
        elif name in FLIP_OPTIONS and isinstance(value, bool | float) and value:
            changed[name] = False if value is True else 0.0
    return config.model_copy(update=changed)


def describe_flips(classes: Sequence[str], flip: bool | None, setting: str) -> list[str]:
    """Say so if the classes' names turn flips off, because `flip` is None; `setting` turns them on."""
    sided = ", ".join(sided_classes(classes)) if flip is None else ""
    said = f"assumed: a mirror would change the classes {sided}, so no frame is flipped; {setting} allows flips"
    return [said] if sided else []
