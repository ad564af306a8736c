"""Finds the triangle that each pixel sees: a scan-line rasterizer without a loop over triangles.

A ray d through a pixel meets the triangle (v0, v1, v2) where d·t = Σ bᵢ vᵢ, so b/t = M⁻¹ d with the corners as columns
of M (homogeneous rasterization, Olano & Greer 1997: no clipping at the near plane). Each bᵢ/t is affine in the pixel's
coordinates, so a row of a triangle is an interval found in closed form, and 1/depth = Σ bᵢ/t is affine too.
"""

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np

from crossfade.datasets.renderer.geometry import Array, Doubles, Floats, Indices, Mask

NEAR = 0.15
"""Nothing nearer to the camera than this is visible, meters."""

Holes = Callable[[Indices, Doubles], Mask]
"""An alpha test: (faces (n,), barycentric coordinates (n, 3)) → (n,) bool, False where the surface has a hole."""


@dataclass(frozen=True)
class Triangles:
    """Projected triangles, whose edge functions and depth are affine functions of the pixel coordinates.

    Attributes:
        face: (T,) index of each in the mesh.
        edges: (3, 3, T); edges[i] · (x, y, 1) is the barycentric coordinate of corner i at the pixel (x, y), divided by
            the depth in a perspective view.
        depth: (3, T); depth · (x, y, 1) is the z-buffer key, which is larger for nearer triangles. In a perspective
            view it is the inverse of the depth.
        rows: (2, T) the first and last image row that each triangle may touch, not rounded.
    """

    face: Indices
    edges: Doubles
    depth: Doubles
    rows: Doubles

    def subset(self, some: Mask) -> "Triangles":
        """Return the triangles that are marked in `some` (T,)."""
        return Triangles(self.face[some], self.edges[:, :, some], self.depth[:, some], self.rows[:, some])

    def shifted(self, offset: float) -> "Triangles":
        """Return the triangles on a grid of samples whose origin is shifted right and down by `offset` pixels."""
        if offset == 0:
            return self
        edges, depth = self.edges.copy(), self.depth.copy()
        edges[:, 2] += offset * (edges[:, 0] + edges[:, 1])
        depth[2] += offset * (depth[0] + depth[1])
        return Triangles(self.face, edges, depth, self.rows - offset)


def _extent(a: Doubles) -> tuple[Doubles, Doubles]:
    """Return the elementwise minimum and maximum of the three rows of `a`."""
    return np.minimum(np.minimum(a[0], a[1]), a[2]), np.maximum(np.maximum(a[0], a[1]), a[2])


def perspective(corners: Doubles, face: Indices, open_faces: Mask, focal: float, size: tuple[int, int]) -> Triangles:
    """Project triangles into a pinhole view of `size` (H, W), culling back faces and those that cover no sample.

    `corners` are (T, 3, 3) in the camera frame; (T,) `open_faces` are seen from both sides; `focal` is in pixels.
    """
    height, width = size
    center_x, center_y = (width - 1) / 2, (height - 1) / 2
    x, y, z = (np.ascontiguousarray(corners[:, :, k].T) for k in range(3))
    scale = focal / np.maximum(z, NEAR)
    left, right = _extent(x * scale + center_x)
    top, bottom = _extent(y * scale + center_y)
    nearest, farthest = _extent(z)
    crossing = nearest < NEAR
    top, bottom = np.where(crossing, -1, top), np.where(crossing, height, bottom)
    seen = (farthest > NEAR) & (np.ceil(2 * top) <= np.floor(2 * bottom)) & (bottom >= -0.5) & (top <= height - 0.5)
    seen &= crossing | ((np.ceil(2 * left) <= np.floor(2 * right)) & (right >= -0.5) & (left <= width - 0.5))
    chosen = np.flatnonzero(seen)
    x, y, z = x.take(chosen, axis=1), y.take(chosen, axis=1), z.take(chosen, axis=1)
    edges = np.empty((3, 3, len(chosen)))
    for k in range(3):
        i, j = (k + 1) % 3, (k + 2) % 3
        edges[k] = y[i] * z[j] - z[i] * y[j], z[i] * x[j] - x[i] * z[j], x[i] * y[j] - y[i] * x[j]
    volume = x[0] * edges[0, 0] + y[0] * edges[0, 1] + z[0] * edges[0, 2]
    keep = np.flatnonzero((volume < -1e-12) | (open_faces[chosen] & (volume > 1e-12)))
    chosen, edges = chosen[keep], edges.take(keep, axis=2) / volume[keep]
    edges[:, :2] /= focal
    edges[:, 2] -= edges[:, 0] * center_x + edges[:, 1] * center_y
    return Triangles(face[chosen], edges, edges.sum(0), np.stack([top[chosen], bottom[chosen]]))


