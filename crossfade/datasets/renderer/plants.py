"""Meshes of trees, hedges and bushes, made of branches and of leaf cards: flat quadrilaterals with holes."""

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.geometry import Floats, Mesh, merge, quads, tube

TWIGS = 0.1
"""The value of the density of leaves that means twigs without leaves."""


def _cards(
    rng: np.random.Generator, centers: Floats, size: Floats, color: ArrayLike, heart: Floats, density: float
) -> Mesh:
    """Build randomly oriented leaf cards (flat quadrilaterals of foliage) at `centers`, facing away from `heart`.

    The third texture coordinate encodes both the relative height in the crown and the leaf `density`.
    """
    count = len(centers)
    a = rng.normal(size=(count, 3))
    a /= np.linalg.norm(a, axis=1, keepdims=True)
    b = np.cross(a, rng.normal(size=(count, 3)))
    b /= np.linalg.norm(b, axis=1, keepdims=True)
    signs = np.array([(-1, -0.6), (0.3, -1), (1, 0.5), (-0.4, 1)])
    corners = centers[:, None] + size[:, None, None] * (signs[:, 0, None] * a[:, None] + signs[:, 1, None] * b[:, None])
    shift = rng.uniform(0, 10, (count, 1, 2))
    level = (corners[..., 2] - centers[:, 2].min() + size.mean()) / (np.ptp(centers[:, 2]) + 2 * size.mean())
    texture = np.concatenate([signs * size[:, None, None] + shift, np.clip(level, 0, 0.99)[..., None]], -1)
    texture[..., 2] += 10 * round(density * 10)
    tint = np.asarray(color) * rng.uniform(0.75, 1.2, (count, 1)) * (1 + 0.1 * rng.normal(size=(count, 3)))
    facing = centers - heart + (0, 0, 0.5 * size.mean())
    return quads(corners, c.LEAF, np.clip(tint, 0, 1), c.VEGETATION, texture, facing)


def _branches(
    rng: np.random.Generator, fork: float, reach: ArrayLike, trunk: ArrayLike, width: float, count: int
) -> Mesh:
    """Build `count` branches that lead up and outward from the trunk's fork, each with two twigs."""
    starts, ends = [], []
    spread, rise = np.asarray(reach, float)
    for k in range(count):
        angle = 2 * np.pi * (k + rng.uniform(-0.3, 0.3)) / count
        end = np.array((np.cos(angle) * spread, np.sin(angle) * spread, fork + rise * rng.uniform(0.6, 1.0)))
        start = np.array((0, 0, fork * rng.uniform(0.75, 1.0)))
        starts.append(start)
        ends.append(end)
        for _ in range(2):
            root = start + (end - start) * rng.uniform(0.4, 0.8)
            tip = root + (end - start) * 0.4 + rng.normal(size=3) * 0.25 * spread
            starts.append(root)
            ends.append(tip)
    radii = width * np.tile((0.55, 0.25, 0.25), count), width * np.tile((0.18, 0.1, 0.1), count)
    return tube(starts, ends, radii, c.BARK, trunk, c.VEGETATION, sides=4)


def broad_tree(
    rng: np.random.Generator, leaf: ArrayLike, trunk: ArrayLike, bare: bool = False, twigs: bool = False
) -> Mesh:
    """Build a street tree of 5 to 9 m with an irregular crown, which has sparse twigs in place of leaves if `bare`.

    With `twigs`, the crown of a `bare` tree consists of many fine lines instead of a few clumps.
    """
    height, fork, width = rng.uniform(5, 9), rng.uniform(1.8, 2.8), rng.uniform(0.14, 0.26)
    spread = rng.uniform(1.4, 2.5)
    parts = [tube((0, 0, 0), (0, 0, fork), (width, width * 0.75), c.BARK, trunk, c.VEGETATION, sides=6)]
    parts.append(_branches(rng, fork, (spread * 0.75, (height - fork) * 0.85), trunk, width, 7 if bare else 4))
    lobes = rng.normal(size=(rng.integers(4, 8), 3)) * (spread * 0.5, spread * 0.5, (height - fork) * 0.2)
    lobes[:, 2] += (fork + height) / 2 + 0.2
    fine = bare and twigs
    which = rng.integers(len(lobes), size=70 if fine else 22 if bare else 44)
    push = rng.normal(size=(len(which), 3))
    push *= (spread * 0.48 / np.linalg.norm(push, axis=1))[:, None] * (1, 1, 0.8)
    centers = lobes[which] + push
    heart = lobes.mean(0)
    size = rng.uniform(0.45, 0.9, len(which)) * spread / 2
    tint = np.asarray(trunk) * 1.1 if bare else leaf
    parts.append(_cards(rng, centers, size, tint, heart, TWIGS if fine else 0.3 if bare else 0.8))
    return merge(parts)


