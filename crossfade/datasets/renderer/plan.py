"""The layout of a street scene: its road, and the placement of objects beside it."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Literal

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer import ground, plants, vehicles
from crossfade.datasets.renderer.appearance import Color, Town, Variety
from crossfade.datasets.renderer.geometry import (
    MESH_VARIANTS,
    Array,
    Maker,
    Mesh,
    extent,
    model,
    outline,
    painted,
    rotation_z,
)
from crossfade.datasets.renderer.ground import Route
from crossfade.datasets.renderer.vehicles import liveried_bus, round_car


@dataclass
class Plan:
    """The layout of a street scene, to which static objects are added one by one.

    Positions are road coordinates in meters: s is the distance along the road, and d the offset to the left of its
    center line.

    Attributes:
        reach: no tall vehicle is parked beside the camera's lane before this s.
        lane: width of one direction of the road, meters; `half`: half the width of the carriageway, parking included;
            `walk`: width of the sidewalk, `verge` included; `verge`: width of the grass beside the curb.
        parking: whether vehicles are parked along the curb.
        junctions: for each junction, its first and last s and the sides of the road on which a street branches off.
        zebras: the values of s at which crosswalks start.
        objects: everything that does not move, in world coordinates.
        outlines: the ground footprints of the parked vehicles, see `geometry.outline`.
    """

    rng: np.random.Generator
    route: Route
    town: Town
    start: float
    end: float
    reach: float
    lane: float
    half: float
    walk: float
    verge: float
    parking: bool
    junctions: list[tuple[float, float, tuple[int, ...]]] = field(default_factory=list)
    zebras: list[float] = field(default_factory=list)
    objects: list[Mesh] = field(default_factory=list)
    outlines: list[Array] = field(default_factory=list)

    def choose(self, options: dict[str, float]) -> str:
        """Sample a key of `options` with a probability proportional to its value."""
        weights = np.array(list(options.values()))
        return list(options)[self.rng.choice(len(options), p=weights / weights.sum())]

    def color(self, palette: tuple[Color, ...], spread: float = 1.0) -> np.ndarray:
        """Pick a random color (3,) from `palette` and jitter it; `spread` scales the scene's `Variety.spread`."""
        base = np.array(palette[self.rng.integers(len(palette))])
        if self.town.variety:
            sigma = spread * self.town.variety.spread
            base = base * np.exp(self.rng.normal(0, sigma) + self.rng.normal(0, sigma / 6, 3))
        return np.clip(base * self.rng.uniform(0.85, 1.15) + self.rng.normal(0, 0.01, 3), 0.01, 0.95)

    def drawn(self, name: Literal["thin", "lamp_height", "sign_size", "hedge_height"]) -> float:
        """Sample a scale factor from the range `name` of the scene's `Variety`, or return 1 if it has none."""
        variety = self.town.variety
        return float(self.rng.uniform(*getattr(variety, name))) if variety else 1.0

    def build(self, make: Maker, color: ArrayLike) -> Mesh:
        """Build a mesh of the given color with `make`; a scene with a `Variety` recolors a cached variant instead."""
        if not self.town.variety:
            return make(self.rng, color)
        return painted(model(make, int(self.rng.integers(MESH_VARIANTS))), color)

    def add(self, mesh: Mesh, s: float, d: float, turn: float = 0.0, z: float = 0.0) -> None:
        """Add a mesh to the scene, `s` meters along the road and `d` meters left of its center, rotated by `turn`."""
        self.objects.append(self.route.put(mesh, s, d, turn, z))

    def add_vehicle(self, mesh: Mesh, s: float, d: float, turn: float, z: float = 0.0) -> None:
        """Add a vehicle to the scene as `add` does, and record its ground footprint for the shade beneath it."""
        self.add(mesh, s, d, turn, z)
        heading = float(self.route.direction(s)) + turn
        self.outlines.append(outline(self.route.place(s, d), heading, extent(mesh)))

    def front(self, mesh: Mesh, s: float, length: float, d: float, side: int, z: float = 0.0) -> None:
        """Add a building or wall that faces the road, from `s` to `s + length` along it and `d` meters from its center.

        `side` is +1 for the left side of the road and −1 for the right side.
        """
        ends = self.route.place([s, s + length], side * d, z)[::side]
        chord = ends[1] - ends[0]
        middle, turn = ends.mean(0), rotation_z(float(np.arctan2(chord[1], chord[0])))
        self.objects.append(mesh.moved(middle - turn @ np.array((length / 2, 0, 0)), turn))

    def follow(self, make: Callable[[float], Mesh], s: float, length: float, d: float, side: int, step: float) -> None:
        """Put pieces of a wall or fence one after another along the road; `make` builds a piece of a given length."""
        count = max(1, round(length / step))
        for k in range(count):
            at, part = s + k * length / count, length / count
            ends = self.route.place([at, at + part], side * d)
            self.front(make(float(np.hypot(*(ends[1] - ends[0])[:2]))), at, part, d, side, ground.CURB_HEIGHT)

    def curbside(self, mesh: Mesh, s: float, side: int, inset: float = 0.5) -> None:
        """Add street furniture near the curb, `s` meters along the road, facing the traffic on its `side`."""
        along = side == self.town.traffic_side
        if (side > 0) != along:  # mirror it
            corners = mesh.corners[:, ::-1] * np.array((1, -1, 1), np.float32)
            mesh = replace(mesh, corners=corners, texture=mesh.texture[:, ::-1])
        self.add(mesh, s, side * (self.half + inset), 0.0 if along else np.pi, ground.CURB_HEIGHT)

    def free(self, s: float, side: int, margin: float) -> bool:
        """Return whether the point `s` meters along one `side` is `margin` meters clear of junctions and crosswalks."""
        junction = any(a - margin < s < b + margin and side in sides for a, b, sides in self.junctions)
        return not junction and not any(a - margin < s < a + 3 + margin for a in self.zebras)