def parallel(corners: Doubles, face: Indices, size: tuple[int, int]) -> Triangles:
    """Project triangles orthographically; `corners` (T, 3, 3) are (column, row, distance), the first two in pixels."""
    x, y, distance = (np.ascontiguousarray(corners[:, :, k].T) for k in range(3))
    left, right = _extent(x)
    top, bottom = _extent(y)
    area = (x[1] - x[0]) * (y[2] - y[0]) - (x[2] - x[0]) * (y[1] - y[0])
    keep = (np.abs(area) > 1e-9) & (np.ceil(left) <= np.floor(right)) & (right >= 0) & (left <= size[1] - 1)
    keep &= (np.ceil(top) <= np.floor(bottom)) & (bottom >= 0) & (top <= size[0] - 1)
    x, y, distance, area = x[:, keep], y[:, keep], distance[:, keep], area[keep]
    edges = np.empty((3, 3, x.shape[1]))
    for k in range(3):
        i, j = (k + 1) % 3, (k + 2) % 3
        edges[k] = (y[i] - y[j]) / area, (x[j] - x[i]) / area, (x[i] * y[j] - x[j] * y[i]) / area
    depth = -(edges * distance[:, None]).sum(0)
    return Triangles(face[keep], edges, depth, np.stack([top[keep], bottom[keep]]))


def spans(triangles: Triangles, size: tuple[int, int]) -> tuple[Indices, Indices, Indices, Indices]:
    """Compute all nonempty scan-line spans, as arrays of triangle index, row, first column and length."""
    height, width = size
    begin = np.maximum(np.ceil(triangles.rows[0]), 0).astype(np.int64)
    end = np.minimum(np.floor(triangles.rows[1]), height - 1).astype(np.int64)
    counts = np.maximum(end - begin + 1, 0)
    index = np.repeat(np.arange(len(counts)), counts)
    row = np.arange(len(index)) - (np.cumsum(counts) - counts - begin)[index]
    left, right = np.zeros(len(index)), np.full(len(index), width - 1.0)
    for slope, by_row, constant in triangles.edges:
        with np.errstate(divide="ignore", invalid="ignore"):
            inverse = -1 / slope
            bound = (by_row * inverse)[index] * row + (constant * inverse)[index]
        rising = (slope > 0)[index]
        left = np.maximum(left, np.where(rising, bound, 0))
        right = np.minimum(right, np.where(~rising & np.isfinite(bound), bound, width - 1))
    first = np.ceil(left).astype(np.int64)
    length = np.floor(right).astype(np.int64) - first + 1
    some = np.flatnonzero(length > 0)
    return index[some], row[some], first[some], length[some]


def rasterize(
    triangles: Triangles,
    size: tuple[int, int],
    cutout: Mask | None = None,
    holes: Holes | None = None,
    background: Doubles | None = None,
) -> tuple[Indices, Doubles]:
    """Rasterize with a z-buffer: return each pixel's nearest triangle (−1 for none) and its depth key, both (H·W,).

    A larger depth key is nearer. The triangles that `cutout` (T,) marks are alpha-tested by `holes`. `background`
    (H·W,) holds the depth keys of surfaces that were drawn before; without it, the z-buffer starts at −∞.
    """
    height, width = size
    front = np.full(height * width, -np.inf) if background is None else background.copy()
    seen = np.full(height * width, -1, np.int64)
    index, row, first, length = spans(triangles, size)
    perforated = np.zeros(len(index), bool) if cutout is None else cutout[index]
    for group in (~perforated, perforated):
        if not group.any():
            continue
        i, y, x0, n = index[group], row[group], first[group], length[group]
        slope, by_row, constant = triangles.depth
        begin = np.cumsum(n) - n
        x = np.arange(n.sum()) + np.repeat(x0 - begin, n)
        key = np.repeat(by_row[i] * y + constant[i], n) + np.repeat(slope[i], n) * x
        pixel = np.repeat(y * width, n) + x
        which = np.repeat(i, n)
        if holes is not None and group is perforated:
            candidates = np.flatnonzero(key > front[pixel])
            x, key, pixel, which = x[candidates], key[candidates], pixel[candidates], which[candidates]
            there = holes(triangles.face[which], barycentric(triangles, which, x, pixel // width))
            key, pixel, which = key[there], pixel[there], which[there]
        np.maximum.at(front, pixel, key)
        winner = key >= front[pixel]
        seen[pixel[winner]] = which[winner]
    return seen, front


def barycentric(triangles: Triangles, index: Indices, x: Indices, y: Indices) -> Doubles:
    """Compute the barycentric coordinates (n, 3) of the pixels (x, y) on the triangles `index`."""
    e = triangles.edges.take(index, axis=2)
    weights = e[:, 0] * x + e[:, 1] * y + e[:, 2]
    return (weights / (weights[0] + weights[1] + weights[2])).T


def at_corners(values: Array, face: Indices) -> Array:
    """Gather the per-corner attributes `values` (N, 3, C) of the triangles `face` (n,), as (C, 3, n).

    The long axis comes last, so that numpy's loops run along it, several times faster than along C.
    """
    return np.ascontiguousarray(values.take(face, axis=0).T)


def blend(corners: Array, weights: Floats) -> Floats:
    """Interpolate per-corner attributes (C, 3, n) at barycentric coordinates (n, 3), giving (C, n)."""
    first, second, third = weights.T
    return corners[:, 0] * first + corners[:, 1] * second + corners[:, 2] * third
