"""Samples from all parts of a sequence."""

from collections.abc import Sequence
from itertools import pairwise
from random import Random
from typing import TypeVar

import numpy as np

Item = TypeVar("Item")


def evenly_spaced(length: int, count: int) -> list[int]:
    """Return up to `count` evenly spaced indices from 0 to `length` - 1, including both; a count of 1 gives [0]."""
    return [int(k) for k in np.linspace(0, length - 1, min(count, length)).round()]


def spread_evenly(items: Sequence[Item], count: int) -> list[Item]:
    """Choose up to `count` items, in order, by splitting the sequence into equal parts and taking the middle of each.

    Unlike `evenly_spaced`, this leaves out the first and the last item where possible, because the ends of a video are
    often less informative.
    """
    number = min(count, len(items))
    return [items[int((k + 0.5) * len(items) / number)] for k in range(number)]


def spread_irregularly(items: Sequence[Item], count: int) -> list[Item]:
    """Choose up to `count` items, in order: a random one of each equal part, and the same ones in every call.

    This is for a source. A simulator loops over objects, cameras or lights, of which a fixed stride meets only some.
    """
    number = min(count, len(items))
    bounds = [k * len(items) // max(number, 1) for k in range(number + 1)]
    draw = Random(1).random  # the one method whose numbers every version of Python keeps
    return [items[first + int(draw() * (end - first))] for first, end in pairwise(bounds)]