LENGTHS = {"car": 4.8, "van": 5.4, "truck": 8.4, "bus": 12.0}
"""Length of road that a vehicle occupies, meters."""


def tree(plan: Plan) -> Mesh:
    """Build the mesh of a tree, whose kind and leaf color are sampled from the scene parameters `plan.town`."""
    rng, town = plan.rng, plan.town
    kind, leaf = plan.choose(town.trees), plan.color(town.leaves)
    if town.variety:
        return _repeated_tree(plan, town.variety, kind, leaf)
    return _new_tree(rng, kind, leaf, np.array(town.trunk))


def _new_tree(rng: np.random.Generator, kind: str, leaf: np.ndarray, trunk: np.ndarray, twigs: bool = False) -> Mesh:
    if kind == "column":
        return plants.column_tree(rng, leaf, trunk)
    if kind == "conifer":
        return plants.conifer(rng, leaf, trunk)
    return plants.broad_tree(rng, leaf, trunk, bare=kind == "bare", twigs=twigs)


@cache
def _tree_model(kind: str, number: int) -> Mesh:
    """Build and cache variant `number` of a kind of tree, with leaves and bark of albedo 0.5."""
    half = np.full(3, 0.5)
    return _new_tree(np.random.default_rng([*kind.encode(), number]), kind, half, half, number % 4 > 0)


def _repeated_tree(plan: Plan, variety: Variety, kind: str, leaf: np.ndarray) -> Mesh:
    """Rescale and recolor a cached tree, because building every tree would take a third of a scene's time."""
    rng = plan.rng
    model = _tree_model(kind, int(rng.integers(MESH_VARIANTS)))
    trunk = np.array(plan.town.trunk)
    leafy = (model.material == c.LEAF)[:, None]
    color = 2 * model.color * np.where(leafy, trunk * rng.uniform(0.8, 1.4) if kind == "bare" else leaf, trunk)
    size = np.exp(rng.uniform(*np.log(variety.tree_size)))
    finer = np.where(leafy, (size, size, 1), 1)  # leaves are as small on a tall tree
    texture = (model.texture * finer[:, None]).astype(np.float32)
    grown = replace(model, color=np.clip(color, 0, 0.95).astype(np.float32), texture=texture)
    return grown.scaled((size * rng.uniform(0.8, 1.25), size * rng.uniform(0.8, 1.25), size))


def vehicle_of(plan: Plan, kind: str) -> Mesh:
    """Build a vehicle of a kind ("car", "van", "bus" or "truck")."""
    town = plan.town
    color = plan.color(town.cars, 0.3)
    if kind == "truck" or kind == "bus":
        color = np.clip(color * 0.8 + plan.rng.uniform(0, 0.3, 3), 0, 0.95)
    if kind == "car" and town.variety:
        return round_car(plan.rng, color)
    if kind == "bus" and town.variety:
        return plan.build(liveried_bus, color)
    make: Maker = {"car": vehicles.car, "van": vehicles.van, "bus": vehicles.bus, "truck": vehicles.truck}[kind]
    return make(plan.rng, color) if kind == "truck" else plan.build(make, color)


def vehicle(plan: Plan, options: dict[str, float]) -> tuple[str, Mesh]:
    """Draw a kind of vehicle by the weights in `options`, and return the kind and its mesh."""
    kind = plan.choose(options)
    return kind, vehicle_of(plan, kind)
