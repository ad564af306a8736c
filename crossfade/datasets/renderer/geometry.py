"""Textured triangle meshes, and the primitive solids (boxes, tubes, ellipsoids) from which objects are built."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cache

import numpy as np
from numpy.typing import ArrayLike, NDArray

Array = NDArray[np.float32]
Doubles = NDArray[np.float64]
Floats = NDArray[np.floating]
Indices = NDArray[np.int64]
Mask = NDArray[np.bool_]
QUAD_TRIANGLES = np.array([[0, 1, 2], [0, 2, 3]])
"""Corners of the two triangles that a quadrilateral is cut into."""


@dataclass(frozen=True)
class Mesh:
    """A mesh of N triangles with their texture coordinates, colors, materials and class labels.

    Attributes:
        corners: (N, 3, 3) float32, meters; counter-clockwise seen from outside.
        texture: (N, 3, 3) float32, texture coordinates of the corners, meters; they stick to the surface.
        color: (N, 3) float32, linear albedo in [0, 1].
        material: (N,) int32, see `class_ids`.
        label: (N,) uint8, Cityscapes class id.
        seed: (N,) int32, from which the texture of an instance is derived.
    """

    corners: Array
    texture: Array
    color: Array
    material: NDArray[np.int32]
    label: NDArray[np.uint8]
    seed: NDArray[np.int32]

    def __len__(self) -> int:
        return len(self.corners)

    def reshaped(self, corners: Array) -> "Mesh":
        """Return a copy with other corners (N, 3, 3); many times faster than `dataclasses.replace`."""
        return Mesh(corners, self.texture, self.color, self.material, self.label, self.seed)

    def moved(self, offset: ArrayLike, rotation: Array | None = None) -> "Mesh":
        """Return a copy rotated by a (3, 3) matrix, then shifted; texture coordinates do not change."""
        corners = self.corners.reshape(-1, 3)
        corners = corners if rotation is None else corners @ rotation.T
        moved = (corners + np.asarray(offset, np.float32)).astype(np.float32, copy=False)
        return self.reshaped(moved.reshape(-1, 3, 3))

    def scaled(self, factor: ArrayLike) -> "Mesh":
        """Return a copy scaled by a positive factor, or by one for each axis."""
        return self.reshaped(self.corners * np.asarray(factor, np.float32))

    def seeded(self, seed: int) -> "Mesh":
        """Return a copy of the mesh in which all triangles have the given texture seed."""
        return replace(self, seed=np.full(len(self), seed, np.int32))


def merge(meshes: Sequence[Mesh]) -> Mesh:
    """Concatenate meshes into one, keeping the order of their triangles."""
    return Mesh(**{name: np.concatenate([vars(mesh)[name] for mesh in meshes]) for name in vars(meshes[0])})


def rotation_z(angle: float) -> Array:
    """Return the (3, 3) matrix of a rotation about z by `angle` radians, from x toward y."""
    c, s = np.cos(angle), np.sin(angle)
    return np.array([[c, -s, 0], [s, c, 0], [0, 0, 1]], np.float32)


def rotations_y(angles: ArrayLike) -> Array:
    """Return (n, 3, 3) rotations about y by n angles in radians; a positive angle swings −z (down) toward −x (back)."""
    c, s = np.cos(angles), np.sin(angles)
    rotations = np.zeros((len(c), 3, 3), np.float32)
    rotations[:, 0, 0], rotations[:, 0, 2] = c, s
    rotations[:, 1, 1] = 1
    rotations[:, 2, 0], rotations[:, 2, 2] = -s, c
    return rotations


def quads(
    corners: ArrayLike,
    material: int,
    color: ArrayLike,
    label: int,
    texture: ArrayLike | None = None,
    facing: ArrayLike | None = None,
    seed: int = 0,
) -> Mesh:
    """Build a mesh of quadrilaterals; see `Mesh` for the material, the label and the seed.

    `corners` are (Q, 4, 3) or (4, 3), in order around each quadrilateral, and `color` is (3,) or (Q, 3). `texture` has
    the shape of `corners`, which are also its default. `facing`, (3,) or (Q, 3), is the outward direction of each;
    without it, the order of the corners decides.
    """
    points = np.asarray(corners, np.float32).reshape(-1, 4, 3)
    coordinates = points if texture is None else np.asarray(texture, np.float32).reshape(-1, 4, 3)
    count = len(points)
    if facing is not None:
        (ax, ay, az), (bx, by, bz) = (points[:, 2] - points[:, 0]).T, (points[:, 3] - points[:, 1]).T
        fx, fy, fz = np.asarray(facing, np.float32).T
        away = (fx * (ay * bz - az * by) + fy * (az * bx - ax * bz) + fz * (ax * by - ay * bx) < 0)[:, None, None]
        if away.any():
            points = np.where(away, points[:, ::-1], points)
            coordinates = np.where(away, coordinates[:, ::-1], coordinates)
    paint = np.asarray(color, np.float32)
    return Mesh(
        points.take(QUAD_TRIANGLES, axis=1).reshape(-1, 3, 3),
        coordinates.take(QUAD_TRIANGLES, axis=1).reshape(-1, 3, 3),
        np.full((2 * count, 3), paint if paint.ndim == 1 else paint.repeat(2, axis=0)),
        np.full(2 * count, material, np.int32),
        np.full(2 * count, label, np.uint8),
        np.full(2 * count, seed, np.int32),
    )


def loft(sections: ArrayLike, material: int, color: ArrayLike, label: int, caps: bool = True, seed: int = 0) -> Mesh:
    """Build a solid by connecting a series of cross sections, each of which must be star-shaped around its center.

    Sections are (S, K, 3): S polygons of K corners; (S, T, K, 3) for T solids at once. `caps` close both ends.
    """
    rings = np.asarray(sections, np.float32)
    middles = rings.mean(axis=-2, keepdims=True)
    following = np.roll(rings, -1, axis=-2)
    sides = np.stack([rings[:-1], following[:-1], following[1:], rings[1:]], axis=-2)  # (S-1, ..., K, 4, 3)
    outward = sides.mean(axis=-2) - (middles[:-1] + middles[1:]) / 2
    parts = [sides.reshape(-1, 4, 3)]
    directions = [outward.reshape(-1, 3)]
    if caps:
        for end, inner in ((0, 1), (-1, -2)):
            middle = np.broadcast_to(middles[end], rings[end].shape)
            fans = np.stack([rings[end], following[end], middle, middle], axis=-2)
            parts.append(fans.reshape(-1, 4, 3))
            directions.append(np.broadcast_to(middles[end] - middles[inner], middle.shape).reshape(-1, 3))
    return quads(np.concatenate(parts), material, color, label, facing=np.concatenate(directions), seed=seed)


def _box_template() -> tuple[Indices, Indices]:
    """Return the index arrays (12, 3, 3) with which `box` gathers its triangles' corners and texture coordinates."""
    base = [(0, 0), (1, 0), (1, 1), (0, 1)]
    sides = [[(*base[k], 0), (*base[(k + 1) % 4], 0), (*base[(k + 1) % 4], 1), (*base[k], 1)] for k in range(4)]
    ends = [[(*corner, 0) for corner in reversed(base)], [(*corner, 1) for corner in base]]
    far = np.array([*sides, *ends])
    corners = 3 * far + np.arange(3)
    texture = np.full((6, 4, 3), 6)
    texture[:4, :, 0] = [[k, k + 1, k + 1, k] for k in range(6, 10)]
    texture[:4, :, 1] = np.where(far[:4, :, 2], 11, 6)
    texture[4:] = corners[4:]
    texture[4:, :, 2] = 12
    return corners[:, QUAD_TRIANGLES].reshape(12, 3, 3), texture[:, QUAD_TRIANGLES].reshape(12, 3, 3)


