"""Meshes of buildings, walls, fences and street furniture; a facade runs along +x from the origin and faces −y."""

from dataclasses import replace

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.geometry import Mesh, box, disc, merge, quads, tube


def _gable(
    width: float, depth: float, eaves: float, rise: float, color: ArrayLike, wall: ArrayLike, seed: int
) -> list[Mesh]:
    """Build a pitched roof with its ridge along x and the two gables under it."""
    over, ridge = 0.3, depth / 2
    front = [
        [-over, -over, eaves - 0.1],
        [width + over, -over, eaves - 0.1],
        [width + over, ridge, eaves + rise],
        [-over, ridge, eaves + rise],
    ]
    back = [[-over, depth + over, eaves - 0.1], [width + over, depth + over, eaves - 0.1], *front[2:]]
    slope = np.array([[0, 0, 0], [width, 0, 0], [width, depth, 0], [0, depth, 0]])
    top = eaves + rise * 0.97
    gables = [[[x, 0, eaves], [x, depth, eaves], [x, ridge, top], [x, ridge, top]] for x in (0.0, width)]
    flat = np.array([[0, 0, 0], [depth, 0, 0], [ridge, rise, 0], [ridge, rise, 0]])
    return [
        quads([front, back], c.ROOF, color, c.BUILDING, [slope, slope], [(0, -1, 1), (0, 1, 1)], seed),
        quads(gables, c.PLASTER, wall, c.BUILDING, [flat, flat], [(-1, 0, 0), (1, 0, 0)], seed),
    ]


def house(
    rng: np.random.Generator,
    width: float,
    depth: float,
    height: float,
    color: ArrayLike,
    roof: ArrayLike,
    pitched: bool,
    detail: bool,
) -> Mesh:
    """Build a house with windows and a pitched or flat roof; `detail` adds a cornice, awnings and balconies."""
    seed = int(rng.integers(1 << 20))
    wall = np.asarray(color)
    parts = [box((0, 0, 0), (width, depth, height), c.FACADE, wall, c.BUILDING, seed)]

    def add(low: ArrayLike, high: ArrayLike, color: ArrayLike, material: int = c.PLASTER) -> None:
        parts.append(box(low, high, material, color, c.BUILDING))

    if pitched:
        parts += _gable(width, depth, height, rng.uniform(1.5, 3.2), roof, wall, seed)
        if rng.random() < 0.7:
            x = rng.uniform(1, max(1.2, width - 1.5))
            add((x, depth / 2 - 0.4, height), (x + 0.7, depth / 2 + 0.4, height + 4.2), wall * 0.7, c.BRICK)
    else:
        add((-0.15, -0.2, height), (width + 0.15, depth, height + 0.45), wall * 0.8)
        if rng.random() < 0.5:
            add((width * 0.3, depth * 0.4, height), (width * 0.6, depth * 0.8, height + 2.2), wall * 0.6)
    if detail:
        add((-0.02, -0.16, 3.0), (width + 0.02, 0, 3.3), np.clip(wall * 1.15, 0, 1))
        if rng.random() < 0.4:
            awning = [[0.6, 0, 2.9], [width * 0.6, 0, 2.9], [width * 0.6, -1.3, 2.3], [0.6, -1.3, 2.3]]
            paint = rng.uniform(0.1, 0.8, 3)
            parts += [quads([awning], c.CLOTH, paint, c.BUILDING, facing=(0, -s, s)) for s in (1, -1)]
    if height > 8 and rng.random() < 0.35:
        for z in np.arange(4.2, height - 2, 3.0):
            x = width * 0.5
            add((x - 1.3, -0.9, z - 0.12), (x + 1.3, 0, z + 0.9), wall * 0.75)
    return merge(parts)


def wall(length: float, height: float, color: ArrayLike, material: int, seed: int) -> Mesh:
    """Build a free-standing wall with a coping."""
    body = box((0, -0.15, 0), (length, 0.15, height), material, color, c.WALL, seed)
    paler = np.asarray(color) * 0.8 + 0.1
    return merge([body, box((-0.03, -0.21, height), (length + 0.03, 0.21, height + 0.1), c.PLASTER, paler, c.WALL)])


