"""Lays out a street scene: first the road with its junctions, then all static objects beside it."""

import numpy as np

from crossfade.datasets.renderer import buildings, ground, plants, vehicles
from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.appearance import Town
from crossfade.datasets.renderer.geometry import Mesh
from crossfade.datasets.renderer.ground import Route
from crossfade.datasets.renderer.plan import LENGTHS, Plan, tree, vehicle_of


def furnish(plan: Plan, side: int) -> None:
    """Place lamps, masts, signs, traffic lights, bollards and trees along one side of the road."""
    rng, town = plan.rng, plan.town
    metal = plan.color(town.metal)
    masts = rng.random() < 0.4
    post: Mesh | None = None
    for s in np.arange(plan.start + rng.uniform(0, 10), plan.end, rng.uniform(15, 20)):
        if plan.free(s, side, 0.5):
            if post is None or not town.variety:
                thin, wood = plan.drawn("thin"), np.array(town.trunk) * 1.3
                post = buildings.mast(rng, wood, thin) if masts else buildings.street_lamp(rng, metal, thin)
                post = post.scaled((1, 1, plan.drawn("lamp_height")))
            plan.curbside(post, s, side, 0.45)
    for s in np.arange(plan.start + rng.uniform(0, 7), plan.end, 7.5):
        if rng.random() < town.signs and plan.free(s, side, 0.5):
            make = buildings.direction_sign if rng.random() < 0.15 else buildings.road_sign
            sign = plan.build(make, metal).scaled(plan.drawn("sign_size"))
            plan.curbside(sign, s + rng.uniform(-2, 2), side, 0.7)
    if town.variety:
        _boards(plan, town.variety.boards, side, metal)
    lined = rng.random() < town.street_trees
    for s in np.arange(plan.start + 3.5, plan.end, rng.uniform(8, 12)):
        if lined and rng.random() < 0.7 and plan.free(s, side, 1.0):
            plan.add(tree(plan), s, side * (plan.half + 0.85), rng.uniform(0, 6), ground.CURB_HEIGHT)
    _rails(plan, side)
    _signals(plan, side, metal)


def _signals(plan: Plan, side: int, metal: np.ndarray) -> None:
    """Place traffic lights and bollards at the junctions and crossings; all lights on one side show the same color."""
    rng, town = plan.rng, plan.town
    phase = int(rng.integers(3))
    bollard = buildings.bollard(metal)
    known: dict[bool, Mesh] = {}

    def light(overhead: bool) -> Mesh:
        if not town.variety:
            return buildings.traffic_light(rng, metal, town.light_housing, phase, overhead)
        if overhead not in known:
            known[overhead] = buildings.traffic_light(rng, metal, town.light_housing, phase, overhead)
        return known[overhead].scaled(plan.drawn("sign_size"))

    for start, stop, _ in plan.junctions:
        if rng.random() < town.signals:
            for s in (start - 1.0, stop + 1.0):
                plan.curbside(light(bool(rng.random() < 0.5)), s, side, 0.5)
        for s in np.arange(start - 9, start - 5, 1.3):
            if rng.random() < 0.5:
                plan.curbside(bollard, s, side, 0.35)
    for start in plan.zebras:
        if rng.random() < town.signals / 1.2:
            plan.curbside(light(False), start - 0.4, side, 0.4)


def _boards(plan: Plan, chance: float, side: int, metal: np.ndarray) -> None:
    """Place rows of bollards and boards on the sidewalk."""
    rng, at = plan.rng, plan.start
    while at < plan.end - 8:
        if rng.random() < 0.3 * chance:
            inset, step = rng.uniform(0.3, 0.6), rng.uniform(1.3, 2.6)
            bollard = buildings.bollard(metal * rng.uniform(0.3, 1.4)).scaled((1, 1, rng.uniform(0.8, 1.3)))
            for s in at + step * np.arange(rng.integers(3, 8)):
                if plan.free(float(s), side, 0.0):
                    plan.curbside(bollard, float(s), side, inset)
        elif rng.random() < chance and plan.free(at, side, 0.5):
            inset = float(rng.choice([0.8, plan.walk - 0.4, plan.walk + 1.0]))
            turn = rng.normal(0, 0.5) + (np.pi if rng.random() < 0.4 else 0.0)
            plan.add(plan.build(buildings.board, metal), at, side * (plan.half + inset), turn, ground.CURB_HEIGHT)
        at += rng.uniform(5, 14)


