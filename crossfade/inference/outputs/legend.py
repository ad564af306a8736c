"""Name the classes of an overlay, along its lower edge."""

from collections.abc import Sequence
from functools import lru_cache
from typing import final

import numpy as np
from PIL import Image, ImageDraw

from crossfade.data.rest import rest_class
from crossfade.data.visualization import BACKGROUND, INK
from crossfade.media.fonts import drawn_name, font_for
from crossfade.models.checkpoint_io import Model

MIN_SIDE = 160
"""A picture with a shorter side has no room for a legend."""
MAX_ROWS = 3

Entry = tuple[str, tuple[int, ...]]


@final
class Legend:
    """The classes of some models that have been seen so far, so that the legend of a video does not flicker."""

    def __init__(self, models: Sequence[Model]) -> None:
        self._models = [(model, rest_class(model.classes)) for model in models]
        self._entries: dict[Entry, None] = {}

    def draw(self, image: np.ndarray, labels: Sequence[np.ndarray]) -> None:
        """Draw on a picture (H, W, 3) that shows each model's `labels`; new classes come last, the largest first."""
        if min(image.shape[:2]) < MIN_SIDE:
            return
        for (model, rest), ids in zip(self._models, labels, strict=True):
            pixels = np.bincount(ids[::4, ::4].ravel())
            for k in np.argsort(-pixels)[: np.count_nonzero(pixels)].tolist():
                if k != rest:
                    self._entries[drawn_name(model.classes[k], k), tuple(model.colors[k].tolist())] = None
        rows = _rows(tuple(self._entries), image.shape[1], max(11, min(image.shape[:2]) // 40))
        for k, row in enumerate(rows, -len(rows)):
            image[k * len(row) :][: len(row), : row.shape[1]] = row


@lru_cache(1)
def _rows(entries: Sequence[Entry], width: int, size: int) -> list[np.ndarray]:
    rows: list[np.ndarray] = []
    for name, color in entries:
        font, margin = font_for(name, size), size // 4
        chip = Image.new("RGB", (min(width, round(font.getlength(name)) + 2 * size), size + 2 * margin), INK)
        pen = ImageDraw.Draw(chip)
        pen.rectangle((margin, margin, margin + size - 1, margin + size - 1), color, BACKGROUND)
        pen.text((1.5 * size, chip.height / 2), name, BACKGROUND, font, "lm")
        fits = rows and rows[-1].shape[1] + chip.width <= width
        rows.append(np.hstack([rows.pop(), np.asarray(chip)]) if fits else np.asarray(chip))
    return rows[:MAX_ROWS]
