"""Warp a true label onto the neighbors of its frame, so that they can be trained on too."""

from collections.abc import Iterable, Iterator

import numpy as np
import torch

from crossfade.data.label_space import IGNORE
from crossfade.inference.stream import estimated_optical_flow
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.warp import warp_labels
from crossfade.teachers.label import MIN_TRACKED_SHARE

REACH = 3
"""The most frames in each direction, since the mistakes of the optical flow add up."""


def warped(ids: np.ndarray, image: np.ndarray, neighbors: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
    """Yield the class ids (H, W) of an image's neighbors, from the nearest, until the optical flow loses too much."""
    between, labels = estimated_optical_flow(OpticalFlowConfig(), "cpu"), torch.tensor(ids).long()[None]
    for neighbor in neighbors:
        labels, image = warp_labels(labels, between(neighbor, image), IGNORE), neighbor
        if (labels != IGNORE).sum() < MIN_TRACKED_SHARE * (ids != IGNORE).sum():
            return
        yield labels[0].to(torch.uint8).numpy()
