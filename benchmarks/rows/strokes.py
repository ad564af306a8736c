"""Simulate the straight strokes that a person brushes over a frame. Each ends at the border of its class."""

import math
from collections.abc import Callable
from itertools import cycle

import cv2
import numpy as np

from crossfade.data.label_space import IGNORE

SHARE = 0.02
"""The share of a frame's labeled pixels that the strokes cover."""
WIDTH, LENGTH = 0.012, 0.12
"""Of a stroke, as shares of the frame's mean side."""


def strokes(ids: np.ndarray, generator: np.random.Generator) -> np.ndarray:
    """Keep the class ids (H, W) under strokes that go to each class in turn."""
    classes = cycle(k for k in np.unique(ids) if k != IGNORE)
    return _brushed(ids, lambda: ids == next(classes), generator)


def fixes(ids: np.ndarray, masks: np.ndarray, generator: np.random.Generator) -> np.ndarray:
    """Keep the class ids (H, W) under strokes across the mistakes of a model's masks, the thicker ones first."""
    depth = cv2.distanceTransform(((masks != ids) & (ids != IGNORE)).astype(np.uint8), cv2.DIST_L2, 3)
    return _brushed(ids, lambda: (depth + 1e-9) * (ids != IGNORE), generator)


def _brushed(ids: np.ndarray, aim: Callable[[], np.ndarray], generator: np.random.Generator) -> np.ndarray:
    """Paint strokes whose middles are drawn by the weights (H, W) that `aim` gives for each."""
    side, painted = math.sqrt(ids.size), np.full_like(ids, IGNORE)
    while np.count_nonzero(painted != IGNORE) < SHARE * np.count_nonzero(ids != IGNORE):
        if (weights := (aim() * (painted == IGNORE)).ravel().astype(float)).any():
            y, x = divmod(int(generator.choice(ids.size, p=weights / weights.sum())), ids.shape[1])
            angle = generator.uniform(0, math.pi)
            half = LENGTH * side / 2 * np.array([math.cos(angle), math.sin(angle)])
            ends = (np.rint(np.array([x, y]) + each).astype(int).tolist() for each in (-half, half))
            brush = cv2.line(np.zeros_like(ids), *ends, 1, max(1, round(WIDTH * side)))
            painted[(brush > 0) & (ids == ids[y, x])] = ids[y, x]
    return painted
