"""Procedural textures of all materials, and the holes of foliage and fences.

Each texture function changes the color, gloss and glow of a `Surface` in place, before lighting.
"""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer import plants
from crossfade.datasets.renderer.appearance import TWO_LANE_WIDTH
from crossfade.datasets.renderer.geometry import Floats, Mask
from crossfade.datasets.renderer.texture import BLOTCH, GRAIN, Surface, character, clumps, hashed, noise


def asphalt(p: Surface) -> None:
    """Texture the surface as asphalt with cracks, patches and grain."""
    p.tint(p.blotches(0.13, 0.7) * p.blotches(0.08, 0.17) * p.grain(0.13))
    cracks = noise(BLOTCH, p.u * 0.5 + 3, p.v * 0.9, p.footprint * 0.5)
    fade = np.clip(1.5 - p.footprint / 0.1, 0, 1)
    p.tint(1 - 0.3 * p.contrast * fade * (np.abs(cracks) < 0.035))
    patch = noise(BLOTCH, np.floor(p.u / 3.7) * 1.7, np.floor(p.v / 1.9) * 2.3)
    p.tint(1 - 0.16 * p.contrast * (patch > 1.1))
    p.gloss += 0.04


def _apply_road_paint(p: Surface, cover: Floats) -> None:
    """Apply road paint where it covers the ground (`cover`, in [0, 1]), unevenly worn."""
    wear = np.clip(1 - 0.22 * p.contrast * (1 + noise(GRAIN, p.u, p.v, p.footprint)), 0.25, 1)
    a = (cover * wear)[:, None]
    bright = np.asarray(np.clip(0.85 - 0.3 * p.contrast, 0.3, 0.9), np.float32)[..., None]
    p.color[:] = p.color * (1 - a) + a * bright


def _painted_stretches(p: Surface) -> Floats:
    """Return 1 for points on the randomly chosen 40 m stretches that have lane markings, and 0 elsewhere."""
    stretch = np.floor(p.u / 40).astype(np.int32)
    return (hashed(stretch, stretch, int(p.lane * 1e4)) < 0.75).astype(np.float32)


def _strokes(p: Surface) -> Floats:
    """Return the paint coverage, in [0, 1], of random road symbols: single strokes, double strokes and arrows."""
    long, wide, salt = 5.0, 1.7, int(p.lane * 1e4)
    row, column = np.floor(p.u / long).astype(np.int32), np.floor(p.v / wide).astype(np.int32)
    x, y = p.u - (row + 0.5) * long, p.v - (column + 0.5) * wide
    kind, angle = hashed(row, column, salt), (hashed(row, column, salt + 1) - 0.5) * np.float32(0.5)
    angle = np.where(kind < 0.05, angle + np.float32(1.1), angle)
    along, across = x * np.cos(angle) + y * np.sin(angle), y * np.cos(angle) - x * np.sin(angle)
    stroke = p.line(across, 0.15) * (np.abs(along) < 1.8)
    pair = p.line(np.abs(across) - 0.3, 0.12) * (np.abs(along) < 1.3)
    head = p.line(np.abs(across) - np.float32(0.45) * (along + 1), 0.2) * (np.abs(along + 0.5) < 0.5)
    arrow = np.maximum(stroke * (along > -1), head)
    return np.select([kind < 0.1, kind < 0.15, kind < 0.2], [stroke, pair, arrow], 0).astype(np.float32)


def lane(p: Surface) -> None:
    """Texture the main road: asphalt with wheel tracks, a dashed center line, parking bays and edge lines."""
    asphalt(p)
    d = np.abs(p.v)
    track = np.exp(-(((np.abs(d - p.lane / 2) - 0.75) / 0.3) ** 2))
    p.tint(1 - 0.12 * p.contrast * track)
    stain = np.exp(-((d - p.lane / 2) ** 2) / 0.1) * np.clip(p.blotches(0.6), 0, 1)
    p.tint(1 - 0.15 * p.contrast * stain)
    cover = p.line(p.v, 0.13) * (np.mod(p.u, 6) < 3)
    cover = np.maximum(cover, p.line(d - p.half + 0.3, 0.1))
    cover = np.maximum(cover, p.line(d - p.lane - 0.1, 0.1) * (np.mod(p.u, 2) < 1))
    if p.lane > TWO_LANE_WIDTH:
        cover = np.maximum(cover, p.line(d - p.lane / 2, 0.12) * (np.mod(p.u + 2, 8) < 3))
    if p.rich:
        cover = np.maximum(cover * _painted_stretches(p), _strokes(p))
    _apply_road_paint(p, cover)
    gutter = np.clip((d - p.half + 0.22) / 0.2, 0, 1)
    p.tint(1 - 0.3 * p.contrast * gutter)


