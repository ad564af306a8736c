"""A street scene with its moving traffic, whose triangles can be computed for any point in time."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer import people, vehicles
from crossfade.datasets.renderer.appearance import TWO_LANE_WIDTH, Look
from crossfade.datasets.renderer.geometry import Array, Indices, Mask, Mesh, extent, merge, outline, rotation_z
from crossfade.datasets.renderer.ground import CURB_HEIGHT, Route, make_route
from crossfade.datasets.renderer.plan import LENGTHS, Plan, vehicle
from crossfade.datasets.renderer.town import make_plan

BEHIND, AHEAD = 25.0, 120.0
"""Extent of the town behind the first and ahead of the last position of the camera, meters."""
SHORT_BEHIND = 8.0
"""The value of `BEHIND` for the look "varied", whose short videos show less of a town."""

Pose = Callable[[float], tuple[Array, Array]]


@dataclass(frozen=True)
class Path:
    """Motion at constant velocity relative to the road: `speed` along it and `drift` across it, in m/s."""

    s: float
    d: float
    speed: float
    drift: float = 0.0
    turn: float = 0.0
    height: float = 0.0

    def frame(self, route: Route, time: float) -> tuple[Array, Array]:
        """Return the rotation (3, 3) and the world position (3,) at `time` seconds."""
        s, d = self.s + self.speed * time, self.d + self.drift * time
        return rotation_z(float(route.direction(s)) + self.turn), route.place(s, d, self.height).astype(np.float32)


@dataclass(frozen=True)
class Actor:
    """A moving object of the scene, such as a vehicle or a person, that follows a path.

    Attributes:
        mesh: its rigid parts, one after another; `parts`: number of triangles of each.
        path: the path of the whole.
        pose: function from the time, in seconds, to rotations (P, 3, 3) and offsets (P, 3) of the parts.
        size: half the length and half the width of a vehicle, meters; None for other actors.
    """

    mesh: Mesh
    parts: tuple[int, ...]
    path: Path
    pose: Pose
    size: tuple[float, float] | None = None

    def frames(self, route: Route, time: float) -> tuple[Array, Array]:
        """Return the rotations (P, 3, 3) and world positions (P, 3) of the actor's parts at `time` seconds."""
        turn, place = self.path.frame(route, time)
        rotations, offsets = self.pose(time)
        return turn @ rotations, offsets @ turn.T + place


def still(_: float) -> tuple[Array, Array]:
    """Return the identity pose, for a rigid actor that only follows its path."""
    return np.eye(3, dtype=np.float32)[None], np.zeros((1, 3), np.float32)


@dataclass(frozen=True)
class Scene:
    """A street scene: the triangles of its static objects and of its moving objects (actors).

    Attributes:
        mesh: all triangles: first those that do not move, then the actors one after another.
        starts: the index of each object's first triangle, followed by the end of the last object.
        static: number of triangles that do not move.
        parts: the same indices for the rigid parts of the actors.
        speed: the speed of the camera's car, m/s.
        lane_offset: the offset of the camera's car to the left of the road's center line, meters.
    """

    look: Look
    route: Route
    plan: Plan
    mesh: Mesh
    starts: Indices
    static: int
    parts: Indices
    actors: tuple[Actor, ...]
    speed: float
    lane_offset: float
    seed: int

    def corners(self, time: float) -> Array:
        """Compute the world coordinates (N, 3, 3) of all triangles' corners at `time` seconds."""
        frames = [actor.frames(self.route, time) for actor in self.actors]
        rotations, places = (np.concatenate(parts) for parts in zip(*frames, strict=True))
        corners = self.mesh.corners.copy()
        points, cuts = corners.reshape(-1, 3), (3 * self.parts).tolist()
        for (start, stop), turn in zip(pairwise(cuts), rotations.swapaxes(1, 2), strict=True):
            points[start:stop] = points[start:stop] @ turn
        points[cuts[0] :] += places.repeat(3 * np.diff(self.parts), axis=0)
        return corners

    @cached_property
    def instance(self) -> NDArray[np.int32]:
        """The instance id of each triangle, (N,), counted from 1."""
        return np.repeat(np.arange(1, len(self.starts), dtype=np.int32), np.diff(self.starts))

    @cached_property
    def cutout(self) -> Mask:
        """The mask (N,) of the triangles whose material has holes."""
        return np.isin(self.mesh.material, c.CUTOUT)

    def outlines(self, time: float) -> Array:
        """Return the ground footprints (V, 6) of all vehicles at `time` seconds; see `geometry.outline`."""
        found = list(self.plan.outlines)
        for actor in self.actors:
            if actor.size:
                path = actor.path
                s, d = path.s + path.speed * time, path.d + path.drift * time
                heading = float(self.route.direction(s)) + path.turn
                found.append(outline(self.route.place(s, d), heading, actor.size))
        return np.stack(found) if found else np.zeros((0, 6), np.float32)


