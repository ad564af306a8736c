"""Masks by which a model keeps the classes that the labeled frames of its fine-tuning say little about.

The source alone does not keep them, because they look different there. So the model labels a few frames that show
them. Only these objects and their surroundings count: the rest would repeat the mistakes that the labels correct, and
an object without its surroundings would grow.
"""

import math
from collections.abc import Iterable, Iterator
from pathlib import Path

import cv2
import numpy as np
import torch
from numpy.typing import NDArray

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import ClipDataset, Domain, Place, resize_labels
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.label import write_labels
from crossfade.teachers.model import probabilities
from crossfade.teachers.overview import labeled_places

MIN_SHOWN = 0.25
"""A class is hardly shown if its area in the labeled frames is below this share of that in the pseudo-labels."""
FRAMES = 6
"""How many frames the model labels."""
MARGIN = 0.04
"""The width of an object's surroundings, as a share of the frame's mean side."""


def hardly_shown(labeled: Domain, pseudo_labeled: Domain, network: VideoNetwork) -> list[int]:
    """List the classes of the pseudo-labels that neither the labels nor the network find on the labeled pixels.

    A class that only the network finds there is a mistake, which the fine-tuning should unlearn.
    """
    least = MIN_SHOWN * _areas(pseudo_labeled).mean(0)
    scarce = np.flatnonzero(_areas(labeled).mean(0) < least).tolist()
    if not scarce:
        return []

    def count(place: Place) -> NDArray[np.int64]:
        ids = resize_labels(_masks(network, labeled, place), labeled.size)
        return np.bincount(ids[labeled.label_of(*place) != IGNORE], minlength=len(least))

    found = np.mean([count(place) for place in labeled_places(labeled)], 0)
    return [k for k in scarce if found[k] < least[k]]


def rehearsed(pseudo_labeled: Domain, classes: list[int], network: VideoNetwork, folder: Path) -> Domain:
    """Label the surroundings of some classes in the frames that show the most of them; `folder` gets the masks."""
    areas, places = _areas(pseudo_labeled)[:, classes], labeled_places(pseudo_labeled)
    shares = (areas / areas.sum(0)).sum(1)
    chosen = [places[k] for k in np.argsort(-shares, kind="stable")[:FRAMES] if shares[k]]

    def label_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        for place in missing:
            ids = _masks(network, pseudo_labeled, place)
            stored = pseudo_labeled.undistorted(place[0]).label_of(*place)
            yield np.where(_widened(np.isin(ids, classes) | np.isin(stored, classes)), ids, np.uint8(IGNORE))

    return write_labels(label_all, pseudo_labeled, chosen, folder)


def _areas(domain: Domain) -> NDArray[np.int64]:
    return ClipDataset(domain, labels=True).class_counts()


@torch.no_grad()
def _masks(network: VideoNetwork, domain: Domain, place: Place) -> NDArray[np.uint8]:
    found = probabilities(network.eval(), domain.undistorted(place[0]), place)
    return found.max(0).indices.to("cpu", torch.uint8).numpy()


def _widened(mask: NDArray[np.bool_]) -> NDArray[np.bool_]:
    side = 2 * round(MARGIN * math.sqrt(mask.size)) + 1
    return np.greater(cv2.dilate(mask.astype(np.uint8), np.ones((side, side), np.uint8)), 0)
