"""Boundary IoU (Cheng et al., CVPR 2021): the IoU of those pixels of a class that are near its border."""

import math

import cv2
import numpy as np
from numpy.typing import NDArray

WIDTH = 0.01
"""How near, as a fraction of the picture's diagonal."""


def boundary_counts(predicted: NDArray[np.uint8], truth: NDArray[np.uint8], classes: int) -> NDArray[np.int64]:
    """Count intersection and union (2, K) for class ids (H, W); pixels with another true id are ignored.

    Unlike in the paper, the picture's edge is no border: every model would be right there about sky and ground.
    """
    side, known = 2 * max(1, round(WIDTH * math.hypot(*truth.shape))) + 1, truth < classes
    square = np.ones((side, side), np.uint8)
    ours, theirs = (known & (cv2.morphologyEx(ids, cv2.MORPH_GRADIENT, square) > 0) for ids in (predicted, truth))
    both = np.bincount(truth[ours & theirs & (predicted == truth)], minlength=classes)
    either = np.bincount(np.r_[predicted[ours], truth[theirs]], minlength=classes)[:classes] - both
    return np.stack([both, either])