def zebra(p: Surface) -> None:
    """Texture the surface as asphalt with the stripes of a crosswalk."""
    asphalt(p)
    _apply_road_paint(p, (np.mod(p.v, 1.1) < 0.55).astype(np.float32))


def paving(p: Surface) -> None:
    """Texture a sidewalk with paving slabs, or with asphalt if `p.slabs` is None."""
    if p.slabs is None:
        asphalt(p)
        return
    p.joints(p.u, p.v, p.slabs, 0.025, 0.35)
    p.tint(p.blotches(0.1) * p.grain(0.09))


def curb(p: Surface) -> None:
    """Texture the surface as curb stones that are one meter long."""
    p.tint((1 - 0.35 * p.contrast * p.line(p.u - np.rint(p.u), 0.03)) * p.grain(0.08) * p.blotches(0.08))


def grass(p: Surface) -> None:
    """Texture the surface as grass with dry patches."""
    p.tint(p.grain(0.22) * p.blotches(0.22) * p.blotches(0.15, 0.2))
    dry = np.clip(noise(BLOTCH, p.u * 0.3, p.v * 0.3, p.footprint * 0.3) * 0.35 * p.contrast, 0, 0.6)[:, None]
    p.color[:] = p.color * (1 - dry) + dry * np.array((0.3, 0.24, 0.13), np.float32)


def plaster(p: Surface) -> None:
    """Texture the surface as stained plaster."""
    p.tint(p.grain(0.06) * p.blotches(0.1))


def brick(p: Surface) -> None:
    """Texture the surface as rows of bricks."""
    p.joints(p.u, p.v, (0.44, 0.16), 0.025, 0.3)
    p.tint(p.blotches(0.14) * p.grain(0.08))


def roof(p: Surface) -> None:
    """Texture the surface as rows of roof tiles."""
    p.joints(p.u, p.v, (0.3, 0.35), 0.05, 0.3)
    p.tint(p.blotches(0.15))
    p.gloss += 0.03


def _decorate_facade(p: Surface, shop: Mask, glass: Mask, fascia: Mask) -> None:
    """Paint details on a facade: merchandise, posts and lettering on shop fronts, and pipes and ledges on walls."""
    look = character(p.seed + 517)
    below = np.flatnonzero(shop & ~fascia)
    for size, share in ((np.float32(0.8), 0.75), (np.float32(0.3), 0.45)):
        column, row, seed = _cell(p.u[below], size), _cell(p.v[below], 0.9 * size), p.seed[below]
        full = np.minimum(1.8 * look[below, 5], 1) * np.float32(share)
        here = np.flatnonzero(hashed(column, row, seed + 5) < np.where(glass[below], full, 0.12))
        column, row, seed = column[here], row[here], seed[here]
        level = 0.012 + 0.7 * hashed(column, row, seed + 6) ** 3
        tint = np.stack([hashed(column, row, seed + k) for k in (7, 8, 9)], -1)
        p.color[below[here]] = level[:, None] * (0.4 + 1.2 * tint)
    width = 0.02 + 0.09 * look[:, 6]
    post = shop & ~fascia & (np.abs(np.mod(p.u, 0.8 + 1.8 * look[:, 1]) - 0.3) < width)
    p.color[post] = (0.015 + 0.6 * look[:, 7] ** 3)[post, None]
    letter = _cell(p.u, np.float32(0.24))
    word = hashed(_cell(p.u, np.float32(2.6)), letter * 0, p.seed + 3) < 0.7
    written = fascia & word & (hashed(letter, letter, p.seed + 4) < 0.6) & (np.abs(p.v - 2.83) < 0.12)
    p.color[written] = np.where(look[:, 0] < 0.6, 0.75, 0.03)[written, None]
    wall = p.upright & ~shop
    pipe = wall & (np.abs(np.mod(p.u, 6 + 8 * look[:, 1]) - 1) < 0.06)
    ledge = wall & (np.mod(p.v, 3.0) < 0.16) & (look[:, 2] < 0.5)
    p.color[pipe] *= np.where(look[:, 3] < 0.5, 0.35, 1.5)[pipe, None].astype(np.float32)
    p.color[ledge] *= np.where(look[:, 4] < 0.4, 0.6, 1.4)[ledge, None].astype(np.float32)


