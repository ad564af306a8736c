"""The mean color and the contrast of frames, which can be given to a frame of another domain."""

from typing import NamedTuple, Self

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain

MEASURED_FRAMES = 40
"""The most frames of a domain whose colors are averaged."""


class Colors(NamedTuple):
    """The mean (3,) of a frame, and its standard deviation from that. One deviation for all channels keeps the hues."""

    mean: NDArray[np.float64]
    contrast: float

    @classmethod
    def of(cls, image: NDArray[np.uint8]) -> Self:
        """Measure a frame (H, W, 3)."""
        mean, deviations = cv2.meanStdDev(image)
        return cls(np.ravel(mean).astype(np.float64), float(np.sqrt(np.square(deviations).mean())))

    @classmethod
    def of_domain(cls, domain: Domain) -> Self:
        """Average over some frames of a domain."""
        places = [(video, k) for video in domain.videos for k in range(len(video.frames))]
        found = [cls.of(domain.image(*place)) for place in spread_evenly(places, MEASURED_FRAMES)]
        return cls(np.mean([each.mean for each in found], 0), float(np.mean([each.contrast for each in found])))

    def given_to(self, image: NDArray[np.uint8]) -> NDArray[np.uint8]:
        """Shift and scale a frame (H, W, 3) to these colors."""
        own = self.of(image)
        changed = (image - own.mean) * self.contrast / max(1.0, own.contrast) + self.mean
        return np.asarray(changed.round().clip(0, 255), np.uint8)
