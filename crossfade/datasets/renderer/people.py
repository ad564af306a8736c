"""People: jointed bodies that walk, pedal or sit. Local frame: feet at the origin, looking along +x."""

from dataclasses import dataclass, replace
from functools import cache

import numpy as np

from crossfade.datasets.renderer import class_ids as c
from crossfade.datasets.renderer.geometry import Array, Mesh, ball, box, loft, merge, rotations_y, tube

THIGH, SHIN, UPPER_ARM, FOREARM = 0.44, 0.44, 0.29, 0.27
HIP, SHOULDER = 0.9, 1.43
HIP_JOINTS = np.array([(0, -0.09, 0), (0, 0.09, 0)], np.float32)
SHOULDER_JOINTS = np.array([(0, -0.235, SHOULDER), (0, 0.235, SHOULDER)], np.float32)
UPPER_LENGTHS = np.array([[THIGH], [UPPER_ARM], [THIGH], [UPPER_ARM]], np.float32)
"""Lengths of thigh and upper arm on each side, meters."""
SKINS = ((0.62, 0.44, 0.34), (0.48, 0.32, 0.24), (0.27, 0.17, 0.12), (0.7, 0.52, 0.43))


@dataclass(frozen=True)
class Limbs:
    """A jointed human figure whose parts are the trunk and then, for each side, thigh, shin, upper arm and forearm.

    The parts lie in `mesh` one after another, each with its joint at the origin and hanging down, and `parts` are their
    numbers of triangles. `scale` is the height relative to 1.75 m.
    """

    mesh: Mesh
    parts: tuple[int, ...]
    scale: float


SKIN_SLOT, SHIRT_SLOT, TROUSERS_SLOT, HAIR_SLOT, SHOE_SLOT, BAG_SLOT = range(6)
"""The color slots of a figure. Bodies are cached with the slot's number in place of the color."""

WIDENED = (0, 1, 3, 5, 7)
"""Parts that clothes widen: trunk, thighs, upper arms."""


def _slot(number: int) -> tuple[float, float, float]:
    return (float(number), 0.0, 0.0)


def _trunk(label: int, skirt: bool, helmet: bool, bag: bool) -> Mesh:
    """Build the torso, neck and head, with hair or a helmet, and a backpack if `bag` is set."""

    def section(z: float, depth: float, half: float) -> list[list[float]]:
        corner = 0.6 * half
        front, back = [[depth, -corner, z], [depth, corner, z]], [[-depth, corner, z], [-depth, -corner, z]]
        return [*front, [depth * 0.3, half, z], *back, [depth * 0.3, -half, z]]

    hem = (0.62, 0.19, 0.27) if skirt else (0.84, 0.12, 0.17)
    sections = [section(*hem), section(1.02, 0.11, 0.155), section(1.3, 0.13, 0.2), section(1.46, 0.1, 0.19)]
    head = (0.14, 0.125, 0.15) if helmet else (0.105, 0.085, 0.12)
    parts = [
        loft(sections, c.CLOTH, _slot(SHIRT_SLOT), label),
        tube((0, 0, 1.44), (0.01, 0, 1.56), (0.055, 0.05), c.SKIN, _slot(SKIN_SLOT), label, sides=5),
        ball((0.015, 0, 1.64), (0.1, 0.08, 0.125), c.SKIN, _slot(SKIN_SLOT), label),
        ball((-0.015, 0, 1.69), head, c.CLOTH, _slot(HAIR_SLOT), label),
    ]
    if bag:
        parts.append(box((-0.3, -0.15, 1.0), (-0.11, 0.15, 1.42), c.CLOTH, _slot(BAG_SLOT), label))
    return merge(parts)


@cache
def _body(label: int, skirt: bool, helmet: bool, bag: bool) -> tuple[Mesh, tuple[int, ...]]:
    """Build a human body's mesh with placeholder colors, and return it with the triangle count of each body part."""
    trousers, shirt = _slot(TROUSERS_SLOT), _slot(SHIRT_SLOT)
    thigh = tube((0, 0, 0.03), (0, 0, -THIGH), (0.1, 0.072), c.CLOTH, trousers, label, sides=6)
    shin = tube((0, 0, 0.02), (0, 0, -SHIN + 0.06), (0.072, 0.055), c.CLOTH, trousers, label, sides=6)
    foot = box((-0.07, -0.045, -SHIN - 0.02), (0.18, 0.045, -SHIN + 0.07), c.CLOTH, _slot(SHOE_SLOT), label)
    upper = tube((0, 0, 0.02), (0, 0, -UPPER_ARM), (0.062, 0.05), c.CLOTH, shirt, label, sides=5)
    lower = tube((0, 0, 0.02), (0, 0, -FOREARM), (0.048, 0.038), c.CLOTH, shirt, label, sides=5)
    hand = ball((0, 0, -FOREARM - 0.05), (0.045, 0.035, 0.07), c.SKIN, _slot(SKIN_SLOT), label)
    side = (thigh, merge([shin, foot]), upper, merge([lower, hand]))
    parts = (_trunk(label, skirt, helmet, bag), *side, *side)
    return merge(parts), tuple(len(part) for part in parts)