def _has_window(seed: NDArray[np.int32], column: Floats, floor: Floats) -> Mask:
    """Return which cells of a facade have a window; some houses have none, and others have one in every cell."""
    share = 1.4 * character(seed + 91)[:, 0] - np.float32(0.2)
    return hashed(column.astype(np.int32), floor.astype(np.int32), seed + 92) < np.minimum(3 * share, 1)


def _cell(position: Floats, size: float | np.floating) -> NDArray[np.int32]:
    return np.floor(position / size).astype(np.int32)


def facade(p: Surface) -> None:
    """Texture a facade with windows; the seed decides their spacing and frames, shop fronts, and brick or plaster."""
    look = character(p.seed)
    u, v, wall = p.u, p.v, p.upright
    bricked = (look[:, 0] < 0.45) & wall
    rows = np.floor(v / 0.2)
    course = np.abs(v / 0.2 - np.rint(v / 0.2)) * 0.2 < 0.02
    stone = hashed(np.floor(u / 0.45 + 0.5 * rows).astype(np.int32), rows.astype(np.int32), p.seed) - 0.5
    fade = np.clip(1.6 - p.footprint / 0.2, 0, 1) * p.contrast
    p.tint(np.where(bricked, 1 + fade * (0.35 * stone - 0.18 * course), 1))
    p.tint(p.blotches(0.12, 0.5) * p.grain(0.05) * (1 - 0.25 * p.contrast * np.exp(-v / 1.2)))
    pitch, floor_height = 1.7 + 1.6 * look[:, 1], np.float32(3.0)
    column, floor = np.floor(u / pitch), np.floor((v - 0.25) / floor_height)
    fu, fv = u / pitch - column, (v - 0.25) / floor_height - floor
    margin = 0.16 + 0.16 * look[:, 2]
    sill = 0.24 + 0.1 * look[:, 3]
    windowed = wall & _has_window(p.seed, column, floor) if p.rich else wall
    opening = windowed & (fu > margin) & (fu < 1 - margin) & (fv > sill) & (fv < 0.84) & (v > 0.3)
    trim = windowed & (fu > margin - 0.05) & (fu < 1.05 - margin) & (fv > sill - 0.05) & (fv < 0.88) & ~opening
    shop = wall & (v < 3.1) & (look[:, 4] < 0.5)
    glass = shop & (v > 0.5) & (v < 2.5) & (np.abs(u / (pitch * 1.6) % 1 - 0.5) < 0.44)
    fascia = shop & (v > 2.55)
    cross = opening & ((np.abs(fu - 0.5) < 0.03) | (np.abs(fv - 0.6) < 0.02)) & (look[:, 5] < 0.6)
    pane = (opening & ~shop & ~cross) | glass
    lit = hashed(column.astype(np.int32), floor.astype(np.int32), p.seed)
    white = look[:, 6] < 0.6
    p.color[trim & ~shop] = np.where(white, 0.62, 0.12)[trim & ~shop, None] * np.array((1, 0.98, 0.94), np.float32)
    p.color[cross & ~shop] = np.where(white, 0.6, 0.1)[cross & ~shop, None]
    p.color[shop] = 0.08 + 0.4 * look[shop, 7:8] * look[shop][:, (2, 3, 5)]
    p.color[fascia] = 0.1 + np.array((0.6, 0.5, 0.5), np.float32) * look[fascia][:, (5, 1, 3)]
    p.color[pane] = (0.02 + 0.1 * lit**2)[pane, None] * np.array((0.9, 1.0, 1.15), np.float32)
    curtain = pane & ~glass & (lit > 0.6) & (fv > 0.84 - 0.5 * lit)
    p.color[curtain] = np.array((0.45, 0.43, 0.38), np.float32)
    p.gloss[pane] = 0.75
    if p.rich:
        _decorate_facade(p, shop, glass, fascia)
    flat = ~wall
    p.color[flat] = 0.6 * p.color[flat]


def paint(p: Surface) -> None:
    """Texture the surface as glossy painted metal."""
    p.tint(p.blotches(0.05) * p.grain(0.02))
    p.gloss += 0.32


