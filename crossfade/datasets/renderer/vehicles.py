"""Meshes of cars, vans, trucks, buses, motorcycles and bicycles, each standing at the origin and facing +x.

Their colors come from the rendering style; see the module `looks`.
"""

from dataclasses import dataclass
from functools import cache
from itertools import pairwise

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.geometry import PAINTED, Doubles, Mesh, box, disc, loft, merge, painted, quads, tube

RUBBER = (0.03, 0.03, 0.035)
DARK = (0.05, 0.05, 0.06)
HEAD_LAMP = (1.0, 0.98, 0.9)
TAIL_LAMP = (0.75, 0.04, 0.03)
INDICATOR = (0.95, 0.45, 0.05)
PLATE = (0.85, 0.85, 0.8)


def panel(x: float, y: tuple[float, ...], z: tuple[float, float], material: int, color: ArrayLike, label: int) -> Mesh:
    """Build a rectangle across the vehicle at position `x`, facing away from its middle."""
    (y0, y1), (z0, z1) = y, z
    corners = [[x, y0, z0], [x, y1, z0], [x, y1, z1], [x, y0, z1]]
    return quads(corners, material, color, label, facing=(np.sign(x), 0, 0))


def wheels(axles: ArrayLike, track: float, radius: float, width: float, label: int) -> list[Mesh]:
    """Build a pair of wheels on each axle."""
    wheel = disc((0, 0, 0), radius, width, c.TIRE, RUBBER, label)
    return [wheel.moved((x, side * track, radius)) for x in np.atleast_1d(axles) for side in (-1, 1)]


def lamps(
    nose: float, tail: float, half: float, height: float, tail_height: float, size: float, label: int
) -> list[Mesh]:
    """Build head lamps and grille in front, tail lamps behind, and a license plate at each end."""
    parts = []
    for side in (-1, 1):
        outer, inner = side * half, side * (half - 0.36)
        y = (min(outer, inner), max(outer, inner))
        parts.append(panel(nose, y, (height, height + size), c.LAMP, HEAD_LAMP, label))
        tall = (side * half, side * (half - 0.2))
        y = (min(tall), max(tall))
        parts.append(panel(tail, y, (tail_height, tail_height + 1.5 * size), c.LAMP, TAIL_LAMP, label))
        parts.append(panel(tail, y, (tail_height - 0.06, tail_height), c.LAMP, INDICATOR, label))
    grille = half - 0.38
    parts.append(panel(nose, (-grille, grille), (height - 0.02, height + size), c.GLASS, DARK, label))
    parts.append(panel(nose, (-half * 0.7, half * 0.7), (height - 0.3, height - 0.16), c.GLASS, DARK, label))
    parts.append(panel(nose * 1.002, (-0.26, 0.26), (height - 0.16, height - 0.05), c.LAMP, PLATE, label))
    parts.append(panel(tail * 1.002, (-0.26, 0.26), (tail_height - 0.2, tail_height - 0.08), c.LAMP, PLATE, label))
    return parts


def _body_section(x: float, low: float, belt: float, top: float, half: float) -> list[list[float]]:
    """Return the six corners of a body's cross section at `x`, which is widest at the belt line."""
    return [
        [x, -half * 0.93, low],
        [x, half * 0.93, low],
        [x, half, belt],
        [x, half * 0.94, top],
        [x, -half * 0.94, top],
        [x, -half, belt],
    ]


def _cabin(
    x: tuple[float, float, float, float], z: tuple[float, float], half: float, color: ArrayLike, label: int
) -> list[Mesh]:
    """Build a car's cabin with its windows and roof; `half` is half its width.

    `x` holds the positions of its rear lower edge, rear roof edge, front roof edge and front lower edge along the car.
    `z` holds the heights of its lower edge and its roof.
    """
    (rear, rear_top, front_top, front), (z0, z1), top = x, z, half * 0.8
    low_left, low_right = [rear, half, z0], [rear, -half, z0]
    roof = [[rear_top, -top, z1], [front_top, -top, z1], [front_top, top, z1], [rear_top, top, z1]]
    parts = [
        quads(roof, c.PAINT, color, label, facing=(0, 0, 1)),
        quads([low_left, low_right, roof[0], roof[3]], c.GLASS, DARK, label, facing=(-1, 0, 0.3)),
        quads([[front, half, z0], [front, -half, z0], roof[1], roof[2]], c.GLASS, DARK, label, facing=(1, 0, 0.3)),
    ]
    for side in (-1, 1):
        foot = [[rear, side * half, z0], [front, side * half, z0]]
        head = [[front_top, side * top, z1], [rear_top, side * top, z1]]
        texture = [[rear, 0, 0], [front, 0, 0], [front_top, 1, 0], [rear_top, 1, 0]]
        parts.append(quads([*foot, *head], c.CABIN, color, label, texture, (0, side, 0.3)))
    return parts