def fence(length: float, height: float, color: ArrayLike, style: int) -> Mesh:
    """Build the mesh of a fence with posts; `style` is 0 for pickets, 1 for railings, or 2 for close-set boards."""
    corners = [[0, 0, 0.03], [length, 0, 0.03], [length, 0, height], [0, 0, height]]
    texture = [[0, 0, style], [length, 0, style], [length, height, style], [0, height, style]]
    parts, darker = [quads(corners, c.RAILING, color, c.FENCE, np.array(texture))], np.asarray(color) * 0.85
    for x in (0.0, length):
        parts.append(box((x - 0.05, -0.05, 0), (x + 0.05, 0.05, height + 0.08), c.PLASTER, darker, c.FENCE))
    return merge(parts)


def guard_rail(length: float, color: ArrayLike) -> Mesh:
    """Build a pedestrian guard rail or crash barrier of two thick rails."""
    parts = [box((0, -0.05, z), (length, 0.05, z + 0.14), c.METAL, color, c.FENCE) for z in (0.45, 0.85)]
    for x in np.arange(0.1, length, 1.8):
        parts.append(box((x - 0.06, -0.06, 0), (x + 0.06, 0.06, 1.0), c.METAL, np.asarray(color) * 0.9, c.FENCE))
    return merge(parts)


SIGN_BACK_COLOR = (0.3, 0.3, 0.3)
"""Color of the backs of signs."""


def _center_texture(plate: Mesh, center: ArrayLike) -> Mesh:
    """Give a sign's plate texture coordinates that are relative to its `center`."""
    return replace(plate, texture=(plate.corners - np.asarray(center)).astype(np.float32))


def _pole(start: ArrayLike, end: ArrayLike, radii: tuple[float, float], color: ArrayLike, sides: int = 5) -> Mesh:
    return tube(start, end, radii, c.METAL, color, c.POLE, sides)


def street_lamp(rng: np.random.Generator, color: ArrayLike, thin: float = 1.0) -> Mesh:
    """Build a lamp on a mast with an arm over the road; `thin` is a factor on its thickness."""
    height, arm = rng.uniform(5.5, 8), rng.uniform(1.2, 2.4)
    return merge(
        [
            _pole((0, 0, 0), (0, 0, 1.2), (0.16 * thin, 0.15 * thin), color, 6),
            _pole((0, 0, 1.2), (0, 0, height), (0.11 * thin, 0.085 * thin), color, 6),
            _pole((0, 0.05, height - 0.1), (0, -arm, height + 0.35), (0.07 * thin, 0.06 * thin), color),
            box((-0.16, -arm - 0.6, height + 0.28), (0.16, -arm + 0.05, height + 0.44), c.METAL, color, c.POLE),
        ]
    )


def mast(rng: np.random.Generator, color: ArrayLike, thin: float = 1.0) -> Mesh:
    """Build a plain mast with a cross bar, for telephone or tram lines; `thin` is a factor on its thickness."""
    height = rng.uniform(6, 8.5)
    return merge(
        [
            tube((0, 0, 0), (0, 0, height), (0.17 * thin, 0.12 * thin), c.BARK, color, c.POLE, sides=7, caps=True),
            box((-0.06, -0.9, height - 0.7), (0.06, 0.9, height - 0.55), c.BARK, color, c.POLE),
        ]
    )


def bollard(color: ArrayLike) -> Mesh:
    """Build a bollard."""
    return tube((0, 0, 0), (0, 0, 1.0), (0.1, 0.09), c.METAL, color, c.POLE, sides=6, caps=True)