def cabin(p: Surface) -> None:
    """Texture a car's side windows and pillars.

    The texture coordinate `p.v` is 0 at the lower edge of the windows and 1 at the roof.
    """
    pillar = (p.v < 0.06) | (p.v > 0.93) | (np.abs(p.u + 0.25) < 0.06)
    p.color[~pillar] = 0.03
    p.gloss += np.where(pillar, 0.3, 0.6).astype(np.float32)


def glass(p: Surface) -> None:
    """Texture the surface as dark, glossy glass."""
    p.tint(p.blotches(0.1))
    p.gloss += 0.6


def lamp(p: Surface) -> None:
    """Texture the surface as a lamp that glows slightly."""
    p.tint(p.grain(0.08))
    p.gloss += 0.3
    p.glow += 0.12


def tire(p: Surface) -> None:
    """Texture a wheel as a tire around a bare metal hub."""
    hub = np.hypot(p.u, p.w) < 0.2
    p.color[hub & p.upright] = np.array((0.33, 0.33, 0.34), np.float32)
    p.tint(p.grain(0.15))


def coach(p: Surface) -> None:
    """Texture a bus body with a band of windows, glass doors and a darker skirt."""
    window = (p.v > 1.0) & (p.v < 2.05) & (np.mod(p.u, 1.5) > 0.1) & p.upright
    door = (np.mod(p.u, 6.2) < 1.2) & (p.v > 0.15) & (p.v < 2.15) & (np.abs(np.mod(p.u, 0.6) - 0.3) > 0.03) & p.upright
    glass = window | door
    p.tint(p.blotches(0.05))
    p.tint(np.where((p.v < 0.35) & p.upright, np.float32(0.55), np.float32(1)))
    p.color[glass] = 0.03
    p.gloss += np.where(glass, 0.55, 0.25).astype(np.float32)


def body(p: Surface) -> None:
    """Texture a car body with dark sills and door seams.

    The texture coordinate `p.u` runs along the car, and `p.w` is the height above the road.
    """
    p.tint(p.blotches(0.06) * p.grain(0.02))
    flank = p.upright & (np.abs(p.v) > 0.5)
    p.tint(np.where(p.w < 0.26, np.float32(0.3), np.float32(1)))
    doors = np.maximum(p.line(p.u - 0.55, 0.025), p.line(p.u + 0.45, 0.025)) * (flank & (p.w > 0.3))
    p.tint(1 - 0.6 * doors)
    p.gloss += np.where(p.w < 0.26, np.float32(0.05), np.float32(0.34))


def windows(p: Surface) -> None:
    """Texture the windows of a car's cabin.

    The texture coordinates `p.u` and `p.v`, in [0, 1], run along and up each face. `p.w` is 0 on the car's sides, 1 on
    the windshield and the rear window, and 2 on the corner pillars.
    """
    inside = (p.v > 0.1) & (p.v < 0.95) & (p.u > 0.05) & (p.u < 0.95) & (p.w < 1.5)
    style = character(p.seed)
    first, second = 0.42 + 0.14 * style[:, 0], 0.8 * (style[:, 1] < 0.6)
    pillar = (np.abs(p.u - first) < 0.03) | (np.abs(p.u - second) < 0.025)
    pane = inside & ~(pillar & (p.w < 0.5))
    seen_through = 0.012 + 0.1 * style[:, 2] ** 2 * (0.5 + p.v)
    p.color[pane] = seen_through[pane, None] * np.array((0.95, 1.0, 1.05), np.float32)
    p.gloss += np.where(pane, np.float32(0.7), np.float32(0.32))


def _leaf(p: Surface) -> None:
    level = np.mod(p.w, 10)
    p.tint((0.55 + 0.6 * level) * p.grain(0.28) * (1 + 0.15 * p.contrast * clumps(p.u * 0.5, p.v * 0.5)))


def _bark(p: Surface) -> None:
    p.tint(p.grain(0.2, 1.0) * p.blotches(0.15))


def _railing(p: Surface) -> None:
    boards = hashed(np.floor(p.u / 0.16).astype(np.int32), p.seed, 5) - np.float32(0.5)
    p.tint((1 + 0.3 * p.contrast * boards) * p.grain(0.1))


def _metal(p: Surface) -> None:
    p.tint(p.grain(0.05) * p.blotches(0.06))
    p.gloss += 0.12