def figure(
    rng: np.random.Generator, label: int = c.PERSON, muted: float = 0.0, helmet: bool = False, dark: bool = False
) -> Limbs:
    """Build a person with random clothes, labeled `PERSON`, or `RIDER` for one on a bicycle or motorcycle.

    `muted` desaturates the clothes, from 0 (their random colors) to 1 (gray). With `dark`, clothes are mostly dark and
    may be wide or long, and some figures are children.
    """
    shirt, trousers = rng.uniform(0.04, 0.85, 3), rng.uniform(0.03, 0.4, 3)
    shirt = shirt * (1 - muted) + muted * 0.6 * shirt.mean()
    trousers = trousers * (1 - muted) + muted * 0.7 * trousers.mean()
    hair = rng.uniform(0.05, 0.9, 3) if helmet else np.array((0.12, 0.08, 0.05)) * rng.uniform(0.3, 2.5)
    skin, bag = SKINS[rng.integers(len(SKINS))], rng.uniform(0.03, 0.5, 3)
    walks = label == c.PERSON
    body, parts = _body(label, walks and bool(rng.random() < 0.2), helmet, walks and bool(rng.random() < 0.35))
    palette = np.array([skin, shirt, trousers, hair, (0.05, 0.04, 0.04), bag], np.float32)
    scale = float(rng.uniform(0.9, 1.07)) if walks else 1.0
    girth = np.ones(3)
    if dark:
        palette[1:] = np.clip(palette[1:] * np.exp(rng.uniform(-2.6, 0.1, (5, 1))), 0.008, 0.9)
        girth[:2] = rng.uniform(1.0, 1.45, 2)
        if walks:
            scale *= float(rng.uniform(0.72, 0.95)) if rng.random() < 0.12 else float(rng.uniform(0.94, 1.06))
            if rng.random() < 0.35:
                palette[TROUSERS_SLOT] = palette[SHIRT_SLOT]  # a long coat
    stretch = np.full((len(parts), 3), scale)
    stretch[list(WIDENED)] *= girth
    colored = replace(body, color=palette[body.color[:, 0].astype(int)])
    return Limbs(colored.scaled(np.repeat(stretch, parts, axis=0)[:, None]), parts, scale)


def _pose(
    limbs: Limbs, angles: list[tuple[tuple[float, float], tuple[float, float]]], hip: Array, lean: float
) -> tuple[Array, Array]:
    """Compute the rotations (P, 3, 3) and offsets (P, 3) of the body parts from the joint angles.

    `angles` are absolute, positive backwards: for each side ((thigh, shin), (upper arm, forearm)).
    """
    rotations = rotations_y([lean, *(angle for side in angles for limb in side for angle in limb)])
    trunk = rotations[0]
    offsets = np.empty((9, 3), np.float32)
    offsets[0] = hip - trunk @ np.array((0, 0, HIP), np.float32)
    offsets[[1, 5]] = hip + HIP_JOINTS
    offsets[[3, 7]] = offsets[0] + SHOULDER_JOINTS @ trunk.T
    offsets[2::2] = offsets[1::2] - rotations[1::2, :, 2] * UPPER_LENGTHS
    return rotations, offsets * np.float32(limbs.scale)


def walking(limbs: Limbs, phase: float, stride: float = 1.0) -> tuple[Array, Array]:
    """Return the walking pose at a `phase` of the gait cycle, in radians; with `stride` 0 the figure stands still."""
    angles = []
    for turn in (phase, phase + np.pi):
        swing = -0.5 * stride * np.sin(turn)
        knee = 0.15 + 0.75 * stride * max(0.0, float(np.cos(turn))) * 0.9
        arm = 0.45 * stride * np.sin(turn)
        angles.append(((swing, swing + knee), (arm, arm - 0.35)))
    drop = 0.03 * stride * abs(np.sin(phase))
    return _pose(limbs, angles, np.array((0, 0, HIP - drop), np.float32), 0.04)


def _solve_leg_angles(hip: Array, foot: Array) -> tuple[float, float]:
    """Solve a leg's inverse kinematics: return the thigh and shin angles that put the ankle at `foot`, knee forward."""
    x, z = float(foot[0] - hip[0]), float(foot[2] - hip[2])
    distance = min(float(np.hypot(x, z)), THIGH + SHIN - 1e-3)
    straight = np.arctan2(-x, -z)
    bend = np.arccos(distance / (THIGH + SHIN))
    return straight - bend, straight + bend


def pedaling(limbs: Limbs, phase: float) -> tuple[Array, Array]:
    """Return the rotations and offsets of a cyclist's body parts when the pedal crank is at the angle `phase`."""
    hip = np.array((-0.2, 0, 1.02), np.float32)
    angles = []
    for turn in (phase, phase + np.pi):
        foot = np.array((-0.02 + 0.17 * np.cos(turn), 0, 0.38 - 0.17 * np.sin(turn)), np.float32)
        angles.append((_solve_leg_angles(hip, foot), (-0.95, -1.25)))
    return _pose(limbs, angles, hip, 0.45)


def seated(limbs: Limbs) -> tuple[Array, Array]:
    """Return the rotations and offsets of the body parts of a person who sits on a motorcycle."""
    hip = np.array((-0.3, 0, 0.92), np.float32)
    angles = [((-1.1, 0.35), (-0.9, -1.2)) for _ in (-1, 1)]
    return _pose(limbs, angles, hip, 0.3)
