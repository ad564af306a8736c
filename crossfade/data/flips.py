"""Keep horizontal flips away from classes that a mirror would exchange, such as a left and a right hand."""

import re
from collections.abc import Sequence
from typing import Any, TypeVar

from pydantic import BaseModel

SIDES = re.compile(
    r"\b(left|right|[lr]h?|[fr][lr]|starboard|link(s|e[rs]?)|recht(s|e[rs]?)|gauche|droite?|izquierd[ao]|derech[ao]|"
    r"sinistr[ao]|destr[ao]|esquerd[ao]|direit[ao])\b|\b(left(?!over)|right)|[左右]"
)
"""Matches a side among the lowercase words of a name."""
FLIP_OPTIONS = ("flip", "mirror")
"""The names of the options, in any method, that are the switch or the probability of a flip."""

Config = TypeVar("Config", bound=BaseModel)


def sided_classes(classes: Sequence[str]) -> list[str]:
    """Return the classes whose names have a side, as in "left line", "LeftArm" or "hand_r"."""
    return [name for name in classes if SIDES.search(re.sub(r"[_\d]|(?<=[a-z])(?=[A-Z])", " ", name).lower())]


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