def _rails(plan: Plan, side: int) -> None:
    """Place rails and fences along the curb, in stretches clear of junctions."""
    rng, at = plan.rng, plan.start
    color, style = plan.color(plan.town.fences), int(rng.integers(4))
    while at < plan.end - 16:
        length = 2.4 * int(rng.integers(3, 8))
        clear = all(plan.free(s, side, 2.0) for s in (at, at + length / 2, at + length))
        if clear and rng.random() < plan.town.rails:
            height = rng.uniform(0.9, 1.2)

            def piece(n: float, height: float = height) -> Mesh:
                if style == 3:
                    return buildings.guard_rail(n, color)
                return buildings.fence(n, height, color, min(style, 1))

            plan.follow(piece, at, length, plan.half + 0.3, side, 2.4)
        at += length + 1


def park(plan: Plan, side: int) -> None:
    """Place vehicles parked along the curb, bicycles and motorcycles on the sidewalk."""
    rng = plan.rng
    at = plan.start if plan.parking else plan.end
    while at < plan.end - 12:
        beside = side == plan.town.traffic_side and at < plan.reach
        kind = plan.choose({"car": 1.0} if beside else plan.town.roadside)
        length = LENGTHS[kind]
        middle = at + length / 2
        clear = all(plan.free(s, side, 1.5) for s in (at, middle, at + length))
        if clear and rng.random() < plan.town.parked:
            turn = 0.0 if (side == plan.town.traffic_side) != (rng.random() < 0.12) else np.pi
            width = 1.3 if kind in ("truck", "bus") else 1.0
            mesh = vehicle_of(plan, kind)
            plan.add_vehicle(mesh, middle, side * (plan.half - width - 0.08), turn + rng.uniform(-0.03, 0.03))
            at += length + rng.uniform(0.6, 1.6)
        else:
            at += rng.uniform(3, 8)
    for s in np.arange(plan.start, plan.end, 8.0):
        if rng.random() < plan.town.two_wheelers and plan.free(s, side, 0.5):
            make = vehicles.motorcycle if rng.random() < 0.4 else vehicles.bicycle
            for k in range(rng.integers(1, 6)):
                d = side * (plan.half + (0.9 if rng.random() < 0.5 else plan.walk - 0.4))
                turn = rng.uniform(-0.4, 0.4) + (np.pi / 2 if rng.random() < 0.4 else 0)
                plan.add(make(plan.color(plan.town.cars)), s + 0.9 * k, d, turn, ground.CURB_HEIGHT)


def line_side(plan: Plan, side: int) -> None:
    """Fill one side of the road with blocks (houses, gardens, parks, parking lots or fields) and side streets."""
    openings = [(a, b) for a, b, sides in plan.junctions if side in sides]
    at = plan.start
    for a, b in [*openings, (plan.end, plan.end)]:
        while at < a - 0.5:
            kind = plan.choose(plan.town.blocks)
            length = plan.rng.uniform(18, 34) if kind != "houses" else plan.rng.uniform(28, 50)
            stop = a if a - at - length < 12 else at + length
            _block(plan, kind, at, stop, side)
            at = stop
        if b > a:
            _side_street(plan, a, b, side)
            at = b


def _block(plan: Plan, kind: str, s0: float, s1: float, side: int) -> None:
    green = kind in ("garden", "park", "field")
    paved = plan.town.unpaved == 0 or plan.rng.random() >= plan.town.unpaved
    widths = (plan.half, plan.walk, plan.verge)
    plan.objects.append(ground.roadside(plan.route, (s0, s1), side, *widths, green, plan.town, paved))
    edge = plan.half + plan.walk
    fill = {"houses": _houses, "garden": _garden, "park": _park_land, "yard": _yard, "field": _field}[kind]
    fill(plan, s0, s1, side, edge)


def _row_of_houses(plan: Plan, s0: float, s1: float, side: int, d: float, detail: bool) -> None:
    town, rng = plan.town, plan.rng
    at = s0
    while s1 - at > 3:
        width = min(rng.uniform(*town.width), s1 - at)
        if s1 - at - width < 4:
            width = s1 - at
        height = 3.0 * rng.integers(town.floors[0], town.floors[1] + 1) + rng.uniform(0.4, 1.2)
        pitched = rng.random() < town.pitched
        depth, walls, roof = rng.uniform(8, 12), plan.color(town.walls), plan.color(town.roofs)
        built = buildings.house(rng, width, depth, height, walls, roof, pitched, detail)
        distance = d + rng.uniform(*town.setback)
        plan.front(built, at, width, distance, side, 0.05)
        if detail and town.variety:
            for x in np.arange(rng.uniform(0.3, 3.0), width - 0.3, 3.0):
                if rng.random() < town.variety.shop_signs:
                    plan.front(buildings.shop_sign(rng, float(x)), at, width, distance, side, 0.05)
        at += width + (rng.uniform(0, 2.5) if rng.random() < 0.25 else 0)


def _houses(plan: Plan, s0: float, s1: float, side: int, edge: float) -> None:
    _row_of_houses(plan, s0, s1, side, edge + 0.1, detail=True)