def car(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a hatchback, sedan, station wagon or SUV, 3.7 to 4.8 m long."""
    shape = rng.choice(["hatch", "sedan", "wagon", "tall"])
    half_length = {"hatch": 1.9, "sedan": 2.3, "wagon": 2.3, "tall": 2.25}[shape] * rng.uniform(0.95, 1.05)
    half, raised = rng.uniform(0.84, 0.93), 0.12 if shape == "tall" else 0.0
    low, belt = 0.24 + raised, 0.62 + raised
    hood, trunk = 0.86 + raised + rng.uniform(0, 0.08), 0.95 + raised + rng.uniform(0, 0.1)
    roof = {"hatch": 1.47, "sedan": 1.44, "wagon": 1.48, "tall": 1.72}[shape] + rng.uniform(-0.04, 0.05)
    n = half_length
    sections = [
        _body_section(-n, low + 0.1, belt, trunk - 0.12, half * 0.93),
        _body_section(-n + 0.12, low, belt, trunk, half),
        _body_section(-0.2, low, belt, trunk, half),
        _body_section(n * 0.38, low, belt, hood + 0.06, half),
        _body_section(n - 0.3, low, belt, hood - 0.08, half * 0.98),
        _body_section(n, low + 0.08, belt - 0.02, hood - 0.2, half * 0.88),
    ]
    rear = {"hatch": -n + 0.1, "sedan": -n * 0.62, "wagon": -n + 0.1, "tall": -n + 0.08}[shape]
    slope = {"hatch": 0.5, "sedan": 0.75, "wagon": 0.25, "tall": 0.25}[shape]
    windscreen = n * rng.uniform(0.4, 0.5)
    cabin = (rear, rear + slope, windscreen - 0.75, windscreen)
    parts = [loft(sections, c.PAINT, color, c.CAR)]
    parts += _cabin(cabin, (trunk - 0.06, roof), half * 0.92, color, c.CAR)
    parts += wheels([-n * 0.62, n * 0.64], half - 0.1, 0.32 + raised / 4, 0.22, c.CAR)
    parts += lamps(n + 0.012, -n - 0.012, half * 0.84, hood - 0.34, trunk - 0.33, 0.14, c.CAR)
    for side in (-1, 1):
        x, y = windscreen - 0.25, side * (half + 0.08)
        parts.append(box((x - 0.05, y - 0.08, trunk - 0.02), (x + 0.08, y + 0.08, trunk + 0.11), c.PAINT, color, c.CAR))
    return merge(parts)


def van(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a delivery van, which is labeled as a car, as in Cityscapes."""
    n, half, roof = rng.uniform(2.3, 2.7), 0.97, rng.uniform(1.9, 2.3)
    sections = [
        _body_section(-n, 0.35, 1.0, roof, half),
        _body_section(n * 0.4, 0.3, 1.0, roof, half),
        _body_section(n * 0.72, 0.3, 0.8, 1.15, half),
        _body_section(n, 0.35, 0.7, 0.95, half * 0.92),
    ]
    parts = [loft(sections, c.PAINT, color, c.CAR), *wheels([-n * 0.6, n * 0.66], 0.88, 0.34, 0.24, c.CAR)]
    parts += lamps(n + 0.012, -n - 0.012, half * 0.85, 0.66, 0.95, 0.16, c.CAR)
    glass = [[n * 0.41, -0.84, roof - 0.1], [n * 0.41, 0.84, roof - 0.1], [n * 0.71, 0.84, 1.2], [n * 0.71, -0.84, 1.2]]
    parts.append(quads(np.add(glass, (0.03, 0, 0.03)), c.GLASS, DARK, c.CAR, facing=(1, 0, 0.5)))
    for side in (-1, 1):
        y = side * (half + 0.01)
        window = [[n * 0.1, y, 1.15], [n * 0.6, y, 1.15], [n * 0.45, y, roof - 0.2], [n * 0.1, y, roof - 0.2]]
        parts.append(quads(window, c.GLASS, DARK, c.CAR, facing=(0, side, 0)))
        across = tuple(sorted((side * 0.12, side * 0.8)))
        parts.append(panel(-n - 0.02, across, (1.2, roof - 0.25), c.GLASS, DARK, c.CAR))
    return merge(parts)


def bus(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a city bus, 10 to 12 m; rows of windows, doors, a destination sign in front."""
    n, half, roof = rng.uniform(5.0, 6.0), 1.25, rng.uniform(2.95, 3.2)
    body = box((-n, -half, 0.35), (n, half, roof), c.COACH, color, c.BUS)
    parts = [body, *wheels([-n * 0.6, n * 0.62], half - 0.12, 0.48, 0.3, c.BUS)]
    parts.append(panel(n + 0.02, (-1.1, 1.1), (1.1, roof - 0.55), c.GLASS, DARK, c.BUS))
    parts.append(panel(n + 0.02, (-0.8, 0.8), (roof - 0.45, roof - 0.15), c.LAMP, (0.95, 0.65, 0.1), c.BUS))
    parts.append(panel(-n - 0.02, (-0.9, 0.9), (1.5, roof - 0.6), c.GLASS, DARK, c.BUS))
    parts += lamps(n + 0.03, -n - 0.03, half - 0.08, 0.65, 0.9, 0.2, c.BUS)
    return merge(parts)


def truck(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a truck: cab, gap, box body or flat bed with a load."""
    n, half = rng.uniform(3.2, 4.2), 1.2
    cab = [
        _body_section(n - 1.7, 0.5, 1.3, 2.6, half),
        _body_section(n - 0.25, 0.5, 1.3, 2.5, half),
        _body_section(n, 0.45, 1.1, 1.45, half * 0.97),
    ]
    load = np.clip(np.asarray(color) * 0.3 + rng.uniform(0.25, 0.7, 3) * 0.8, 0, 0.95)
    top = rng.uniform(2.8, 3.5)
    parts = [
        loft(cab, c.PAINT, color, c.TRUCK),
        box((-n, -half, 0.95), (n - 1.9, half, top), c.PLASTER, load, c.TRUCK),
        box((-n, -0.5, 0.55), (n - 1, 0.5, 0.95), c.PLASTER, DARK, c.TRUCK),
        *wheels([-n * 0.75, -n * 0.45, n * 0.68], half - 0.14, 0.47, 0.3, c.TRUCK),
        *lamps(n + 0.02, -n - 0.02, half - 0.1, 0.72, 0.8, 0.18, c.TRUCK),
    ]
    glass = [[n - 0.22, -1.05, 2.4], [n - 0.22, 1.05, 2.4], [n + 0.01, 1.05, 1.5], [n + 0.01, -1.05, 1.5]]
    parts.append(quads(glass, c.GLASS, DARK, c.TRUCK, facing=(1, 0, 0.3)))
    for side in (-1, 1):
        y = side * (half + 0.012)
        window = [[n - 1.2, y, 1.55], [n - 0.25, y, 1.55], [n - 0.4, y, 2.3], [n - 1.2, y, 2.3]]
        parts.append(quads(window, c.GLASS, DARK, c.TRUCK, facing=(0, side, 0)))
    return merge(parts)


def _ring(x: float, radius: float, width: float, label: int) -> Mesh:
    """Build a spoked wheel: its tire and two crossed bars."""
    angle = np.linspace(0, 2 * np.pi, 15)
    around = np.stack([np.cos(angle), np.zeros_like(angle), np.sin(angle)], -1)
    outer, inner = around * radius, around * (radius - 0.05)
    corners = np.stack([outer[:-1], outer[1:], inner[1:], inner[:-1]], 1)
    sides = [quads(corners + np.array((0, s * width, 0)), c.TIRE, RUBBER, label, facing=(0, s, 0)) for s in (-1, 1)]
    across = np.array((0, width, 0))
    edge = np.stack([outer[:-1] - across, outer[1:] - across, outer[1:] + across, outer[:-1] + across], 1)
    sides.append(quads(edge, c.TIRE, RUBBER, label, facing=edge.mean(1)))
    for start, end in ((outer[0], outer[7]), (outer[3], outer[10])):
        sides.append(tube(start, end, (0.012, 0.012), c.METAL, (0.4, 0.4, 0.4), label, sides=4))
    return merge(sides).moved((x, 0, radius))


def bicycle(color: ArrayLike) -> Mesh:
    """Build a bicycle: spoked wheels, diamond frame, handlebar, saddle."""
    return painted(_bicycle(), color)


@cache
def _bicycle() -> Mesh:
    crank, seat, head = (-0.02, 0, 0.32), (-0.2, 0, 0.92), (0.36, 0, 0.9)
    rear, front = (-0.52, 0, 0.34), (0.54, 0, 0.34)
    bars = [(crank, seat), (crank, head), (seat, head), (rear, seat), (rear, crank), (head, front)]
    parts = [_ring(-0.52, 0.34, 0.022, c.BICYCLE), _ring(0.54, 0.34, 0.022, c.BICYCLE)]
    parts += [tube(a, b, (0.028, 0.028), c.PAINT, PAINTED, c.BICYCLE, sides=4) for a, b in bars]
    parts.append(tube((0.34, -0.27, 1.02), (0.34, 0.27, 1.02), (0.022, 0.022), c.METAL, DARK, c.BICYCLE, sides=4))
    parts.append(box((-0.34, -0.07, 0.92), (-0.08, 0.07, 0.98), c.PLASTER, DARK, c.BICYCLE))
    return merge(parts)


def motorcycle(color: ArrayLike) -> Mesh:
    """Build a motorcycle: thick wheels, tank, seat, engine, lamps at both ends."""
    return painted(_motorcycle(), color)


@cache
def _motorcycle() -> Mesh:
    gray = (0.25, 0.25, 0.26)
    parts = [
        disc((-0.68, 0, 0.31), 0.31, 0.16, c.TIRE, RUBBER, c.MOTORCYCLE),
        disc((0.72, 0, 0.31), 0.31, 0.13, c.TIRE, RUBBER, c.MOTORCYCLE),
        box((-0.3, -0.17, 0.25), (0.32, 0.17, 0.62), c.METAL, gray, c.MOTORCYCLE),
        tube((-0.1, 0, 0.82), (0.42, 0, 0.88), (0.15, 0.19), c.PAINT, PAINTED, c.MOTORCYCLE, caps=True),
        tube((-0.95, 0, 0.88), (0.0, 0, 0.76), (0.1, 0.15), c.PLASTER, DARK, c.MOTORCYCLE, caps=True),
        tube((0.5, -0.36, 1.05), (0.5, 0.36, 1.05), (0.025, 0.025), c.METAL, DARK, c.MOTORCYCLE, sides=4),
        tube((0.72, -0.09, 0.31), (0.46, -0.09, 1.02), (0.035, 0.035), c.METAL, gray, c.MOTORCYCLE, sides=4),
        tube((0.72, 0.09, 0.31), (0.46, 0.09, 1.02), (0.035, 0.035), c.METAL, gray, c.MOTORCYCLE, sides=4),
        panel(0.62, (-0.11, 0.11), (0.8, 1.0), c.LAMP, HEAD_LAMP, c.MOTORCYCLE),
        panel(-0.97, (-0.09, 0.09), (0.76, 0.88), c.LAMP, TAIL_LAMP, c.MOTORCYCLE),
    ]
    return merge(parts)


BODY_VARIANTS = 10
"""Number of bodies of each shape."""


@dataclass(frozen=True)
class Shape:
    """The proportions of a kind of car. `length` is half its length in meters; `rear`, `slope`, `hood` are fractions.

    Attributes:
        roof: height of the roof, meters; `clearance`: height of the sills.
        rear: position of the rear window's lower edge, −1 at the tail; `slope`: distance from there to its upper edge.
        hood: position of the windshield's lower edge, 1 at the nose.
        frequency: relative frequency of this kind of car.
    """

    length: float
    roof: float
    clearance: float
    rear: float
    slope: float
    hood: float
    frequency: float


SHAPES = {
    "small": Shape(1.75, 1.47, 0.17, -0.95, 0.18, 0.5, 0.22),
    "hatchback": Shape(2.0, 1.46, 0.18, -0.94, 0.24, 0.46, 0.3),
    "sedan": Shape(2.28, 1.42, 0.17, -0.66, 0.32, 0.4, 0.16),
    "wagon": Shape(2.32, 1.47, 0.18, -0.95, 0.12, 0.42, 0.14),
    "people carrier": Shape(2.2, 1.68, 0.2, -0.96, 0.1, 0.56, 0.08),
    "off-roader": Shape(2.2, 1.76, 0.32, -0.95, 0.08, 0.4, 0.1),
}


def round_car(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build the mesh of a car with a rounded body of a random shape, whose dimensions are varied slightly."""
    frequency = [shape.frequency for shape in SHAPES.values()]
    name = str(rng.choice(list(SHAPES), p=frequency))
    body = _body(name, int(rng.integers(BODY_VARIANTS)))
    return painted(body, color).scaled((rng.uniform(0.94, 1.06), rng.uniform(0.94, 1.05), rng.uniform(0.96, 1.05)))


@cache
def _body(name: str, number: int) -> Mesh:
    """Build and cache variant `number` of a car shape, in the placeholder color `PAINTED`."""
    shape = SHAPES[name]
    rng = np.random.default_rng([*name.encode(), number])
    n, half = shape.length, rng.uniform(0.8, 0.9)
    low = shape.clearance
    belt = 0.88 + (low - 0.17) * 0.9 + rng.uniform(-0.04, 0.06)
    nose, tail = belt - rng.uniform(0.14, 0.3), belt - rng.uniform(-0.04, 0.08)
    hood, rear = n * (shape.hood + rng.uniform(-0.03, 0.05)), n * shape.rear
    cabin = (rear, rear + n * shape.slope * rng.uniform(0.8, 1.3), hood - rng.uniform(0.6, 0.95), hood)
    parts = [
        _lower_body(n, half, (low, belt), (tail, nose), hood),
        *_round_cabin(cabin, (belt - 0.05, shape.roof + rng.uniform(-0.03, 0.05)), half, int(rng.integers(1 << 16))),
    ]
    axles, radius = (-n * rng.uniform(0.58, 0.64), n * rng.uniform(0.62, 0.68)), 0.29 + 0.3 * (low - 0.17)
    for x in axles:
        for side in (-1, 1):
            arch = (x, side * (half - 0.07), radius + 0.04)
            parts.append(disc(arch, radius + 0.075, 0.16, c.TIRE, (0.012, 0.012, 0.012), c.CAR))
    parts += wheels(axles, half - 0.06, radius, 0.2, c.CAR)
    parts += lamps(n - 0.045, -n + 0.03, half * 0.84, nose - 0.27, tail - 0.33, rng.uniform(0.1, 0.16), c.CAR)
    if rng.random() < 0.5:  # bumpers of black plastic
        for x in (n + 0.01, -n - 0.01):
            parts.append(panel(x, (-0.68 * half, 0.68 * half), (low + 0.1, low + 0.26), c.PLASTER, DARK, c.CAR))
    for side in (-1, 1):
        mirror, size = np.array((hood - 0.28, side * (half + 0.07), belt + 0.03)), (0.06, 0.09, 0.07)
        parts.append(box(mirror - size, mirror + size, c.PAINT, PAINTED, c.CAR))
    return merge(parts)


def _lower_body(n: float, half: float, z: tuple[float, float], ends: tuple[float, float], hood: float) -> Mesh:
    """Build a car's body below the windows from nine cross sections of ten corners each."""
    (low, belt), (tail, nose) = z, ends
    x = n * np.array((-1.0, -0.955, -0.84, -0.45, 0.0, 0.42, 0.8, 0.945, 1.0))
    x[5] = hood
    slope = 0.45 * belt + 0.55 * nose
    top = np.array((tail - 0.24, tail - 0.06, tail, belt, belt, belt, slope, nose - 0.05, nose - 0.22))
    bottom = low + np.array((0.16, 0.05, 0.01, 0, 0, 0, 0.02, 0.06, 0.15))
    width = half * np.array((0.82, 0.92, 0.97, 1.0, 1.0, 1.0, 0.97, 0.88, 0.72))
    across = np.array((-0.88, 0.88, 0.98, 1.0, 0.96, 0.84, -0.84, -0.96, -1.0, -0.98))
    rise = np.array((0.0, 0.0, 0.2, 0.62, 0.93, 1.0, 1.0, 0.93, 0.62, 0.2))
    height = bottom[:, None] + (top - bottom)[:, None] * rise
    sections = np.stack(np.broadcast_arrays(x[:, None], width[:, None] * across, height), -1)
    return loft(sections, c.BODY, PAINTED, c.CAR)


def _round_ring(x: tuple[float, float], half: float, z: float, cut: float) -> Doubles:
    """Return the corners (8, 3) of a horizontal rectangle with beveled corners, starting at the rear right."""
    rear, front = x
    plan = [
        *((rear, -half + cut), (rear + cut, -half), (front - cut, -half), (front, -half + cut)),
        *((front, half - cut), (front - cut, half), (rear + cut, half), (rear, half - cut)),
    ]
    return np.array([(a, b, z) for a, b in plan])


def _round_cabin(x: tuple[float, float, float, float], z: tuple[float, float], half: float, seed: int) -> list[Mesh]:
    """Build a car's rounded cabin with windows, pillars and roof; `half` is half its width.

    `x` holds the positions of its rear lower edge, rear roof edge, front roof edge and front lower edge along the car.
    `z` holds the heights of its lower edge and its roof.
    """
    rear, rear_top, front_top, front = x
    foot, roof = z
    band = [
        _round_ring((rear, front), half * 0.93, foot, 0.14),
        _round_ring((rear_top - 0.06, front_top + 0.08), half * 0.78, roof - 0.07, 0.14),
    ]
    cap = [band[1], _round_ring((rear_top + 0.1, front_top - 0.14), half * 0.64, roof, 0.12)]
    following = [np.roll(ring, -1, axis=0) for ring in band]
    faces = np.stack([band[0], following[0], following[1], band[1]], axis=1)
    texture = np.zeros((8, 4, 3))
    texture[:, (1, 2), 0], texture[:, (2, 3), 1] = 1, 1
    texture[5, :, 0] = 1 - texture[5, :, 0]  # the left side also runs from the rear to the front
    texture[(3, 7), :, 2] = 1  # windshield and rear window have no pillars inside
    texture[(0, 2, 4, 6), :, 2] = 2  # the cut corners are pillars
    outward = faces.mean(1) - (band[0].mean(0) + band[1].mean(0)) / 2
    return [quads(faces, c.WINDOWS, PAINTED, c.CAR, texture, outward, seed), loft(cap, c.PAINT, PAINTED, c.CAR)]


def liveried_bus(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a city bus, 9 to 12 m long, or a double-decker, standing at the origin and looking along +x."""
    decks = 2 if rng.random() < 0.3 else 1
    n, half = rng.uniform(4.5, 6.0), 1.25
    roof = rng.uniform(4.1, 4.4) if decks == 2 else rng.uniform(2.9, 3.2)
    tones = [np.asarray(color), *(_draw_livery_color(rng) for _ in range(2))]
    belt = rng.uniform(1.0, 1.35)
    parts = [
        box((-n, -half, 0.35), (n, half, belt), c.PAINT, tones[rng.integers(3)], c.BUS),
        box((-n, -half, belt), (n, half, roof - 0.3), c.PAINT, color, c.BUS),
        box((-n + 0.1, -half + 0.06, roof - 0.3), (n - 0.1, half - 0.06, roof), c.PAINT, tones[rng.integers(3)], c.BUS),
        *wheels([-n * 0.6, n * 0.62], half - 0.12, 0.48, 0.3, c.BUS),
        *lamps(n + 0.03, -n - 0.03, half - 0.08, 0.65, 0.9, rng.uniform(0.14, 0.26), c.BUS),
    ]
    for deck in range(decks):
        parts += _windows(rng, n, half, (belt + 0.05 + 1.75 * deck, belt + 1.05 + 1.5 * deck))
    parts += _front_and_rear(rng, n, roof, belt)
    if rng.random() < 0.5:  # an advertisement along each flank
        low, high = (0.55, belt - 0.08) if decks == 1 else (belt + 1.1, belt + 1.7)
        start, stop = sorted(rng.uniform(-0.5, 0.7, 2) * n)
        for side in (-1, 1):
            y = side * (half + 0.02)
            parts.append(_writing(rng, [[x, y, z] for x, z in _rectangle(start, stop, low, high)], (0, side, 0)))
    return merge(parts)


def _draw_livery_color(rng: np.random.Generator) -> np.ndarray:
    """Draw a second color for a bus livery: cream or white half of the time, otherwise a saturated one."""
    if rng.random() < 0.5:
        return rng.uniform(0.4, 0.85) * np.array((1.0, 0.97, 0.85))
    return np.clip(np.exp(rng.uniform(np.log(0.03), np.log(0.5))) * np.exp(rng.normal(0, 0.8, 3)), 0.01, 0.9)


def _rectangle(a0: float, a1: float, b0: float, b1: float) -> tuple[tuple[float, float], ...]:
    return (a0, b0), (a1, b0), (a1, b1), (a0, b1)


def _windows(rng: np.random.Generator, n: float, half: float, z: tuple[float, float]) -> list[Mesh]:
    """Build a row of windows along both sides of a bus of half-length `n`, with a glass door on one side."""
    panes = int(rng.integers(5, 9))
    edges = np.linspace(-n + 0.25, n - 0.25, panes + 1)
    corners, facing = [], []
    for side in (-1, 1):
        y = side * (half + 0.012)
        for start, stop in pairwise(edges):
            door = side < 0 and stop == edges[-1] and z[0] < 2
            low = 0.45 if door else z[0]
            corners.append([[x, y, height] for x, height in _rectangle(start + 0.05, stop - 0.05, low, z[1])])
            facing.append((0, side, 0))
    return [quads(corners, c.GLASS, DARK, c.BUS, facing=facing)]


def _front_and_rear(rng: np.random.Generator, n: float, roof: float, belt: float) -> list[Mesh]:
    """Build a bus's windshield and destination sign, and its rear window, lettering and engine grille."""
    parts = [panel(n + 0.02, (-1.12, 1.12), (belt - 0.1, belt + 1.1), c.GLASS, DARK, c.BUS)]
    parts.append(panel(n + 0.02, (-0.8, 0.8), (belt + 1.2, belt + 1.5), c.LAMP, (0.95, 0.65, 0.1), c.BUS))
    low = rng.uniform(1.5, 1.9)
    parts.append(panel(-n - 0.02, (-1.0, 1.0), (low, min(low + 0.95, roof - 0.35)), c.GLASS, DARK, c.BUS))
    if roof > 4:
        for x in (n + 0.02, -n - 0.02):
            parts.append(panel(x, (-1.05, 1.05), (roof - 1.25, roof - 0.4), c.GLASS, DARK, c.BUS))
    if rng.random() < 0.6:
        parts.append(panel(-n - 0.02, (-0.85, 0.85), (0.45, 0.8), c.PLASTER, DARK, c.BUS))
    if rng.random() < 0.6:
        text = [[-n - 0.025, y, z] for y, z in _rectangle(-0.9, 0.9, low - rng.uniform(0.3, 0.6), low - 0.05)]
        parts.append(_writing(rng, text, (-1, 0, 0)))
    return parts


def _writing(rng: np.random.Generator, corners: list[list[float]], facing: ArrayLike) -> Mesh:
    """Build a rectangular sign on a bus, textured with lines of imitation text."""
    points = np.array(corners)
    along = points[:, :2].sum(1)
    texture = np.stack([np.full(4, -1.0), along, points[:, 2]], 1)
    return quads(points, c.SIGN_FACE, (0.5, 0.5, 0.5), c.BUS, texture, facing, 8 * int(rng.integers(64)) + 5)
