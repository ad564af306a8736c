"""Unrelated pictures, in the formats that their names say."""

from pathlib import Path

import cv2
import numpy as np
from PIL import Image

WIDE, UPRIGHT = (72, 96), (96, 72)


def photo(seed, size=WIDE):
    return cv2.resize(np.random.default_rng(seed).integers(0, 255, (8, 8, 3), np.uint8), size[::-1])


def write_photos(folder, names, upright=()):
    """`upright` are the positions of those that are higher than wide."""
    files = [Path(folder, name) for name in names]
    for k, file in enumerate(files):
        file.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(photo(k, UPRIGHT if k in upright else WIDE)).save(file, quality=95)
    return files
