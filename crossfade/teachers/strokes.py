"""Complete frames that have only strokes, by the masks of a model that these strokes correct.

A network that learns from strokes alone sees no borders and little background, and lets everything grow. So the rest of
such a frame gets the model's own classes.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers.label import write_labels
from crossfade.teachers.overview import labeled_places
from crossfade.teachers.residuals import Reading, Residuals, read_frame

MIN_PAINTED = 0.5
"""A frame with a smaller share of labeled pixels has strokes. The gaps of a fuller mask were erased on purpose."""
SHARPNESS = 8.0
"""That of the residuals, which only have to reach the rest of the same frame."""


def with_completed_strokes(labeled: Domain, network: VideoNetwork, folder: Path) -> Domain:
    """Return a labeled domain with whole masks in place of its strokes; `folder` gets them, if there are any."""
    places = labeled_places(labeled)
    if not any(_is_strokes(labeled.label_of(*place)) for place in places):
        return labeled

    def complete_all(missing: Iterable[Place]) -> Iterator[NDArray[np.uint8]]:
        return (_completed(network, labeled.undistorted(place[0]), place) for place in missing)

    return write_labels(complete_all, labeled, places, folder)


def _is_strokes(ids: NDArray[np.uint8]) -> bool:
    return bool(0 < (ids != IGNORE).mean() < MIN_PAINTED)


def _completed(network: VideoNetwork, domain: Domain, place: Place) -> NDArray[np.uint8]:
    if not _is_strokes(ids := domain.label_of(*place)):
        return ids
    return corrected(read_frame(network, domain, place), torch.tensor(ids).long()).to(torch.uint8).numpy()


def corrected(reading: Reading, strokes: Tensor) -> Tensor:
    """Fill the gaps in the class ids (H, W) of a frame from a model's reading of it."""
    return torch.where(strokes != IGNORE, strokes, Residuals([(reading, strokes)], SHARPNESS).corrected(reading))