def make_scene(seed: tuple[int, ...], look: Look, duration: float) -> Scene:
    """Generate a street scene with traffic from `seed`, with enough road for a drive of `duration` seconds."""
    rng = np.random.default_rng([*seed, 1])
    speed = rng.uniform(5, 9)
    end = speed * duration + AHEAD
    route = make_route(rng, -BEHIND - 60, end + 90, look.town.winding)
    begin = -SHORT_BEHIND if look.town.variety else -BEHIND
    plan = make_plan(rng, route, look.town, begin, end, speed * duration + 14)
    ego = look.town.traffic_side * plan.lane * _camera_place(plan)
    fills = (_traffic, _crossing, _cyclists, _walkers)
    actors = tuple(actor for fill in fills for actor in fill(plan, speed, duration))
    meshes = [*plan.objects, *(actor.mesh for actor in actors)]
    starts = np.concatenate([[0], np.cumsum([len(m) for m in meshes])])
    mesh = merge(meshes)
    static = sum(len(m) for m in plan.objects)
    parts = np.cumsum([static, *(count for actor in actors for count in actor.parts)])
    return Scene(look, route, plan, mesh, starts, static, parts, actors, speed, ego, int(rng.integers(1 << 30)))


def _camera_place(plan: Plan) -> float:
    """Draw the camera's offset from the center line, as a fraction of the width of its half of the road."""
    if plan.lane > TWO_LANE_WIDTH:
        return float(plan.rng.choice([0.25, 0.72]))
    return float(plan.rng.uniform(*plan.town.variety.lane_place)) if plan.town.variety else 0.44


def _headway(plan: Plan, speed: float, duration: float, least: float) -> tuple[float, float]:
    """Sample the initial distance (m) and the speed (m/s) of a vehicle ahead of the camera.

    The vehicle stays at least `least` meters away while the camera drives at `speed` for `duration` seconds.
    """
    other = speed * plan.rng.uniform(0.6, 1.1)
    gap = least + plan.rng.uniform(0, 22) + max(0.0, (speed - other) * duration)
    return gap, other


def _driving(mesh: Mesh, path: Path) -> Actor:
    return Actor(mesh, (len(mesh),), path, still, extent(mesh))


def _place_in_lane(plan: Plan, middle: float = 0.5) -> float:
    """Choose a vehicle's offset from the center line, as a fraction of its half of the road (one or two lanes)."""
    return middle if plan.lane <= TWO_LANE_WIDTH else float(plan.rng.choice([0.25, 0.74]))


def _traffic(plan: Plan, speed: float, duration: float) -> list[Actor]:
    rng, side, actors = plan.rng, plan.town.traffic_side, []
    if rng.random() < plan.town.traffic:
        kind, mesh = vehicle(plan, plan.town.ahead)
        gap, pace = _headway(plan, speed, duration, 11 + LENGTHS[kind] / 2)
        for _ in range(2):
            actors.append(_driving(mesh, Path(gap, side * plan.lane * _place_in_lane(plan), pace)))
            kind, mesh = vehicle(plan, plan.town.ahead)
            gap += 14 + LENGTHS[kind] + rng.uniform(0, 25)
    at = rng.uniform(4, 25)
    pace = rng.uniform(5, 10)
    while at < AHEAD + 40:
        kind, mesh = vehicle(plan, plan.town.ahead)
        path = Path(at + LENGTHS[kind] / 2, -side * plan.lane * _place_in_lane(plan, 0.52), -pace, turn=np.pi)
        actors.append(_driving(mesh, path))
        at += LENGTHS[kind] + rng.uniform(6, 45) * plan.town.spacing
    return actors


def _crossing(plan: Plan, speed: float, duration: float) -> list[Actor]:
    """Create the vehicles in side streets, which wait, drive away, or cross well ahead of the camera."""
    rng, actors = plan.rng, []
    for start, stop, sides in plan.junctions:
        for side in sides:
            lane = (start + stop) / 2 - side * plan.town.traffic_side * 1.7
            if rng.random() < 0.75:
                kind, mesh = vehicle(plan, {"car": 0.55, "van": 0.15, "truck": 0.15, "bus": 0.15})
                d = side * (plan.half + 0.8 + LENGTHS[kind] / 2)
                moving = start > speed * duration + 12 and rng.random() < 0.5 and len(sides) == 2
                drift = -side * rng.uniform(3, 6) if moving else 0.0
                if moving:
                    d = side * rng.uniform(0, plan.half + 8)
                actors.append(_driving(mesh, Path(lane, d, 0.0, drift, -side * np.pi / 2)))
            if rng.random() < 0.6:
                kind, mesh = vehicle(plan, {"car": 0.7, "van": 0.15, "truck": 0.15})
                away = (start + stop) / 2 + side * plan.town.traffic_side * 1.7
                d = side * (plan.half + plan.walk + rng.uniform(6, 25))
                actors.append(_driving(mesh, Path(away, d, 0.0, side * rng.uniform(0, 5), side * np.pi / 2)))
    return actors