BOX_CORNERS, BOX_TEXTURE = _box_template()


def box(low: ArrayLike, high: ArrayLike, material: int, color: ArrayLike, label: int, seed: int = 0) -> Mesh:
    """Build an upright box between two corners; texture coordinates run along and up each face."""
    (x0, y0, z0), (x1, y1, z1) = np.asarray(low, float).tolist(), np.asarray(high, float).tolist()
    around = (0, x1 - x0, x1 - x0 + y1 - y0, 2 * (x1 - x0) + y1 - y0, 2 * (x1 - x0 + y1 - y0))
    numbers = np.array((x0, y0, z0, x1, y1, z1, *around, z1 - z0, 9), np.float32)
    return Mesh(
        numbers.take(BOX_CORNERS),
        numbers.take(BOX_TEXTURE),
        np.full((12, 3), color, np.float32),
        np.full(12, material, np.int32),
        np.full(12, label, np.uint8),
        np.full(12, seed, np.int32),
    )


def tube(
    start: ArrayLike,
    end: ArrayLike,
    radii: tuple[ArrayLike, ArrayLike],
    material: int,
    color: ArrayLike,
    label: int,
    sides: int = 6,
    caps: bool = False,
) -> Mesh:
    """Build a (tapering) tube between two points; or T tubes at once, between points (T, 3) and with radii (T,)."""
    a, b = np.asarray(start, float), np.asarray(end, float)
    p, q, r = ((b - a) / np.sqrt(np.vecdot(b - a, b - a))[..., None]).T
    side = np.where((np.abs(q) < 0.9)[..., None], np.stack([-r, 0 * r, p], -1), np.stack([0 * r, r, -q], -1))
    side /= np.sqrt(np.vecdot(side, side))[..., None]
    x, y, z = side.T
    other = np.stack([q * z - r * y, r * x - p * z, p * y - q * x], -1)
    angle = (np.arange(sides) + 0.5) * 2 * np.pi / sides
    ring = np.cos(angle)[:, None] * side[..., None, :] + np.sin(angle)[:, None] * other[..., None, :]
    first, last = (np.asarray(radius)[..., None, None] * ring for radius in radii)
    return loft([a[..., None, :] + first, b[..., None, :] + last], material, color, label, caps)


