"""Choose the sizes of a student on a transformer, by how wide things are and by how many pixels the frames have."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from crossfade.data.survival import ENOUGH, InputPlan, Size, survival

THINNEST = 32
"""The pixels that the encoder should have across the thinnest class: two patches."""
ENLARGED = 1.5
"""The most that frames are enlarged for that. It adds no detail, but makes the patches finer."""
SMALLEST = 1 / 3
"""The encoder's fewest pixels, as a share of its most."""


def plan_scale(
    labels: Sequence[NDArray[np.uint8]], classes: Sequence[str], shape: Size, largest: Size, given: Size | None
) -> InputPlan:
    """Plan as `InputPlan.of` does, but let the encoder read fewer pixels than `largest` if that loses nothing.

    A crop of the same cost then shows more of the scene, which is what an encoder needs to learn what things are.
    """
    finest, widths = InputPlan.of(labels, classes, shape, largest, given), class_widths(labels, len(classes))
    if given:
        return finest
    side, thinnest = math.sqrt(math.prod(largest)), int(widths.argmin())
    needed, held = THINNEST / (widths[thinnest] * side), ENLARGED * math.sqrt(math.prod(shape)) / side
    factor, (height, width) = _shrunk(largest, min(needed, held))
    reason = (
        f"the encoder reads {width} by {height} pixels: the frames have {shape[1]} by {shape[0]}, and the source's "
        f"thinnest class, {classes[thinnest]}, is then about {widths[thinnest] * factor * side:.0f} pixels wide"
    )
    if not (survival(labels, len(classes), (height, width)) < ENOUGH).any():
        plan = InputPlan.of(labels, classes, shape, (height, width), None)
        return replace(plan, sentences=[reason, *plan.sentences])
    shrink = max(1.0, round(math.sqrt(math.prod(finest.size) / (height * width)), 2))
    reason += f"; for thin things, the detail branch reads {finest.size[1]} by {finest.size[0]}"
    return InputPlan(finest.size, shrink, [reason, *finest.sentences])


def plan_without_labels(shapes: Iterable[Size], largest: Size) -> InputPlan:
    """Plan for things of unknown width: enlarge the median of the frames' `shapes`, and shrink none of them more."""
    ordered = sorted({*shapes}, key=lambda shape: (math.prod(shape), shape))
    median, most = ordered[len(ordered) // 2], ordered[-1]
    pixels = max(ENLARGED**2 * math.prod(median), math.prod(most))
    factor, size = _shrunk(largest, math.sqrt(pixels / math.prod(largest)))
    if factor == 1:
        return InputPlan(largest, 1.0)
    reason = (
        f"the student reads {size[1]} by {size[0]} pixels, because the frames have at most {most[1]} by {most[0]}; "
        "--size changes that"
    )
    return InputPlan(size, 1.0, [reason])


def _shrunk(largest: Size, factor: float) -> tuple[float, Size]:
    """Limit a factor of the sides, and return it with the size in whole patches."""
    factor = float(np.clip(factor, math.sqrt(SMALLEST), 1.0))
    height, width = (16 * max(1, round(factor * each / 16)) for each in largest)
    return factor, (height, width)


def class_widths(labels: Sequence[NDArray[np.uint8]], classes: int) -> NDArray[np.float64]:
    """Estimate each class's width (K,) as a share of a frame's mean side, at most 1, which an absent class has.

    It is four times the area over the length of the border: the side of a square, or twice the width of a long line.
    """
    area, border = np.zeros(256), np.zeros(256)
    for ids in labels:
        area += np.bincount(ids.ravel(), minlength=256) / ids.size
        for one, other in ((ids[1:], ids[:-1]), (ids[:, 1:], ids[:, :-1])):
            differs = one != other
            border += np.bincount(np.append(one[differs], other[differs]), minlength=256) / math.sqrt(ids.size)
    return np.asarray(np.divide(4 * area, border, out=np.ones(256), where=border > 4 * area)[:classes])
