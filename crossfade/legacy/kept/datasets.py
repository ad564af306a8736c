"""Deprecated interfaces of release 0.1.0: the constructor of `Survey`, and the renderer's texture of joints."""

import numpy as np

from crossfade.datasets.footage.survey import Survey
from crossfade.renderer.texture import Floats, Surface, hashed


def survey(self: Survey, indices: np.ndarray, times: np.ndarray, change: np.ndarray) -> None:
    """Initialize a `Survey` without `motion`, for which the mean frame difference `change` is used."""
    Survey.__init__(self, indices, times, change, motion=change)


def joints(
    self: Surface, u: Floats, v: Floats, size: tuple[float, float], width: float, amount: float, bond: float = 0.0
) -> None:
    """Darken a rendered surface along the joints between slabs or bricks, at the texture coordinates `u` and `v`.

    `size` is that of one brick, `width` that of a joint, and `amount` the strength of the darkening. Each row is
    shifted against the previous one by the fraction `bond` of a brick's length.
    """
    row = np.floor(v / size[1])
    across = (u + row * (bond * size[0])) / size[0]
    du, dv = (across - np.rint(across)) * size[0], (v / size[1] - np.rint(v / size[1])) * size[1]
    cover = np.maximum(self.line(du, width), self.line(dv, width))
    stone = hashed(np.floor(across).astype(np.int32), row.astype(np.int32), 3) - np.float32(0.5)
    fade = np.clip(1.5 - self.footprint / size[1], 0, 1)
    self.tint((1 - amount * self.contrast * cover) * (1 + 0.3 * self.contrast * stone * fade))