def _boundary(plan: Plan, s0: float, s1: float, side: int, d: float, kinds: dict[str, float]) -> None:
    """Place a wall, fence or hedge along the back of the sidewalk."""
    town, rng = plan.town, plan.rng
    kind = plan.choose(kinds)
    if kind == "wall":
        material = c.BRICK if rng.random() < 0.6 else c.PLASTER
        height, color, seed = rng.uniform(1.4, 3.0), plan.color(town.garden_walls), int(rng.integers(1 << 20))
        plan.follow(lambda n: buildings.wall(n, height, color, material, seed), s0, s1 - s0, d, side, 4.0)
    elif kind == "fence":
        height, color, style = rng.uniform(1.1, 1.9), plan.color(town.fences), int(rng.integers(3))
        plan.follow(lambda n: buildings.fence(n, height, color, style), s0, s1 - s0, d, side, 2.4)
    else:
        height, color = rng.uniform(1.0, 1.8) * plan.drawn("hedge_height"), plan.color(town.leaves)
        plan.follow(lambda n: plants.hedge(rng, n, height, color), s0, s1 - s0, d, side, 4.0)


def _garden(plan: Plan, s0: float, s1: float, side: int, edge: float) -> None:
    """Fill a block with front gardens behind a wall, fence or hedge, and with houses set back from the road."""
    rng = plan.rng
    _boundary(plan, s0 + 0.3, s1 - 0.3, side, edge + 0.25, {"wall": 0.52, "fence": 0.36, "hedge": 0.12})
    _row_of_houses(plan, s0 + 1, s1 - 1, side, edge + rng.uniform(4, 7), detail=False)
    for s in np.arange(s0 + 2, s1 - 2, 5.0):
        d = edge + rng.uniform(1.5, 3)
        if rng.random() < 0.5:
            plan.add(tree(plan), s, side * d)
        elif rng.random() < 0.5:
            plan.add(plants.bush(rng, plan.color(plan.town.leaves)), s, side * d, 0.0, 0.2)


def _park_land(plan: Plan, s0: float, s1: float, side: int, edge: float) -> None:
    """Fill a block with a park: grass and trees, open or behind a fence."""
    rng = plan.rng
    if rng.random() < 0.75:
        _boundary(plan, s0 + 0.3, s1 - 0.3, side, edge + 0.25, {"wall": 0.4, "fence": 0.45, "hedge": 0.15})
    for s in np.arange(s0 + 2, s1 - 1, 5.5):
        for depth in (rng.uniform(2, 5), rng.uniform(8, 12), rng.uniform(15, 24)):
            plan.add(tree(plan), s + rng.uniform(-2, 2), side * (edge + depth), rng.uniform(0, 6), 0.2)
        if rng.random() < 0.4:
            plan.add(plants.bush(rng, plan.color(plan.town.leaves)), s, side * (edge + rng.uniform(2, 9)), 0.0, 0.3)
    _row_of_houses(plan, s0, s1, side, edge + 28, detail=False)


def _field(plan: Plan, s0: float, s1: float, side: int, edge: float) -> None:
    """Fill a block with open land and single trees, or with a wood, sometimes behind a wall, fence or hedge."""
    rng = plan.rng
    if rng.random() < 0.4:
        _boundary(plan, s0, s1, side, edge + rng.uniform(0.25, 3.0), {"wall": 0.35, "fence": 0.45, "hedge": 0.2})
    wooded = rng.random() < 0.4
    for s in np.arange(s0, s1, 4.0 if wooded else 12.0):
        for depth in (2.0, 10.0, 25.0):
            if rng.random() < 0.7:
                d = edge + depth + rng.uniform(0, 12)
                if rng.random() < 0.3:
                    plan.add(plants.bush(rng, plan.color(plan.town.leaves)).scaled(rng.uniform(0.7, 2.5)), s, side * d)
                else:
                    plan.add(tree(plan), s, side * d, rng.uniform(0, 6), 0.2)


def _yard(plan: Plan, s0: float, s1: float, side: int, edge: float) -> None:
    """Fill a block with a parking lot: vehicles side by side, with a wall or houses behind them."""
    rng = plan.rng
    for s in np.arange(s0 + 2, s1 - 2, 3.0):
        if rng.random() < 0.65:
            turn = np.pi / 2 * rng.choice([-1, 1]) + rng.uniform(-0.05, 0.05)
            mesh = vehicle_of(plan, "van" if rng.random() < 0.15 else "car")
            plan.add_vehicle(mesh, s, side * (edge + 3.2), turn, 0.13)
    if rng.random() < 0.5:
        _boundary(plan, s0, s1, side, edge + 7, {"wall": 0.6, "fence": 0.4})
        for s in np.arange(s0 + 2, s1, 6.0):
            plan.add(tree(plan), s, side * (edge + rng.uniform(9, 13)))
    _row_of_houses(plan, s0, s1, side, edge + 16, detail=False)


