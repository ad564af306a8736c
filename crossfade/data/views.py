"""Domains that show the frames of another domain changed: zoomed in, or in a target's colors at a random scale."""

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from random import Random
from typing import Any, Self, final

import numpy as np
import torch

from crossfade.data.dataset import Domain, Place, frame_to_tensor, resize_frame, resize_labels
from crossfade.data.manifest import Video
from crossfade.data.transforms.target_style import match_histograms

MARGIN = 1 / 8
"""What a zoomed frame loses on each side."""
SCALES = 0.4, 1.2
"""The range of a restyled frame's scale. It mostly shrinks, because a training's own zoom mostly enlarges."""
RECOLORED = 0.75
"""The share of the restyled frames that get a target frame's histograms."""
STYLES = 200
"""A source with fewer frames is repeated up to this many, or a training would learn its few random styles."""


@final
class Zoomed(Domain):
    """A domain of whose frames only the middle is read, at the same size. Labels need `zoomed_labels`."""

    @classmethod
    def of(cls, domain: Domain) -> Self:
        """Zoom into a domain."""
        return cls(**_without_optical_flow(domain))

    def image(self, video: Video, k: int) -> np.ndarray:
        """See Domain."""
        return resize_frame(_middle(super().image(video, k)), self.size)


def zoomed_labels(ids: np.ndarray) -> np.ndarray:
    """Change class ids (H, W) as `Zoomed` changes their frame."""
    return resize_labels(_middle(ids), (ids.shape[0], ids.shape[1]))


@final
@dataclass(frozen=True)
class Restyled(Domain):
    """A labeled source in which each frame has a random scale, and most have the colors of a random target frame.

    A shrunk frame is tiled. A crop then shows more of the scene, which a zoom after the crop cannot do.

    Attributes:
        templates: samples (h, w, 3) uint8 of the pixels of target frames.
    """

    templates: Sequence[np.ndarray] = ()
    seed: int = 0

    @classmethod
    def of(cls, source: Domain, target: Domain, places: Sequence[Place], seed: int) -> Self:
        """Restyle a source after some frames of a target."""
        stride = max(1, min(target.size) // 128)  # averaging pixels would narrow the histograms
        templates = [target.image(*place)[::stride, ::stride].copy() for place in places]
        return cls(**_without_optical_flow(source), templates=templates, seed=seed)

    @property
    def videos(self) -> tuple[Video, ...]:
        """The source's videos, and copies of them whose names give them other styles."""
        own = super().videos
        labeled = sum(frame.label is not None for video in own for frame in video.frames)
        copies = range(1, STYLES // max(1, labeled))
        return (*own, *(replace(video, name=f"{video.name} style {k}") for k in copies for video in own))

    def image(self, video: Video, k: int) -> np.ndarray:
        """See Domain."""
        size, template = self._draw(video, k)
        image, frame = frame_to_tensor(super().image(video, k), size)
        if template is not None:
            _, colors = frame_to_tensor(template, template.shape[:2])
            image = (255 * match_histograms(frame[None], colors)[0, 0]).round().to(torch.uint8).movedim(0, 2).numpy()
        return self._tiled(image)

    def label_of(self, video: Video, k: int) -> np.ndarray:
        """See Domain."""
        return self._tiled(resize_labels(super().label_of(video, k), self._draw(video, k)[0]))

    def _draw(self, video: Video, k: int) -> tuple[tuple[int, int], np.ndarray | None]:
        """Draw a frame's size and template, which are the same in every process."""
        random = Random(f"{self.seed} {video.name} {k}")
        scale = SCALES[0] * (SCALES[1] / SCALES[0]) ** random.random()
        template = random.choice(self.templates) if random.random() < RECOLORED else None
        return (round(scale * self.size[0]), round(scale * self.size[1])), template

    def _tiled(self, pixels: np.ndarray) -> np.ndarray:
        for axis, side in enumerate(self.size):
            pixels = pixels.take(np.arange(side) + (pixels.shape[axis] - side) // 2, axis, mode="wrap")
        return pixels


def _middle(pixels: np.ndarray) -> np.ndarray:
    top, left = (int(MARGIN * side) for side in pixels.shape[:2])
    return pixels[top : pixels.shape[0] - top, left : pixels.shape[1] - left]


def _without_optical_flow(domain: Domain) -> dict[str, Any]:
    return {each.name: getattr(domain, each.name) for each in fields(Domain)} | {"optical_flow": None}
