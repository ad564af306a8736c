"""Decides, for every format, which pixels outside of the outlines are background and which are unlabeled.

They are background, unless the person has painted the background too, or has roughly marked something there.
"""

from collections.abc import Callable, Sequence

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.data.label_space import IGNORE
from crossfade.data.spelling import plain
from crossfade.labels.exports.shapes import Region, Size


def paints_background(regions: Sequence[Region], name: str | None, size: Size) -> bool:
    """Tell whether the regions of the background, which has this `name`, do more than cut holes into objects."""
    own = [region for region in regions if name and plain(region.name) == plain(name)]
    if not own or any(region.origin == "predicted" for region in own):
        return bool(own)
    painted, objects = np.zeros((2, *size), np.uint8)
    for region in regions:
        region.shape(size).paint(painted if region in own else objects, 1)
    outlines, _ = cv2.findContours(objects, cv2.RETR_EXTERNAL, cv2.CHAIN_APPROX_SIMPLE)
    cv2.drawContours(objects, outlines, -1, (1,), cv2.FILLED)
    parts = cv2.connectedComponents(painted)[1].ravel().astype(int)
    outside = np.bincount(parts, objects.ravel() == 0)
    return bool((2 * outside > np.bincount(parts))[1:].any())


def ignore_rough(
    label: NDArray[np.uint8], rough: Sequence[Region], regions: Sequence[Region], id_of: Callable[[str], int]
) -> None:
    """Ignore the pixels of `rough` regions in a label, except for their own class and for smaller `regions` in them."""
    size = label.shape[0], label.shape[1]
    smallest = np.full(size, np.inf, np.float32)
    for mask in (region.pixels(size) for region in regions):
        smallest[mask] = np.minimum(smallest[mask], mask.sum())
    for region in rough:
        mask = region.pixels(size)
        label[mask & (label != id_of(region.name)) & (smallest > mask.sum())] = IGNORE