def _riding(plan: Plan, path: Path) -> Actor:
    rng = plan.rng
    helmet, dark = bool(rng.random() < 0.6), plan.town.variety is not None
    limbs = people.figure(rng, c.RIDER, plan.town.muted_clothes, helmet, dark)
    color = plan.color(plan.town.cars)
    if rng.random() < 0.33:
        rider = people.seated(limbs)
        machine, pose = vehicles.motorcycle(color), lambda _: rider
    else:
        machine, phase = vehicles.bicycle(color), rng.uniform(0, 6)
        cadence = max(abs(path.speed), abs(path.drift)) * 1.1
        pose = lambda time: people.pedaling(limbs, phase + cadence * time)  # noqa: E731

    def whole(time: float) -> tuple[Array, Array]:
        rotations, offsets = pose(time)
        return np.concatenate([still(time)[0], rotations]), np.concatenate([still(time)[1], offsets])

    return Actor(merge([machine, limbs.mesh]), (len(machine), *limbs.parts), path, whole)


def _cyclists_in_a_lane(plan: Plan) -> int:
    most = int(plan.rng.integers(2, 5))
    return most if plan.town.cyclists == 1 else int(plan.rng.binomial(most, plan.town.cyclists))


def _cyclists(plan: Plan, speed: float, duration: float) -> list[Actor]:
    """Create cyclists and motorcyclists at the edge of both lanes and in the side streets."""
    rng, side, actors = plan.rng, plan.town.traffic_side, []
    for _ in range(_cyclists_in_a_lane(plan)):
        gap, pace = _headway(plan, speed, duration, 5.0)
        actors.append(_riding(plan, Path(gap, side * (plan.lane + rng.uniform(-0.35, 0.2)), pace)))
    for _ in range(_cyclists_in_a_lane(plan)):
        s, d = rng.uniform(8, 60), -side * (plan.lane + rng.uniform(-0.3, 0.2))
        actors.append(_riding(plan, Path(s, d, -rng.uniform(3, 6), turn=np.pi)))
    for start, stop, sides in plan.junctions:
        if start > speed * duration + 8 and rng.random() < 0.6 * plan.town.cyclists:
            way, s = int(rng.choice([-1, 1])), rng.uniform(start + 3, stop - 3)
            d = -way * rng.uniform(-2, plan.half) if len(sides) == 2 else sides[0] * rng.uniform(1, plan.half + 4)
            actors.append(_riding(plan, Path(s, d, 0.0, way * rng.uniform(2.5, 4), way * np.pi / 2)))
    return actors


def _walker(plan: Plan, path: Path) -> Actor:
    rng = plan.rng
    limbs = people.figure(rng, c.PERSON, plan.town.muted_clothes, dark=plan.town.variety is not None)
    pace, phase = float(np.hypot(path.speed, path.drift)), rng.uniform(0, 6)
    stride = min(1.0, pace / 1.2)
    return Actor(limbs.mesh, limbs.parts, path, lambda time: people.walking(limbs, phase + 4.3 * pace * time, stride))


def _walkers(plan: Plan, speed: float, duration: float) -> list[Actor]:
    """Create people on the sidewalks, at the crossings and in the side streets."""
    rng, actors = plan.rng, []
    for side in (-1, 1):
        at = rng.uniform(2, 9)
        while at < 75:
            if rng.random() < plan.town.pedestrians and plan.free(at, side, 0):
                pace = 0.0 if rng.random() < 0.2 else float(rng.choice([-1, 1]) * rng.uniform(0.8, 1.7))
                turn = rng.uniform(0, 6) if pace == 0 else (0.0 if pace > 0 else np.pi)
                for _ in range(rng.choice([1, 1, 2, 3])):
                    d = side * (plan.half + rng.uniform(0.5, plan.walk - 0.2))
                    place = Path(at + rng.uniform(-0.6, 0.6), d, pace, turn=turn, height=CURB_HEIGHT)
                    actors.append(_walker(plan, place))
            at += rng.uniform(2, 6.5) / plan.town.crowd
    for start in plan.zebras:
        if start > speed * duration + 6:
            for _ in range(rng.integers(1, 5)):
                way = int(rng.choice([-1, 1]))
                d, s = rng.uniform(-plan.half, plan.half), start + rng.uniform(0.4, 2.6)
                actors.append(_walker(plan, Path(s, d, 0.0, way * rng.uniform(0.9, 1.6), way * np.pi / 2)))
    for start, stop, sides in plan.junctions:
        for side in sides:
            for _ in range(rng.integers(0, 3)):
                s = rng.choice([start + rng.uniform(0.3, 1.2), stop - rng.uniform(0.3, 1.2)])
                d, way = side * rng.uniform(plan.half + 2, 20), int(rng.choice([-1, 1]))
                place = Path(s, d, 0.0, way * 1.3, way * np.pi / 2, CURB_HEIGHT)
                actors.append(_walker(plan, place))
    return actors