def _plain_house(plan: Plan, width: float, depth: float, height: float) -> Mesh:
    """Build a building of random colors and roof, without details."""
    colors = plan.color(plan.town.walls), plan.color(plan.town.roofs)
    pitched = plan.rng.random() < plan.town.pitched
    return buildings.house(plan.rng, width, depth, height, *colors, pitched, False)


def _side_street(plan: Plan, s0: float, s1: float, side: int) -> None:
    """Build a side street that is lined with houses, one of which closes its far end."""
    rng, town = plan.rng, plan.town
    plan.objects.append(ground.side_street(plan.route, (s0, s1), side, plan.half, plan.walk, town))
    at = plan.half + plan.walk + 13
    while at < 52:
        width = rng.uniform(*town.width)
        for s, turn in ((s1 + 0.3, -np.pi / 2), (s0 - 0.3, np.pi / 2)):
            mesh = _plain_house(plan, width, 9, 3.0 * rng.integers(town.floors[0], town.floors[1] + 1) + 0.5)
            starts_near = (side > 0) == (turn > 0)
            plan.add(mesh, s, side * (at if starts_near else at + width), turn, 0.05)
        at += width + 0.5
    mesh = buildings.house(rng, s1 - s0 + 8, 9, 9.5, plan.color(town.walls), plan.color(town.roofs), True, False)
    plan.front(mesh, s0 - 4, s1 - s0 + 8, 58, side)
    if rng.random() < 0.8:
        for s in (s0 + 0.5, s1 - 0.5):
            if rng.random() < 0.7:
                rail = buildings.guard_rail(5.0, plan.color(town.fences))
                plan.front(rail, s - 5.5 if s < s0 + 1 else s + 0.5, 5.0, plan.half + 0.4, side, ground.CURB_HEIGHT)


COUNTRY_ROAD_EXTENSION = 85.0
"""How much farther a country road reaches than what stands beside it, meters."""


def make_plan(rng: np.random.Generator, route: Route, town: Town, start: float, end: float, reach: float) -> Plan:
    """Lay out a street scene along a route: its widths, junctions and crosswalks, and then all static objects.

    `start` and `end` are distances along the road in meters. No tall vehicle is parked beside the camera's lane before
    the distance `reach`.
    """
    lane = rng.uniform(*town.lane)
    parking = bool(rng.random() < town.parking_lanes)
    half = lane + (rng.uniform(*town.parking) if parking else rng.uniform(0.3, 0.8))
    verge = 1.4 if rng.random() < town.verges else 0.0
    plan = Plan(*(rng, route, town, start, end, reach, lane, half, rng.uniform(*town.sidewalk) + verge, verge, parking))
    at = end if town.rural else rng.uniform(12, 45)
    while at < end - 30:
        width = rng.uniform(6.5, 8.5) + 2 * plan.walk
        sides = ((-1, 1), (-1,), (1,))[rng.choice(3, p=[0.4, 0.3, 0.3])]
        plan.junctions.append((at, at + width, sides))
        plan.zebras.append(at - 4.5)
        at += width + rng.uniform(38, 65)
    plan.objects.append(ground.horizon(route, town))
    last = end + COUNTRY_ROAD_EXTENSION if town.rural else end
    for begin in np.arange(start, last, 30):
        stretch = (begin, min(begin + 30, last))
        zebras = [z for z in plan.zebras if stretch[0] < z and z + 3 < stretch[1]]
        plan.objects.append(ground.carriageway(route, stretch, plan.half, zebras, town))
    for side in (-1, 1):
        line_side(plan, side)
        furnish(plan, side)
        park(plan, side)
    if town.rural:
        _woods_and_hills(plan)
    else:
        _close_view(plan)
    return plan


def _woods_and_hills(plan: Plan) -> None:
    """Place trees around the end of a country road, and hills behind them."""
    rng = plan.rng
    plan.objects.append(ground.hills(rng, plan.color(plan.town.leaves)))
    for s in np.arange(plan.end, plan.end + COUNTRY_ROAD_EXTENSION, 5.0):
        for side in (-1, 1):
            plan.add(tree(plan), s, side * (plan.half + rng.uniform(4, 40)), rng.uniform(0, 6))


def _close_view(plan: Plan) -> None:
    """Place a row of houses that closes the view at the end of the road."""
    rng, at = plan.rng, -45.0
    while at < 45:
        width = rng.uniform(10, 20)
        mesh = _plain_house(plan, width, 10, rng.uniform(8, 18))
        plan.add(mesh, plan.end + rng.uniform(2, 12), at + width, -np.pi / 2)
        at += width + rng.uniform(0, 3)