def _sign(p: Surface) -> None:
    """Paint a traffic sign; its seed modulo 8 selects a disc (0), triangle (1), diamond (2), octagon (3) or board."""
    kind, style = p.seed & 7, character(p.seed >> 3)
    front = p.u < 0
    y, z = p.v, p.w
    radius = np.hypot(y, z)
    red, white, blue, black = (0.62, 0.03, 0.03), (0.78, 0.78, 0.76), (0.03, 0.13, 0.5), (0.04, 0.04, 0.04)
    disc, triangle, diamond, stop, board = (kind == k for k in range(5))
    board |= kind >= 5
    p.paint(front, white)
    ring = (radius > 0.3) & disc
    p.paint(front & disc & (style[:, 1] < 0.35), blue)
    p.paint(front & ring, red)
    p.paint(front & disc & ~ring & (style[:, 1] > 0.7), red)
    p.paint(front & disc & (np.abs(z) < 0.07) & (radius < 0.24), white)
    p.paint(front & disc & (style[:, 1] > 0.35) & (style[:, 1] < 0.7) & (np.abs(y) < 0.07) & (radius < 0.22), black)
    p.paint(front & triangle & (radius > 0.26), red)
    p.paint(front & triangle & (np.abs(y) < 0.04) & (radius < 0.16), black)
    p.paint(front & diamond & (np.abs(y) + np.abs(z) < 0.33), (0.85, 0.55, 0.04))
    p.paint(front & stop, red)
    p.paint(front & stop & (np.abs(z) < 0.09) & (np.abs(y) < 0.26), white)
    p.paint(front & board & (style[:, 2] < 0.4), blue)
    p.paint(front & board & (style[:, 2] > 0.75), (0.05, 0.3, 0.1))
    text = (np.mod(z, 0.3) < 0.13) & (hashed(_cell(y, 0.09), _cell(z, 0.3), p.seed) < 0.7)
    p.paint(front & board & text, (0.75, 0.75, 0.74))
    p.paint(front & board & text & (style[:, 2] >= 0.4) & (style[:, 2] <= 0.75), (0.05, 0.05, 0.06))
    p.tint(p.grain(0.05))
    p.gloss += 0.08


LENSES = np.array([(0.03, 0.95, 0.4), (1.0, 0.6, 0.05), (1.0, 0.06, 0.04)], np.float32)


def _lens(p: Surface) -> None:
    color = LENSES[np.clip(p.seed >> 1, 0, 2)]
    lit = (p.seed & 1).astype(np.float32)
    p.color[:] = color * (0.1 + 0.9 * lit)[:, None]
    p.glow += lit * 0.9


def _cloth(p: Surface) -> None:
    p.tint(p.grain(0.14) * p.blotches(0.12))


def _skin(p: Surface) -> None:
    p.tint(p.grain(0.06))


TEXTURES: dict[int, Callable[[Surface], None]] = {
    c.PLASTER: plaster, c.FACADE: facade, c.ROOF: roof, c.BRICK: brick, c.LANE: lane, c.ASPHALT: asphalt,
    c.ZEBRA: zebra, c.PAVING: paving, c.CURB: curb, c.GRASS: grass, c.LEAF: _leaf, c.BARK: _bark, c.RAILING: _railing,
    c.METAL: _metal, c.PAINT: paint, c.CABIN: cabin, c.GLASS: glass, c.LAMP: lamp, c.TIRE: tire, c.SIGN_FACE: _sign,
    c.LENS: _lens, c.CLOTH: _cloth, c.SKIN: _skin, c.COACH: coach, c.BODY: body, c.WINDOWS: windows,
}  # fmt: skip


def solid(material: NDArray[np.int32], texture: Floats) -> Mask:
    """Alpha-test foliage and fences: return (n,) bool, False where the texture coordinates (n, 3) fall in a hole."""
    u, v, w = texture.T
    leaf = material == c.LEAF
    density = np.floor(w / 10) / 10
    cover = clumps(u, v)
    there = cover < np.where(leaf, 2.2 * density - 1.0, 9)
    twigs = leaf & (density == plants.TWIGS)
    there[twigs] = np.abs(cover[twigs]) < 0.2  # thin curved lines
    bars = ~leaf
    if bars.any():
        u, v, style = u[bars], v[bars], np.rint(w[bars])
        rail = np.abs(np.mod(v, 0.8) - 0.35) < 0.05
        gaps = np.mod(u, 0.17) < 0.1, np.mod(u, 0.16) < 0.05, np.mod(u, 0.3) < 0.28
        there[bars] = rail | np.choose(style.astype(np.int64) % 3, gaps)
    return there
