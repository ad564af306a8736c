"""Noise for procedural textures: precomputed tiles with mipmaps, each read with one look-up."""

from dataclasses import dataclass
from functools import cache

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.renderer.geometry import Array, Floats, Mask

SIZE = 512
TEXEL = 0.02
"""Size of a texel, meters; a tile repeats after 10 m."""
LEVELS = 9
GRAIN, BLOTCH, CLUMP = range(3)
"""The kinds of noise: fine grain, large soft blotches, and clumps of the size of a few leaves."""
OFFSETS = np.array([sum((SIZE >> k) ** 2 for k in range(level)) for level in range(LEVELS)], np.int32)
OCTAVES = {
    GRAIN: ((1, 1.0), (2, 0.8), (4, 0.7), (8, 0.5)),
    BLOTCH: ((16, 0.5), (32, 0.8), (64, 1.0), (128, 0.8)),
    CLUMP: ((8, 1.0), (4, 0.3)),
}


def _upsample(values: Array, factor: int) -> Array:
    """Upsample a periodic grid by `factor` with bilinear interpolation."""
    for _ in range(2):  # along the rows, then along the columns
        following = np.roll(values, -1, 0)
        steps = [values + (following - values) * (k / factor) for k in range(factor)]
        values = np.stack(steps, 1).reshape(-1, values.shape[1]).T
    return values


