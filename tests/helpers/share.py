"""How much of the crash tests is run: a tenth by `make slow` and `make long`, all of it by `make crash`."""

import os
from collections.abc import Sequence
from typing import TypeVar

T = TypeVar("T")
WHOLE = os.environ.get("CRASH") == "whole"


def share(points: Sequence[T], part: int = 10) -> Sequence[T]:
    """Every tenth point, and at least one; all of them if the environment says CRASH=whole."""
    return points if WHOLE else points[len(points) % part // 2 :: part]