def column_tree(rng: np.random.Generator, leaf: ArrayLike, trunk: ArrayLike) -> Mesh:
    """Build a slim tree: poplar or cypress."""
    height, radius = rng.uniform(5, 9), rng.uniform(0.55, 0.95)
    level = rng.uniform(0, 1, 30)
    angle = rng.uniform(0, 2 * np.pi, 30)
    out = radius * np.sin(np.pi * (0.12 + 0.86 * level)) * 0.8
    centers = np.stack([np.cos(angle) * out, np.sin(angle) * out, 0.9 + level * (height - 1.2)], 1)
    cards = _cards(rng, centers, rng.uniform(0.5, 0.8, 30), leaf, np.array((0, 0, height / 2)), 0.9)
    return merge([tube((0, 0, 0), (0, 0, height * 0.8), (0.12, 0.04), c.BARK, trunk, c.VEGETATION), cards])


def conifer(rng: np.random.Generator, leaf: ArrayLike, trunk: ArrayLike) -> Mesh:
    """Build the mesh of a conifer from stacked cones of foliage that get narrower toward the top."""
    height, radius = rng.uniform(5, 10), rng.uniform(1.1, 1.8)
    parts = [tube((0, 0, 0), (0, 0, height * 0.9), (0.14, 0.03), c.BARK, trunk, c.VEGETATION, sides=5)]
    for level in np.linspace(0.1, 0.85, 6):
        z, r, sides = level * height, radius * (1.05 - level), 7
        angle = np.arange(sides + 1) * 2 * np.pi / sides + rng.uniform(0, 1)
        rim = np.stack([np.cos(angle) * r, np.sin(angle) * r, np.full_like(angle, z)], 1)
        rim[:-1, 2] += rng.uniform(-0.2, 0.2, sides)
        rim[-1] = rim[0]
        top = np.array((0, 0, z + height * 0.25))
        corners = np.stack(np.broadcast_arrays(rim[:-1], rim[1:], top, top), 1)
        texture = corners[..., [0, 2, 2]] + corners[..., [1, 1, 1]]
        texture[..., 2] = 70 + 0.99 * np.clip((corners[..., 2] - z) / (height * 0.25) * 0.6 + 0.2, 0, 1)
        parts.append(quads(corners, c.LEAF, np.asarray(leaf) * rng.uniform(0.8, 1.1), c.VEGETATION, texture))
    return merge(parts)


def hedge(rng: np.random.Generator, length: float, height: float, leaf: ArrayLike) -> Mesh:
    """Build a clipped hedge along +x, 0.8 m deep."""
    steps = max(2, int(length / 1.5) + 1)
    x = np.linspace(0, length, steps)
    bulge = rng.uniform(0.85, 1.1, (steps, 1))
    ring = np.array([(-0.4, 0), (-0.45, 0.7), (-0.25, 1.0), (0.25, 1.0), (0.45, 0.7), (0.4, 0)])
    sections = np.stack([np.broadcast_to(x[:, None], (steps, 6)), ring[:, 0] * bulge, ring[:, 1] * height * bulge], -1)
    rings, following = sections[:-1], sections[1:]
    corners = np.stack([rings[:, :-1], rings[:, 1:], following[:, 1:], following[:, :-1]], 2).reshape(-1, 4, 3)
    ends = np.stack([sections[[0, -1], 0], sections[[0, -1], 1], sections[[0, -1], 4], sections[[0, -1], 5]], 1)
    corners = np.concatenate([corners, ends])
    along, across, up = np.moveaxis(corners, -1, 0)
    texture = np.stack([along + across * 0.7, up + across * 0.7, 100 + 0.9 * np.clip(up / height, 0, 1)], -1)
    facing = corners.mean(1) - np.array((length / 2, 0, height * 0.3)) * (0, 1, 1)
    facing[-2:] = [(-1, 0, 0), (1, 0, 0)]
    return quads(corners, c.LEAF, leaf, c.VEGETATION, texture, facing)


def bush(rng: np.random.Generator, leaf: ArrayLike) -> Mesh:
    """Build a bush of about a meter."""
    centers = rng.normal(size=(9, 3)) * (0.35, 0.35, 0.2) + (0, 0, 0.45)
    return _cards(rng, centers, rng.uniform(0.3, 0.5, 9), leaf, np.array((0, 0, 0.3)), 0.9)