@cache
def tiles() -> Array:
    """Generate the grain, blotch and clump noise tiles, with zero mean and unit variance.

    Each row of the result holds one tile, flattened and followed by its mipmap levels.
    """
    rng = np.random.default_rng(20240229)
    kinds = []
    for octaves in OCTAVES.values():
        tile = np.zeros((SIZE, SIZE), np.float32)
        for factor, weight in octaves:
            grid = rng.standard_normal((SIZE // factor, SIZE // factor), dtype=np.float32)
            tile += np.float32(weight) * _upsample(grid, factor)
        tile = (tile - tile.mean()) / tile.std()
        levels = []
        for _ in range(LEVELS):
            levels.append(tile.ravel())
            tile = (tile[::2, ::2] + tile[1::2, ::2] + tile[::2, 1::2] + tile[1::2, 1::2]) / 4
        kinds.append(np.concatenate(levels))
    return np.stack(kinds)


def noise(kind: int, u: Floats, v: Floats, footprint: Floats | float = TEXEL) -> Array:
    """Sample noise at the texture coordinates (u, v), from the mipmap level of a pixel's footprint (all in meters)."""
    level = np.minimum(np.log2(np.maximum(footprint, TEXEL) * (1 / TEXEL)).astype(np.int32), LEVELS - 1)
    size = SIZE >> level
    column = (np.floor(u * (1 / TEXEL)).astype(np.int32) >> level) & (size - 1)
    row = (np.floor(v * (1 / TEXEL)).astype(np.int32) >> level) & (size - 1)
    return tiles()[kind].take(OFFSETS.take(level) + row * size + column)


def clumps(u: Floats, v: Floats) -> Array:
    """Sample the clump noise without mipmapping, so that holes in foliage do not change with distance."""
    column = np.floor(u * (1 / TEXEL)).astype(np.int32) & (SIZE - 1)
    row = np.floor(v * (1 / TEXEL)).astype(np.int32) & (SIZE - 1)
    return tiles()[CLUMP][row * SIZE + column]


@cache
def _instance_randoms() -> Array:
    return np.random.default_rng(7).random((1024, 8), dtype=np.float32)


def character(seed: NDArray[np.int32]) -> Array:
    """Look up eight fixed uniform random numbers, (n, 8), for each instance `seed` (n,), to vary its appearance."""
    return _instance_randoms().take(seed & 1023, axis=0)


def hashed(a: NDArray[np.integer], b: NDArray[np.integer], c: NDArray[np.integer] | int) -> Array:
    """Hash triples of integers to pseudo-random numbers in [0, 1)."""
    h = a.astype(np.uint32) * np.uint32(0x8DA6B343) ^ b.astype(np.uint32) * np.uint32(0xD8163841)
    h ^= np.asarray(c).astype(np.uint32) * np.uint32(0xCB1AB31F)
    h ^= h >> np.uint32(15)
    h *= np.uint32(0x2C1B3C6D)
    h ^= h >> np.uint32(12)
    h *= np.uint32(0x297A2D39)
    h ^= h >> np.uint32(15)
    return (h >> np.uint32(8)).astype(np.float32) * np.float32(1 / 16777216)


@dataclass
class Surface:
    """A batch of n visible surface points of one material, which a texture function modifies in place.

    Attributes:
        u, v, w: (n,) texture coordinates, meters.
        color: (n, 3) linear albedo; textures change it in place.
        gloss: (n,) how strongly they reflect, in [0, 1]; changed in place.
        glow: (n,) how much light they emit; changed in place.
        seed: (n,) seed of the instance, see `Mesh`.
        footprint: (n,) size of a pixel on the surface, meters.
        upright: (n,) whether the surface is steep.
        contrast: factor on the contrast of textures; 1 is realistic, and 0 removes the texture noise.
        half: half the width of the carriageway, meters; `lane`: width of one direction of the road.
        slabs: length and width of the slabs of sidewalks, meters; None: sidewalks are of asphalt.
        rich: whether to add details that only the rendering style "varied" has, such as merchandise in shop windows and
            arrows on the road.
    """

    u: Floats
    v: Floats
    w: Floats
    color: Floats
    gloss: Floats
    glow: Floats
    seed: NDArray[np.int32]
    footprint: Floats
    upright: Mask
    contrast: float | Floats
    half: float
    lane: float
    slabs: tuple[float, float] | None = (0.9, 0.6)
    rich: bool = False

    def grain(self, amount: float, scale: float = 1.0) -> Floats:
        """Return color factors (n,) around 1 with fine noise of strength `amount`."""
        u = (self.u + 0.6 * self.w + 0.37 * (self.seed & 255)) * np.float32(scale)
        v = (self.v + 0.8 * self.w) * np.float32(scale)
        return 1 + amount * self.contrast * noise(GRAIN, u, v, self.footprint * np.float32(scale))

    def blotches(self, amount: float, scale: float = 1.0) -> Floats:
        """Return color factors (n,) around 1 with large, soft noise of strength `amount`."""
        u = (self.u + 0.6 * self.w + 0.73 * (self.seed & 255)) * np.float32(scale)
        v = (self.v + 0.8 * self.w) * np.float32(scale)
        return 1 + amount * self.contrast * noise(BLOTCH, u, v, self.footprint * np.float32(scale))

    def tint(self, factor: Floats) -> None:
        """Multiply the color by a factor (n,)."""
        self.color *= np.maximum(factor, 0.05)[:, None]

    def paint(self, where: Mask, color: tuple[float, float, float]) -> None:
        """Set the color of the points that the mask `where` (n,) selects to `color`."""
        self.color[where] = color

    def line(self, position: Floats, width: float) -> Floats:
        """Return the anti-aliased coverage, in [0, 1], of points at the distance `position` from a line of `width`."""
        soft = np.maximum(self.footprint, 0.01)
        cover = np.clip((width / 2 - np.abs(position)) / soft + 0.5, 0, 1)
        return cover * np.minimum(1, width / soft)

    def joints(self, u: Floats, v: Floats, size: tuple[float, float], width: float, amount: float) -> None:
        """Draw the dark joints of slabs or bricks; each row is offset by half a length from the previous one."""
        row = np.floor(v / size[1])
        across = (u + row * (0.5 * size[0])) / size[0]
        du, dv = (across - np.rint(across)) * size[0], (v / size[1] - np.rint(v / size[1])) * size[1]
        cover = np.maximum(self.line(du, width), self.line(dv, width))
        stone = hashed(np.floor(across).astype(np.int32), row.astype(np.int32), 3) - np.float32(0.5)
        fade = np.clip(1.5 - self.footprint / size[1], 0, 1)
        self.tint((1 - amount * self.contrast * cover) * (1 + 0.3 * self.contrast * stone * fade))
