"""Measure how much the predictions of models flicker."""

from collections.abc import Sequence
from typing import final

import numpy as np
import torch

from crossfade.data.dataset import fitted_size, resize_frame, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.inference.stream import estimated_optical_flow
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.warp import warp_labels

SIZE = (192, 256)
"""About the height and width at which flicker is measured."""
MIN_FOLLOWED_SHARE = 0.6
"""Optical flow follows less than half of the pixels between unrelated photos, and over 80 % in video."""


@final
class Flicker:
    """Counts the pixels whose class changes along the optical flow from one frame to the next."""

    def __init__(self, models: int = 2) -> None:
        # No model uses Farnebäck's flow, so none is favored by it.
        self._between = estimated_optical_flow(OpticalFlowConfig(estimator="farneback"), "cpu")
        self._previous: tuple[np.ndarray, list[torch.Tensor]] | None = None
        self._changed, self._followed = [0] * models, 0
        self._pixels = 0

    def add(self, frame: np.ndarray, labels: Sequence[np.ndarray]) -> None:
        """Take the next frame (H, W, 3) and each model's class ids (H, W) for it."""
        size = fitted_size((frame.shape[0], frame.shape[1]), SIZE)
        small = resize_frame(frame, size)
        now = [torch.tensor(resize_labels(each, size))[None].long() for each in labels]
        if self._previous is not None:
            flow = self._between(small, self._previous[0])
            for k, earlier in enumerate(self._previous[1]):
                warped = warp_labels(earlier, flow, IGNORE)
                self._changed[k] += int(((warped != now[k]) & (warped != IGNORE)).sum())
            self._followed += int((warped != IGNORE).sum())
            self._pixels += warped.numel()
        self._previous = small, now

    def shares(self) -> tuple[float, ...] | None:
        """Return each model's share of changes among the pixels that could be followed; None if there were few."""
        if self._followed <= MIN_FOLLOWED_SHARE * self._pixels:
            return None
        return tuple(changed / self._followed for changed in self._changed)
