"""The ground: road, curbs, sidewalks, verges and side streets.

It is laid out in road coordinates (s, d) and bent along the route: s is the distance along the road, and d the offset
to the left of its center line, both in meters.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.appearance import Color, Town
from crossfade.datasets.renderer.geometry import Doubles, Floats, Mesh, merge, quads, rotation_z

STEP = 0.5


@dataclass(frozen=True)
class Route:
    """The road's center line, sampled every half meter: (N,) distances, world coordinates and headings in radians."""

    s: Doubles
    x: Doubles
    y: Doubles
    z: Doubles
    heading: Doubles

    def direction(self, s: ArrayLike) -> Doubles:
        """Return the road's heading, in radians, at the distance `s` along it."""
        return np.interp(np.asarray(s, float), self.s, self.heading)

    def place(self, s: ArrayLike, d: ArrayLike, z: ArrayLike = 0.0) -> Doubles:
        """Convert road coordinates (s, d) and a height `z` above the road to world coordinates (..., 3)."""
        s, left = np.asarray(s, float), np.asarray(d, float)
        heading = self.direction(s)
        x = np.interp(s, self.s, self.x) - left * np.sin(heading)
        y = np.interp(s, self.s, self.y) + left * np.cos(heading)
        height = np.interp(s, self.s, self.z) + np.asarray(z, float)
        place = np.empty((*np.broadcast(x, height).shape, 3))
        place[..., 0], place[..., 1], place[..., 2] = x, y, height
        return place

    def put(self, mesh: Mesh, s: float, d: float, turn: float = 0.0, z: float = 0.0) -> Mesh:
        """Return a mesh placed `s` meters along the road and `d` meters left of its center line, at the height `z`.

        The mesh is rotated by `turn` radians relative to the road's direction.
        """
        return mesh.moved(self.place(s, d, z), rotation_z(float(self.direction(s)) + turn))

    def bend(self, mesh_sd: Floats) -> Doubles:
        """Convert points (..., 3) of (distance along the road, leftward offset, height) to world coordinates."""
        return self.place(mesh_sd[..., 0], mesh_sd[..., 1], mesh_sd[..., 2])


def make_route(rng: np.random.Generator, start: float, end: float, winding: float) -> Route:
    """Generate a random road of straights, bends and gentle slopes; `winding` is the maximum curvature in 1/m."""
    s = np.arange(start, end, STEP)
    curvature = np.zeros_like(s)
    at = rng.uniform(start, start + 40)
    while at < end:
        length = rng.uniform(25, 60)
        bump = np.clip((s - at) / length, 0, 1)
        curvature += rng.choice([-1, 1]) * rng.uniform(0.3, 1.0) * winding * np.sin(np.pi * bump) ** 2
        at += length + rng.uniform(0, 40)
    heading = np.cumsum(curvature) * STEP
    heading -= np.interp(0.0, s, heading)
    x, y = np.cumsum(np.cos(heading)) * STEP, np.cumsum(np.sin(heading)) * STEP
    height = rng.uniform(0, 1.2) * np.sin(2 * np.pi * s / rng.uniform(90, 160) + rng.uniform(0, 6))
    return Route(s, x, y, height, heading)


CURB_HEIGHT = 0.13
"""Height of the curb, meters."""
SEGMENT_LENGTH = 3.0
"""Length of the pieces that follow the road's bend, meters."""


def _cells(grid: Doubles) -> Doubles:
    """Return the quadrilaterals (Q, 4, 3) between the points of a grid (S, D, 3)."""
    return np.stack([grid[:-1, :-1], grid[1:, :-1], grid[1:, 1:], grid[:-1, 1:]], 2).reshape(-1, 4, 3)


def strip(
    route: Route,
    along: tuple[float, float],
    across: tuple[float, float],
    heights: tuple[float, float],
    material: int,
    color: Color,
    label: int,
    pieces: int = 1,
    seed: int = 0,
) -> Mesh:
    """Build the mesh of a strip of ground that follows the road; it faces up or, if it is vertical, toward the road.

    `along` is its range of distances along the road. `across` and `heights` are the leftward offsets and the heights of
    its two edges. Its texture coordinates are road coordinates, so markings and slabs follow the bend.
    """
    count = max(1, int(np.ceil((along[1] - along[0]) / SEGMENT_LENGTH)))
    grid = np.empty((count + 1, pieces + 1, 3))
    grid[..., 0] = np.linspace(*along, count + 1)[:, None]
    grid[..., 1], grid[..., 2] = np.linspace(*across, pieces + 1), np.linspace(*heights, pieces + 1)
    flat, points = _cells(grid), _cells(route.bend(grid))
    upright = across[0] == across[1]
    texture = flat[..., [0, 2, 2]] if upright else flat.copy()
    texture[..., 2] = 0
    facing = np.array((0.0, 0.0, 1.0))
    if upright:
        middle = flat.mean(1)
        facing = route.place(middle[:, 0], 0, middle[:, 2]) - points.mean(1)
    return quads(points, material, color, label, texture, facing, seed)


def cross_curb(route: Route, s: float, across: tuple[float, float], color: Color, ahead: bool) -> Mesh:
    """Build the curb of a side street, at right angles to the main road and `s` meters along it.

    `across` is its range of offsets from the center line. It faces forward along the main road if `ahead`, else
    backward.
    """
    (start, end), top = across, CURB_HEIGHT
    corners = route.place(np.full(4, s), (start, end, end, start), (0, 0, top, top))
    texture = [[start, 0, 0], [end, 0, 0], [end, top, 0], [start, top, 0]]
    heading = route.direction(s)
    facing = np.array((np.cos(heading), np.sin(heading), 0.0)) * (1 if ahead else -1)
    return quads([corners], c.CURB, color, c.SIDEWALK, [texture], facing)


