"""What a distilled model costs and gains, without labels: its agreement with the large model, and both speeds."""

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Self

import numpy as np
import torch

from crossfade.core.spacing import spread_evenly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, fitted_size, resize_frame
from crossfade.evaluation.changes import COMPARED_FRAMES, MIN_CLASS_SHARE
from crossfade.inference.stream import Segmenter
from crossfade.inference.together import segment_places
from crossfade.models.checkpoint_io import Model

TIMED_FRAMES = 24
"""The number of frames on which each model is timed."""
MIN_AGREEMENT = 0.5
"""A class with less counts as lost."""


@dataclass(frozen=True)
class Tradeoff:
    """A small model beside the large one that it has learned from.

    Attributes:
        frames: the number of held-out frames that they were compared on.
        agreement: class → the IoU of their masks, in [0, 1]; None if the large model hardly finds it there.
        speeds: the frames a second of the large and of the small model, without reading and writing files.
    """

    frames: int
    agreement: Mapping[str, float | None]
    speeds: tuple[float, float]

    @classmethod
    def of(cls, large: Model, small: Model, held_out: Domain, video: Iterable[np.ndarray], device: str | None) -> Self:
        """Compare the masks on some frames of a domain, and the speeds on the first frames of a video."""
        places = [(clip, k) for clip in held_out.videos for k in range(len(clip.frames))]
        places = spread_evenly(places, COMPARED_FRAMES)
        found, wanted = segment_places([small, large.without_memory()], held_out, places, device)
        agreement = _agreement(found, wanted, large.classes)
        frames = [resize_frame(each, fitted_size(each.shape[:2], large.size)) for each in islice(video, TIMED_FRAMES)]
        return cls(len(places), agreement, (_speed(large, frames, device), _speed(small, frames, device)))

    def sentences(self) -> list[str]:
        """Give both speeds and each class's agreement, and name the classes that are lost or were not compared."""
        known = {name: iou for name, iou in self.agreement.items() if iou is not None}
        listed = ", ".join(f"{name} {iou:.0%}" for name, iou in known.items())
        said = [
            f"In PyTorch on this machine, the distilled model segments {self.speeds[1]:.1f} frames a second, and the "
            f"adapted one {self.speeds[0]:.1f}.",
            f"The IoU between their masks on {self.frames} of the held-out frames is: {listed}. In new scenes, it can "
            "be far lower.",
        ]
        if lost := [name for name, iou in known.items() if iou < MIN_AGREEMENT]:
            said.append(
                f"The distilled model loses {', '.join(lost)}: use the adapted model, or add footage that shows more "
                "of these classes."
            )
        if absent := [name for name in self.agreement if name not in known]:
            said.append(f"Not compared, because the adapted model hardly finds them there: {', '.join(absent)}.")
        return said


def _agreement(found: np.ndarray, wanted: np.ndarray, classes: Sequence[str]) -> dict[str, float | None]:
    """Return each class's IoU between class ids (N, H, W); None for one that `wanted` hardly shows."""
    matrix = ConfusionMatrix(len(classes))
    matrix.update(torch.from_numpy(found), torch.from_numpy(wanted))
    # A few stray pixels, which the small model is right to leave out, are not a lost class.
    return {
        name: iou if (wanted == k).mean((1, 2)).max() >= MIN_CLASS_SHARE else None
        for k, (name, iou) in enumerate(zip(classes, matrix.iou().tolist(), strict=True))
    }


def _speed(model: Model, frames: Sequence[np.ndarray], device: str | None) -> float:
    segmenter = Segmenter(model, device, runtime=None, overlap=True)
    list(segmenter(frames[:1]))  # the first frame also converts the network
    began = time.perf_counter()
    return sum(1 for _ in segmenter(frames)) / (time.perf_counter() - began)