def ball(
    center: ArrayLike, radii: ArrayLike, material: int, color: ArrayLike, label: int, rings: int = 4, sides: int = 6
) -> Mesh:
    """Build a low-polygon ellipsoid from `rings` rings of `sides` corners each."""
    polar = np.linspace(0.12, np.pi - 0.12, rings)
    angle = np.arange(sides) * 2 * np.pi / sides
    radius, height = np.sin(polar)[:, None], np.cos(polar)[:, None]
    unit = np.stack(np.broadcast_arrays(radius * np.cos(angle), radius * np.sin(angle), height), -1)
    return loft(unit * np.asarray(radii) + np.asarray(center), material, color, label)


def disc(
    center: ArrayLike,
    radius: float,
    width: float,
    material: int,
    color: ArrayLike,
    label: int,
    sides: int = 10,
    axis: str = "y",
    seed: int = 0,
    turn: float = 0.5,
) -> Mesh:
    """Build a flat cylinder around the x or y axis, as a prism with `sides` sides.

    `turn` rotates it around that axis, in units of the angle between two neighboring corners.
    """
    angle = (np.arange(sides) + turn) * 2 * np.pi / sides
    rings = np.zeros((2, sides, 3))
    across, along = (0, 1) if axis == "y" else (1, 0)
    rings[:, :, across] = radius * np.cos(angle)
    rings[:, :, 2] = radius * np.sin(angle)
    rings[:, :, along] = np.array([[-width / 2], [width / 2]])
    return loft(rings, material, color, label, seed=seed).moved(center)


PAINTED = (-1.0, 0.0, 0.0)
"""A placeholder color in cached meshes, which `painted` replaces in each copy."""
MESH_VARIANTS = 16
"""Number of cached mesh variants of each kind of object."""

Maker = Callable[[np.random.Generator, ArrayLike], Mesh]


def painted(model: Mesh, color: ArrayLike) -> Mesh:
    """Return a copy of a mesh in which the placeholder color `PAINTED` is replaced by `color` (3,)."""
    return replace(model, color=np.where(model.color[:, :1] < 0, np.asarray(color, np.float32), model.color))


@cache
def model(make: Maker, number: int) -> Mesh:
    """Build and cache variant `number` of the mesh that `make` builds; it is the same in every process."""
    return make(np.random.default_rng([*make.__qualname__.encode(), number]), PAINTED)


CONTACT_SHADOW_REACH = 0.9
"""Distance from a vehicle's outline up to which it shades the ground, meters."""
HORIZON = 45.0
"""Distance from the camera, in meters, beyond which vehicles do not darken the ground."""


def extent(mesh: Mesh) -> tuple[float, float]:
    """Return half the length and half the width of a mesh around its origin, meters."""
    length, width = np.abs(mesh.corners[..., :2]).max((0, 1)).tolist()
    return length, width


def outline(place: Floats, heading: float, size: tuple[float, float]) -> Array:
    """Return a ground footprint as (6,): center x and y, cosine and sine of the heading, half length, half width."""
    return np.array((place[0], place[1], np.cos(heading), np.sin(heading), *size), np.float32)


def nearby(outlines: Array, place: Floats) -> Array:
    """Select the vehicle footprints (V, 6) that are within `HORIZON` meters of the world position `place` (3,)."""
    return outlines[np.hypot(outlines[:, 0] - place[0], outlines[:, 1] - place[1]) < HORIZON]


def covered(points: Floats, outlines: Array) -> Array:
    """Compute how much the vehicle footprints `outlines` (V, 6) shade the ground points (n, 2) from ambient light.

    The result is (n,) in [0, 1], where 1 means that the point is under a vehicle.
    """
    total = np.zeros(len(points), np.float32)
    x, y = points[:, 0].astype(np.float32), points[:, 1].astype(np.float32)
    for middle_x, middle_y, cos, sin, length, width in outlines:
        near = np.flatnonzero(
            (np.abs(x - middle_x) < length + CONTACT_SHADOW_REACH)
            & (np.abs(y - middle_y) < length + CONTACT_SHADOW_REACH)
        )
        if not len(near):
            continue
        dx, dy = x[near] - middle_x, y[near] - middle_y
        along = np.maximum(np.abs(dx * cos + dy * sin) - length + 0.1, 0)
        across = np.maximum(np.abs(dy * cos - dx * sin) - width + 0.12, 0)
        total[near] = np.maximum(total[near], np.exp(-np.hypot(along, across) / np.float32(0.22)))
    return total
