"""Masks by which a model keeps the classes that the labeled frames of its fine-tuning say little about.

The source alone does not keep them, because they look different there. So the model labels a few frames that show
them. Only these objects and their surroundings count: the rest would repeat the mistakes that the labels correct, and
an object without its surroundings would grow. A class may also be rare in the labels because the person has removed
what the model mistook for it, so the masks are first corrected by these labels.
"""

import math
from collections.abc import Iterable, Iterator
from pathlib import Path

import cv2
import numpy as np
import torch
from numpy.typing import NDArray

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import ClipDataset, Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.label import write_labels
from crossfade.teachers.overview import labeled_places
from crossfade.teachers.residuals import Reading, Residuals, read_frame

MIN_SHOWN = 0.25
"""A class is hardly shown if its area in the labeled frames is below this share of that in the pseudo-labels."""
FRAMES = 6
"""How many frames the model labels, and how many of the person's correct it."""
MARGIN = 0.04
"""The width of an object's surroundings, as a share of the frame's mean side."""
SHARPNESS = 3.0
"""That of the residuals, which have to reach the same thing in other views."""


def hardly_shown(labeled: Domain, pseudo_labeled: Domain) -> list[int]:
    """List the classes of the pseudo-labels of which the labeled frames have little or nothing."""
    return np.flatnonzero(_areas(labeled).mean(0) < MIN_SHOWN * _areas(pseudo_labeled).mean(0)).tolist()


def rehearsed(
    labeled: Domain, pseudo_labeled: Domain, classes: list[int], network: VideoNetwork, folder: Path
) -> Domain:
    """Label the surroundings of some classes in the frames that show the most of them; `folder` gets the masks."""
    areas, places = _areas(pseudo_labeled)[:, classes], labeled_places(pseudo_labeled)
    shares = (areas / areas.sum(0)).sum(1)
    chosen = [places[k] for k in np.argsort(-shares, kind="stable")[:FRAMES] if shares[k]]

    def label_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        examples = spread_evenly(labeled_places(labeled), FRAMES)
        residuals = Residuals((_read(network, labeled, place) for place in examples), SHARPNESS)
        for place in missing:
            reading, stored = _read(network, pseudo_labeled, place)
            ids = residuals.corrected(reading).to(torch.uint8).numpy()
            yield np.where(_widened(np.isin(ids, classes) | np.isin(stored.numpy(), classes)), ids, np.uint8(IGNORE))

    return write_labels(label_all, pseudo_labeled, chosen, folder)


def _areas(domain: Domain) -> NDArray[np.int64]:
    return ClipDataset(domain, labels=True).class_counts()


def _read(network: VideoNetwork, domain: Domain, place: Place) -> tuple[Reading, torch.Tensor]:
    domain = domain.undistorted(place[0])
    return read_frame(network, domain, place), torch.tensor(domain.label_of(*place)).long()


def _widened(mask: NDArray[np.bool_]) -> NDArray[np.bool_]:
    side = 2 * round(MARGIN * math.sqrt(mask.size)) + 1
    return np.greater(cv2.dilate(mask.astype(np.uint8), np.ones((side, side), np.uint8)), 0)