def carriageway(route: Route, along: tuple[float, float], half: float, zebras: list[float], town: Town) -> Mesh:
    """Build the main road with its markings, over the range of distances `along` and with half-width `half`.

    `zebras` are the distances along the road at which crosswalks, each 3 m long, start.
    """
    cuts = [along[0]]
    parts = []
    for start in sorted(zebras):
        if start - cuts[-1] > 1 and start + 3 < along[1]:
            parts.append(strip(route, (cuts[-1], start), (-half, half), (0, 0), c.LANE, town.asphalt, c.ROAD, 2))
            parts.append(strip(route, (start, start + 3), (-half, half), (0, 0), c.ZEBRA, town.asphalt, c.ROAD, 2))
            cuts.append(start + 3)
    parts.append(strip(route, (cuts[-1], along[1]), (-half, half), (0, 0), c.LANE, town.asphalt, c.ROAD, 2))
    return merge(parts)


def roadside(
    route: Route,
    along: tuple[float, float],
    side: int,
    half: float,
    walk: float,
    verge: float,
    green: bool,
    town: Town,
    paved: bool = True,
) -> Mesh:
    """Build one side of the road: curb, a verge of grass (if `verge` is above 0), sidewalk, and the ground behind it.

    If it is not `paved`, there is grass instead of a sidewalk. A country road has a hard shoulder instead of a curb.
    """
    inner, outer, k = side * half, side * (half + walk), CURB_HEIGHT
    behind = (c.GRASS, town.grass, c.TERRAIN) if green else (c.PAVING, town.paving, c.SIDEWALK)
    walkway = (c.PAVING, town.paving, c.SIDEWALK) if paved else (c.GRASS, town.grass, c.TERRAIN)
    border = side * (half + 0.25 + verge)
    grassy = []
    if verge:
        grassy.append(strip(route, along, (inner + side * 0.25, border), (k, k), c.GRASS, town.grass, c.TERRAIN))
    slope = (k, k + 0.5) if green else (k, k)
    edge = (c.ASPHALT, town.asphalt, c.ROAD) if town.rural else (c.CURB, town.curb, c.SIDEWALK)
    return merge(
        [
            *grassy,
            strip(route, along, (inner, inner), (0, k), *edge),
            strip(route, along, (inner, inner + side * 0.25), (k, k), *edge),
            strip(route, along, (border, outer), (k, k), *walkway),
            strip(route, along, (outer, outer + side * 4), (k, slope[1]), *behind),
            strip(route, along, (outer + side * 4, side * 55), (slope[1], k), c.GRASS, town.grass, c.TERRAIN, 3),
        ]
    )


def side_street(route: Route, along: tuple[float, float], side: int, half: float, walk: float, town: Town) -> Mesh:
    """Build the mesh of a side street that branches off the main road, with a sidewalk on both of its sides."""
    (s0, s1), edge, far = along, side * half, side * 60
    k, outer = CURB_HEIGHT, side * (half + walk)
    parts = [strip(route, (s0 + walk, s1 - walk), (edge, far), (0, 0), c.ASPHALT, town.asphalt, c.ROAD, 6)]
    for a, b, corner, ahead in ((s0, s0 + walk, s0 + walk, True), (s1 - walk, s1, s1 - walk, False)):
        parts.append(strip(route, (a, b), (edge, far), (k, k), c.PAVING, town.paving, c.SIDEWALK, 6))
        parts.append(strip(route, (a, b), (edge, edge), (0, k), c.CURB, town.curb, c.SIDEWALK))
        parts.append(cross_curb(route, corner, (edge, outer), town.curb, ahead))
        parts.append(cross_curb(route, corner, (outer, far), town.curb, ahead))
    return merge(parts)


def hills(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a ring of wooded hills 1.2 km from the origin, up to 6 degrees high, with a random blue tint of haze."""
    count, distance = 72, 1200.0
    angle = np.linspace(0, 2 * np.pi, count + 1)
    waves = sum(np.sin(k * angle + rng.uniform(0, 6)) * rng.uniform(0, 1.5 / k) for k in range(2, 14))
    height = distance * np.radians(np.clip(rng.uniform(-1, 4) + 1.5 * np.asarray(waves), 0, 6))
    low = np.stack([np.cos(angle) * distance, np.sin(angle) * distance, np.full(count + 1, -2.5)], 1)
    high = low * (1.1, 1.1, 0) + np.stack([0 * angle, 0 * angle, height], 1)
    corners = np.stack([low[:-1], low[1:], high[1:], high[:-1]], 1)
    blue = rng.uniform(0, 0.6)
    distant = (1 - blue) * np.asarray(color) + blue * np.array((0.16, 0.22, 0.32))
    return quads(corners, c.GRASS, distant, c.VEGETATION, facing=-low[:-1] * (1, 1, 0) + (0, 0, distance))


def horizon(route: Route, town: Town) -> Mesh:
    """Build the ground plane that lies under the whole scene and extends to the horizon."""
    size, z = 1500.0, -2.5
    corners = [[-size, -size, z], [size, -size, z], [size, size, z], [-size, size, z]]
    return quads([corners], c.GRASS, town.grass, c.TERRAIN, facing=(0, 0, 1))
