"""Draw the teacher's sheet: frames with pseudo-labels, what each class has won, and what none has claimed."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from textwrap import shorten

import cv2
import numpy as np

from crossfade.core.files import atomic_path, jpeg_bytes
from crossfade.core.spacing import spread_evenly
from crossfade.data import visualization
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.data.rest import rest_class
from crossfade.data.visualization import BACKGROUND, CUT_OUT_SIDE
from crossfade.media.fonts import can_draw, drawn_name
from crossfade.media.images import read_image
from crossfade.teachers.overview import labeled_places

COLUMNS, ROWS, HEIGHT = 4, 2, 240
"""How many frames the sheet shows, and their height in pixels."""
CUT_OUTS, CAPTION_LETTERS = 3, 50
"""How many cut-outs it shows of a class, and how many letters fit above them."""
GAP, SWATCH = 4, 12
"""The pixels between two pictures, and the width of a class's color."""


def write_preview(
    file: Path, labeled: Domain, words: Mapping[str, Sequence[str]], unclaimed: Path, *more: np.ndarray
) -> None:
    """Draw a domain's pseudo-labels, each class's `words`, the picture `unclaimed` if it exists, and any `more`."""
    space, places = labeled.label_space, labeled_places(labeled)
    shown = spread_evenly(places, COLUMNS * ROWS)
    rows = [_frames(labeled, shown[k : k + COLUMNS]) for k in range(0, len(shown), COLUMNS)]
    areas = np.stack([np.bincount(labeled.label_of(*place).ravel(), minlength=IGNORE + 1) for place in places], 1)
    rest, cards = rest_class(space.classes), []
    for k, name in enumerate(space.classes):
        winning = [places[n] for n in np.flatnonzero(areas[k] > areas[k].max() / 4)]
        if winning or name in words:
            color = BACKGROUND if k == rest else space.overlay_colors[k]
            card = _card([_largest_area(labeled, place, k) for place in spread_evenly(winning, CUT_OUTS)], color)
            if words:
                read = f"read as: {drawn}" if (drawn := "; ".join(filter(can_draw, words.get(name, ())))) else ""
                card = visualization.captioned(card, shorten(read, CAPTION_LETTERS, placeholder=" ..."))
            title = drawn_name(name, k) + (" (not painted)" if k == rest else "") + ("" if winning else " (not found)")
            cards.append(visualization.captioned(card, title))
    rows += [np.hstack(cards[k : k + COLUMNS]) for k in range(0, len(cards), COLUMNS)]
    sheet = visualization.stacked(rows, 2 * GAP)
    if unclaimed.is_file():
        heading = visualization.captioned(sheet[:0], "The largest things that no class has claimed")
        sheet = visualization.stacked([sheet, heading, read_image(unclaimed.parent, unclaimed.name)])
    with atomic_path(file) as temporary:
        temporary.write_bytes(jpeg_bytes(visualization.stacked([sheet, *more]), 90))


def _frames(labeled: Domain, places: Sequence[Place]) -> np.ndarray:
    """Paint the labels over gray frames, whose own colors would mix with those of the classes."""
    space, painted = labeled.label_space, []
    for place in places:
        own = labeled.undistorted(place[0])
        gray = cv2.cvtColor(cv2.cvtColor(own.image(*place), cv2.COLOR_RGB2GRAY), cv2.COLOR_GRAY2RGB)
        painted.append(visualization.overlay(gray, own.label_of(*place), space.overlay_colors, 0.6, space.classes))
    return visualization.strip(
        painted, [video.name + f", frame {k}" * (len(video.frames) > 1) for video, k in places], HEIGHT
    )


def _largest_area(labeled: Domain, place: Place, k: int) -> np.ndarray:
    """Cut out the largest connected area of class `k` in a frame."""
    labeled = labeled.undistorted(place[0])
    _, areas, boxes, _ = cv2.connectedComponentsWithStats((labeled.label_of(*place) == k).astype(np.uint8))
    return visualization.cut_out(labeled.image(*place), areas == 1 + boxes[1:, cv2.CC_STAT_AREA].argmax())


def _card(cut_outs: Sequence[np.ndarray], color: Sequence[int]) -> np.ndarray:
    """Put a class's color and its cut-outs side by side."""
    card = np.full((CUT_OUT_SIDE, SWATCH + CUT_OUTS * (CUT_OUT_SIDE + GAP), 3), BACKGROUND, np.uint8)
    card[:, :SWATCH] = color
    for k, picture in enumerate(cut_outs):
        card[:, SWATCH + k * (CUT_OUT_SIDE + GAP) :][:, :CUT_OUT_SIDE] = visualization.fit(picture, CUT_OUT_SIDE)
    return card
