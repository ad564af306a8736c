"""Choose colors for overlays that are easy to tell apart."""

from collections.abc import Collection
from itertools import product

import cv2
import numpy as np

MIN_DISTANCE, MIN_CHROMA = 40.0, 30.0
"""In CIELAB: how far a color has to be from the others, and from gray, which an overlay hardly shows."""


def distinct_colors(colors: np.ndarray, fixed: Collection[int]) -> np.ndarray:
    """Replace those of some colors (K, 3) that are gray or like another one, except at the positions `fixed`."""
    choices = np.array([color for color in product(range(0, 256, 32), repeat=3) if max(color) >= 128], np.uint8)
    choices = choices[np.hypot(*_lab(choices)[:, 1:].T) >= MIN_CHROMA]
    colors, settled = colors.copy(), [*fixed]

    def distances(others: np.ndarray) -> np.ndarray:
        apart = np.linalg.norm(_lab(others)[:, None] - _lab(colors)[settled], axis=2)
        return np.asarray(apart.min(1, initial=np.inf))

    for k, (_, *hue) in enumerate(_lab(colors)):
        if k not in fixed and np.hypot(*hue) >= MIN_CHROMA and distances(colors[[k]])[0] >= MIN_DISTANCE:
            settled.append(k)
    for k in sorted({*range(len(colors))} - {*settled}):
        colors[k] = choices[distances(choices).argmax()]
        settled.append(k)
    return colors


def _lab(colors: np.ndarray) -> np.ndarray:
    return np.asarray(cv2.cvtColor(colors[None].astype(np.float32) / 255, cv2.COLOR_RGB2LAB)[0])
