"""Simulate the strokes that a person brushes over a frame, who sees no model's masks."""

import math

import cv2
import numpy as np

from crossfade.data.clip import IGNORE

SHARE = 0.02
"""The share of a frame's pixels that the strokes cover."""
WIDTH, LENGTH = 0.012, 0.12
"""Of a stroke, as shares of the frame's mean side."""


def strokes(ids: np.ndarray, generator: np.random.Generator) -> np.ndarray:
    """Keep the class ids (H, W) under straight strokes, which go to each class in turn and end at its border."""
    side, painted = math.sqrt(ids.size), np.full_like(ids, IGNORE)
    classes, wanted = [k for k in np.unique(ids) if k != IGNORE], SHARE * np.count_nonzero(ids != IGNORE)
    while np.count_nonzero(painted != IGNORE) < wanted:
        free = ids == classes[0]
        free &= painted == IGNORE
        if free.any():
            middle, angle = generator.choice(np.argwhere(free))[::-1], generator.uniform(0, math.pi)
            half = LENGTH * side / 2 * np.array([math.cos(angle), math.sin(angle)])
            ends = (np.rint(middle + each).astype(int).tolist() for each in (-half, half))
            brush = cv2.line(np.zeros_like(ids), *ends, 1, max(1, round(WIDTH * side)))
            painted[free & (brush > 0)] = classes[0]
        classes = [*classes[1:], classes[0]]
    return painted