def road_sign(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build the mesh of a post with one or two traffic signs (round, triangular, rectangular or diamond-shaped)."""
    height, kind = rng.uniform(2.3, 2.9), int(rng.integers(4))
    size = rng.uniform(0.42, 0.58)
    parts = [_pole((0, 0, 0), (0, 0, height + size), (0.055, 0.055), color)]
    sides = {0: 12, 1: 3, 2: 4, 3: 8}[kind]
    seed = 8 * int(rng.integers(64)) + kind
    center = np.array((-0.08, 0, height))
    radius, turn = size * (1.25 if sides == 3 else 1.0), 0.0 if sides == 4 else 0.5
    plate = disc(center, radius, 0.03, c.SIGN_FACE, SIGN_BACK_COLOR, c.SIGN, sides, "x", seed, turn)
    if sides == 3:  # stand it on its base
        x, y, z = np.moveaxis(plate.corners - center, -1, 0)
        plate = replace(plate, corners=(np.stack([x, z, -y], -1) + center).astype(np.float32))
    parts.append(_center_texture(plate, center))
    if rng.random() < 0.45:
        low = height - size - 0.45
        board = box(
            (-0.1, -0.38, low - 0.22), (-0.07, 0.38, low + 0.2), c.SIGN_FACE, SIGN_BACK_COLOR, c.SIGN, seed - kind + 4
        )
        parts.append(_center_texture(board, np.array((-0.085, 0, low))))
    return merge(parts)


def board(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build a board with text on short legs, such as an advertisement or a timetable."""
    width, low, tall = rng.uniform(0.5, 1.4), rng.uniform(0.1, 1.2), rng.uniform(0.6, 2.2)
    front = _text_plate((-0.08, -width / 2, low), (0.0, width / 2, low + tall), rng)
    back = box((0.0, -width / 2, low), (0.06, width / 2, low + tall), c.PLASTER, rng.uniform(0.02, 0.6, 3), c.SIGN)
    legs = [_pole((0, y, 0), (0, y, low + 0.1), (0.04, 0.04), color, 4) for y in (-0.4 * width, 0.4 * width)]
    return merge([front, back, *legs])


def shop_sign(rng: np.random.Generator, x: float) -> Mesh:
    """Build a shop sign that projects from a house front at position `x`, with the same content on both faces."""
    out, low, tall = rng.uniform(0.45, 1.1), rng.uniform(2.4, 4.0), rng.uniform(0.4, 1.3)
    near, far = (x - 0.05, -out - 0.1, low), (x + 0.05, -0.1, low + tall)
    if rng.random() < 0.5:
        paint = np.clip(rng.uniform(0.02, 0.9) * np.exp(rng.normal(0, 0.6, 3)), 0.01, 0.9)
        return box(near, far, c.CLOTH, paint, c.SIGN, int(rng.integers(1 << 10)))
    plate = _text_plate(near, far, rng)
    texture = plate.texture.copy()
    texture[..., 0] = -0.05  # both faces are written on
    return replace(plate, texture=texture)


def _text_plate(low: ArrayLike, high: ArrayLike, rng: np.random.Generator) -> Mesh:
    """Build a sign plate between two corners, with text on the face that points along −x."""
    plate = box(low, high, c.SIGN_FACE, SIGN_BACK_COLOR, c.SIGN, 8 * int(rng.integers(64)) + 5)
    return _center_texture(plate, (np.asarray(low) + np.asarray(high)) / 2)


def direction_sign(rng: np.random.Generator, color: ArrayLike) -> Mesh:
    """Build the mesh of a direction sign, which is a large board on two posts."""
    width, height, low = rng.uniform(1.6, 2.6), rng.uniform(0.9, 1.4), rng.uniform(2.0, 2.4)
    seed = 8 * int(rng.integers(64)) + 5
    board = box((-0.12, -width / 2, low), (-0.06, width / 2, low + height), c.SIGN_FACE, SIGN_BACK_COLOR, c.SIGN, seed)
    board = _center_texture(board, np.array((-0.09, 0, low + height / 2)))
    posts = [_pole((0, y, 0), (0, y, low + height), (0.07, 0.07), color) for y in (-width / 3, width / 3)]
    return merge([board, *posts])


def _traffic_light_head(y: float, z: float, phase: int, color: ArrayLike, size: float) -> list[Mesh]:
    """Build the housing and lamps of a traffic light; `phase` is the lit lamp: 0 green, 1 amber, 2 red."""
    half, tall = 0.2 * size, 0.52 * size
    parts = [box((-0.16, y - half, z - tall), (0.12, y + half, z + tall), c.PLASTER, color, c.LIGHT)]
    lens = disc((0, 0, 0), 0.13 * size, 0.04, c.LENS, (0.5, 0.5, 0.5), c.LIGHT, 8, "x")
    for k in range(3):
        parts.append(lens.moved((-0.17, y, z + (k - 1) * 0.32 * size)).seeded(2 * k + (k == phase)))
    return parts


def traffic_light(rng: np.random.Generator, color: ArrayLike, housing: ArrayLike, phase: int, overhead: bool) -> Mesh:
    """Build a traffic light on a post, and if `overhead` a second one over the road."""
    size = rng.uniform(1.25, 1.6)
    parts = [
        _pole((0, 0, 0), (0, 0, 3.0), (0.09, 0.08), color, 6),
        *_traffic_light_head(-0.3, 2.7, phase, housing, size),
    ]
    if overhead:
        parts.append(_pole((0, 0, 3.0), (0, 0, 5.6), (0.08, 0.08), color, 6))
        parts.append(_pole((0, 0, 5.5), (0, -4.2, 5.7), (0.07, 0.06), color))
        parts += _traffic_light_head(-3.6, 5.2, phase, housing, size * 1.1)
    return merge(parts)
