"""What the vote leaves in doubt: the classes of which credible candidates find many disputed regions."""

from collections import Counter
from collections.abc import Sequence

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.data import visualization
from crossfade.data.dataset import Domain, Place, resize_labels
from crossfade.media.fonts import drawn_name
from crossfade.teachers.overview import PREVIEW, labeled_places
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.disputes import Dispute, Disputes
from crossfade.teachers.vote.predictions import Predict, grid_of

MUCH, NOTICEABLE = 1 / 3, 0.002
"""A class is in doubt if this share of what a candidate finds of it is disputed, and this share of all pixels."""
ASKED, MIN_GROUP = 5, 0.02
"""The most examples, and the smallest share of its class that the group of one must have."""
SIDE, OUTLINE = 240, (255, 0, 255)
"""The size of an example's picture, and the color of its outline."""


def open_doubts(disputes: Disputes, vote: Vote) -> list[Dispute]:
    """Return the largest region of each of the largest groups that are in doubt, and that no answer has settled.

    A credible candidate has found such a region, and another one misses it, or the vote rejects it.
    """
    areas: Counter[tuple[str, int]] = Counter()
    regions, credible, rejected = [], vote.credible, {*disputes.rejected(vote.config.false_likeness)}
    for each in disputes.regions:
        is_disputed = each in rejected or not credible.isdisjoint(each.missed_by)
        if each.answer is None and each.candidate in credible and is_disputed:
            areas[each.candidate, each.label] += each.area
            regions.append(each)
    shares: dict[int, float] = {}
    largest: dict[int, Dispute] = {}
    for each in regions:
        found = disputes.areas[each.candidate]
        if areas[each.candidate, each.label] >= max(MUCH * found[each.label], NOTICEABLE * sum(found)):
            shares[each.group] = shares.get(each.group, 0) + each.area / found[each.label]
            largest.setdefault(each.group, each)
    groups = sorted(shares, key=lambda group: -shares[group])
    return [largest[group] for rank, group in enumerate(groups[:ASKED]) if not rank or shares[group] >= MIN_GROUP]


def doubt_notes(doubts: Sequence[Dispute], classes: Sequence[str]) -> list[str]:
    """Warn of some doubts, in at most one note."""
    names = ", ".join(dict.fromkeys(classes[each.label] for each in doubts))
    note = (
        f"Many regions of {names} are disputed, so the vote may be wrong. Check the examples at the end of "
        f"{PREVIEW}. To settle them, label a few frames, or answer the first questions of crossfade review "
        "on a result of crossfade adapt."
    )
    return [note] if doubts else []


def draw_doubts(doubts: Sequence[Dispute], predict: Predict, labeled: Domain, places: Sequence[Place]) -> np.ndarray:
    """Outline each region in its surroundings, under its supposed class and that of the pseudo-labels."""
    names = {k: drawn_name(name, k) for k, name in enumerate(labeled.label_space.classes)}
    pictures, with_labels = [], {video.frames[k].image: (video, k) for video, k in labeled_places(labeled)}
    for each in doubts:
        video, k = places[each.frame]
        place, own = with_labels[video.frames[k].image], labeled.undistorted(video)
        cells = each.mask(predict(place, False).masks(grid_of(labeled.size))[each.candidate])
        mask = resize_labels(cells.view(np.uint8), own.size)
        voted = int(np.bincount(own.label_of(*place)[mask > 0], minlength=1).argmax())
        picture = _outlined(own.image(*place), mask)
        pictures.append(visualization.captioned(picture, f"The vote says: {names.get(voted, 'no label')}"))
    row = visualization.strip(pictures, [f"{names[each.label]}?" for each in doubts])
    return visualization.captioned(row, "Disputed regions")


def _outlined(image: NDArray[np.uint8], mask: NDArray[np.uint8]) -> np.ndarray:
    left, top, width, height = cv2.boundingRect(mask)
    scale = SIDE / max(1.5 * width, 1.5 * height, len(image) / 4)
    centers = left + width / 2, top + height / 2
    matrix = np.column_stack([scale * np.eye(2), SIDE / 2 - scale * np.array(centers)])
    picture, inside = (cv2.warpAffine(each, matrix, (SIDE, SIDE)) for each in (image, mask))
    contours, _ = cv2.findContours(inside, cv2.RETR_EXTERNAL, cv2.CHAIN_APPROX_SIMPLE)
    return cv2.drawContours(picture, contours, -1, OUTLINE, 1)
