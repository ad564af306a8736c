"""Computes the linear light that each pixel receives: textures, sun, shadows, sky, reflections, haze.

Colors and directions are stored as (3, n): numpy's loops then run along the n pixels, not along three numbers.
"""

from dataclasses import dataclass
from itertools import pairwise

import numpy as np
from numpy.typing import ArrayLike

from crossfade.datasets.renderer.class_ids import ROAD, SIDEWALK
from crossfade.datasets.renderer.geometry import HORIZON, Array, Doubles, Floats, Indices, Mask, covered, nearby
from crossfade.datasets.renderer.materials import TEXTURES
from crossfade.datasets.renderer.raster import at_corners, blend, parallel, rasterize
from crossfade.datasets.renderer.scene import Scene
from crossfade.datasets.renderer.texture import BLOTCH, Surface, hashed, noise
from crossfade.datasets.renderer.view import Camera, View

SHADOW_TEXEL = 0.16
"""Size of a texel of the shadow map, meters."""
SHADOW_LIMIT = 900
"""Largest number of texels along one side of the shadow map."""


@dataclass(frozen=True)
class ShadowMap:
    """A shadow map: the depth of the nearest surface as seen from the sun, on a grid of `size` (H, W).

    Attributes:
        axes: (3, 3) rows: right, down, away from the sun.
        corner: (2,) coordinates of the first texel, meters.
        distance: (H·W,) negative distance in meters, so that the nearest surface has the largest value; −∞ without any.
    """

    axes: Doubles
    corner: Doubles
    distance: Doubles
    size: tuple[int, int]

    def texels(self, points: Floats) -> Doubles:
        """Project world points (n, 3) into the map, as (3, n): column, row, and depth along the light in meters."""
        seen = self.axes @ points.T
        seen[:2] = (seen[:2] - self.corner[:, None]) / SHADOW_TEXEL
        return seen

    def with_mesh(self, corners: Floats) -> "ShadowMap":
        """Return a copy of the map with further shadow-casting triangles (N, 3, 3)."""
        seen = self.texels(corners.reshape(-1, 3).astype(np.float64)).T.reshape(-1, 3, 3)
        triangles = parallel(seen, np.arange(len(corners)), self.size)
        _, distance = rasterize(triangles, self.size, background=self.distance)
        return ShadowMap(self.axes, self.corner, distance, self.size)

    def lit(self, points: Floats, facing: Floats) -> Array:
        """Return the unshadowed fraction (n,) of points (n, 3); `facing` (n,) is the cosine between normal and sun."""
        x, y, distance = self.texels(points)
        bias = 0.12 + 0.25 * np.sqrt(np.maximum(1 - facing**2, 0))
        share = np.zeros(len(points), np.float32)
        for dx, dy in ((-0.45, -0.2), (0.2, -0.45), (0.45, 0.2), (-0.2, 0.45)):
            column = np.clip(np.rint(x + dx).astype(np.int64), 0, self.size[1] - 1)
            row = np.clip(np.rint(y + dy).astype(np.int64), 0, self.size[0] - 1)
            share += -self.distance[row * self.size[1] + column] > distance - bias
        return share * np.float32(0.25)


def shadow_map(scene: Scene, duration: float) -> ShadowMap:
    """Render the shadow map of all static objects along the road that a video of `duration` seconds shows."""
    away = -scene.look.light.sun
    right = np.cross((0, 0, 1.0), away)
    right /= np.linalg.norm(right)
    axes = np.stack([right, np.cross(away, right), away])
    s, d = np.meshgrid(np.linspace(-4, scene.speed * duration + 60, 12), (-14, 14))
    ground = scene.route.place(s.ravel(), d.ravel()) @ axes.T
    corner = ground[:, :2].min(0)
    extent = np.ceil((ground[:, :2].max(0) - corner) / SHADOW_TEXEL).astype(int)
    width, height = (int(n) for n in np.minimum(extent, SHADOW_LIMIT))
    empty = np.full(height * width, -np.inf)
    fixed = scene.mesh.corners[: scene.static]
    return ShadowMap(axes, corner, empty, (height, width)).with_mesh(fixed)


def instance_number(scene: Scene, face: Indices, salt: int = 0) -> Array:
    """Return a pseudo-random number in [0, 1) for each triangle index in `face`, the same within one object."""
    which = scene.instance[face]
    return hashed(which, which, (scene.seed & 0xFFFF) + salt)


def stains(texture: Array, footprint: Array, number: Array, amount: float) -> Array:
    """Compute albedo factors (n,) that add stains of all sizes (about 1/f noise), as on weathered surfaces.

    Texture coordinates are (n, 3), and the `footprint` of a pixel (n,), in meters. The `number` from `instance_number`
    (n,) determines the position and the strength of the pattern, and `amount` is about the standard deviation of the
    factor's logarithm on an average instance.
    """
    shift = np.float32(9.7) * number
    u = texture[:, 0] + np.float32(0.6) * texture[:, 2] + shift
    v = texture[:, 1] + np.float32(0.8) * texture[:, 2] + shift
    total = np.zeros(len(u), np.float32)
    for scale, weight in ((2.3, 1.0), (0.6, 1.0), (0.15, 0.6)):
        total += np.float32(weight) * noise(BLOTCH, u * scale, v * scale, footprint * np.float32(scale))
    own = np.float32(0.75 * amount) * (np.float32(0.2) + np.float32(1.6) * (np.float32(7.3) * number % 1) ** 2)
    return np.exp(np.clip(own * total, -2, 1.2))


def _column(color: ArrayLike) -> Array:
    """Reshape a color to (3, 1), which broadcasts with (3, n)."""
    return np.asarray(color, np.float32)[:, None]


def sky_light(scene: Scene, directions: Array) -> Array:
    """Compute the linear color (3, n) of the sky, with clouds and sun, along unit world directions (3, n)."""
    light = scene.look.light
    rise = np.clip(directions[2], 0, 1)
    high = (1 - (1 - rise) ** 3).astype(np.float32)
    color = _column(light.horizon) * (1 - high) + _column(light.zenith) * high
    x, y = directions[:2] / np.maximum(rise, 0.08)
    shift = np.float32(scene.seed % 97)
    cover = noise(BLOTCH, x * 1.3 + shift, y * 1.3) * 0.65
    cover += noise(BLOTCH, x * 4.1, y * 4.1 + shift) * 0.35
    amount = light.clouds * np.clip(0.35 + 0.55 * cover, 0, 1) * np.clip(rise * 5, 0, 1)
    white = np.array(light.horizon, np.float32).max() * _column((1.05, 1.05, 1.06))
    white *= np.float32(light.cloud_shade)
    color = color * (1 - amount) + white * amount
    if light.relief > 0:  # dark undersides and bright gaps
        height = noise(BLOTCH, x * 0.6 + shift, y * 1.1) + np.float32(0.5) * cover
        height += np.float32(0.5) * noise(BLOTCH, x * 2.3, y * 3.1 + shift)
        color *= np.exp(np.float32(light.relief) * height * np.clip(rise * 12, 0, 1))
    if light.shadows:
        towards = np.clip(light.sun.astype(np.float32) @ directions, 0, 1)
        color += (0.35 * towards**12 + 3 * towards**400) * _column(light.sun_color)
    return color.astype(np.float32)


def _apply_textures(
    scene: Scene, face: Indices, weights: Doubles, upright: Mask, footprint: Array
) -> tuple[Array, Array, Array]:
    """Compute the albedo (3, n), gloss (n,) and glow (n,) of points on the triangles `face`, sorted by material."""
    mesh, light = scene.mesh, scene.look.light
    contrast: float | Array = light.texture
    number = instance_number(scene, face)
    if light.uneven > 0:
        contrast = np.float32(light.texture) * np.exp(np.float32(3.4 * light.uneven) * (number - np.float32(0.5)))
    texture = blend(at_corners(mesh.texture, face), weights.astype(np.float32))
    color, seed = np.ascontiguousarray(mesh.color.take(face, axis=0).T), mesh.seed[face]
    gloss, glow = np.zeros(len(face), np.float32), np.zeros(len(face), np.float32)
    if light.mottle > 0:
        color *= stains(texture.T, footprint, number, light.mottle)
    cuts = np.searchsorted(mesh.material[face], np.arange(len(TEXTURES) + 1))
    for kind, (start, stop) in enumerate(pairwise(cuts)):
        if start == stop:
            continue
        here = slice(start, stop)
        u, v, w = texture[:, here]
        surface = Surface(
            *(u, v, w, color[:, here].T, gloss[here], glow[here], seed[here], footprint[here], upright[here]),
            contrast=contrast if isinstance(contrast, float) else contrast[here],
            half=scene.plan.half,
            lane=scene.plan.lane,
            slabs=scene.plan.town.slabs,
            rich=scene.plan.town.variety is not None,
        )
        TEXTURES[kind](surface)
    return color, gloss, glow


def _wet_ground(wet: float, ground: Mask, place: Floats, color: Array, gloss: Array) -> None:
    """Make the points that the mask `ground` (n,) selects look wet, by lowering `color` and raising `gloss` in place.

    `wet` in [0, 1] is the strength. The effect is strongest in puddles, which depend on the positions `place` (3, n).
    """
    flat = np.flatnonzero(ground)
    x, y = place[:2, flat].astype(np.float32)
    water = noise(BLOTCH, x * 0.5, y * 0.5) + noise(BLOTCH, x * 0.11, y * 0.11 + 3)
    amount = np.zeros(len(ground), np.float32)
    amount[flat] = np.float32(wet) * np.clip(0.45 + 0.4 * water, 0.15, 1)
    color *= 1 - 0.45 * amount
    np.maximum(gloss, 0.8 * amount, out=gloss)


def _ambient(
    scene: Scene, camera: Camera, place: Floats, upwards: Array, distance: Array, outlines: Array | None
) -> Array:
    """Compute the ambient light (3, n) at the world points `place` (3, n).

    It is strongest on surfaces that face up, and reduced on the ground under the vehicle footprints `outlines`.
    """
    light, variety = scene.look.light, scene.look.town.variety
    from_above = np.maximum((1 - light.overhead) + light.overhead * upwards, 0.05)
    ambient = _column(light.ambient) * from_above
    if variety and outlines is not None:
        flat = np.flatnonzero((upwards > 0.9) & (distance < HORIZON))
        hidden = np.zeros(len(upwards), np.float32)
        hidden[flat] = covered(place[:2, flat].T, nearby(outlines, camera.place))
        ambient *= 1 - np.float32(variety.contact_shade) * hidden
    return ambient


def _add_reflections(
    scene: Scene, face: Indices, towards: Array, normal: Array, gloss: Array, sunlit: Array, slant: Array, seen: Array
) -> None:
    """Add the reflections of glossy surfaces (of the sky, dark houses and the sun) to the light `seen` (3, n)."""
    light = scene.look.light
    shiny = np.where(gloss > 0.02, gloss, np.float32(0))
    mirrored = towards - 2 * (towards * normal).sum(0) * normal
    skyline: float | Array = 0.05
    if scene.look.town.variety:  # like glass and clear coat; between houses, little of the sky is reflected
        edge = 1 - slant
        fresnel = shiny * (0.05 + 0.95 * edge * (edge**2) ** 2)
        skyline = np.float32(0.05) + np.float32(0.7) * instance_number(scene, face, 5)
    else:
        fresnel = shiny * (0.12 + 0.88 * (1 - slant) ** 3)
    around = np.where(mirrored[2] > skyline, _column(light.horizon) * 0.8, np.float32(0.1))
    seen *= 1 - fresnel
    seen += fresnel * around
    to_sun = light.sun.astype(np.float32) @ mirrored
    glint = np.flatnonzero((to_sun > 0.5) & (sunlit > 0.02) & (shiny > 0))  # it is far too weak elsewhere
    seen[:, glint] += np.minimum(to_sun[glint], 1) ** 50 * shiny[glint] * _column(light.sun_color) * 0.8


def _normals(corners: Array, ray: Array) -> Array:
    """Compute the unit normals (3, n) of triangles with `corners` (3, 3, n), facing against the rays (3, n)."""
    (ax, ay, az), (bx, by, bz) = corners[:, 1] - corners[:, 0], corners[:, 2] - corners[:, 0]
    normal = np.stack([ay * bz - az * by, az * bx - ax * bz, ax * by - ay * bx])
    normal /= np.maximum(np.sqrt((normal * normal).sum(0)), 1e-12)
    return np.where((normal * ray).sum(0) > 0, -normal, normal)


def shade(
    scene: Scene, view: View, shadows: ShadowMap | None, outlines: Array | None = None, pixels: Indices | None = None
) -> Array:
    """Compute the linear light that reaches the camera: (H, W, 3), or (n, 3) for the given `pixels` (n,) only.

    `shadows` is None if the sun casts none, and `outlines` (V, 6) are those of the vehicles that shade the ground.
    """
    light, mesh = scene.look.light, scene.mesh
    chosen = np.arange(len(view.face)) if pixels is None else pixels
    ray = view.rays(chosen)
    length = np.sqrt((ray * ray).sum(0))
    unit = ray / length
    out = np.empty((3, len(chosen)), np.float32)
    sky = np.flatnonzero(view.face[chosen] < 0)
    red, green, blue = out
    red[sky], green[sky], blue[sky] = sky_light(scene, unit.take(sky, axis=1))
    solid = np.flatnonzero(view.face[chosen] >= 0)
    solid = solid[np.argsort(mesh.material[view.face[chosen[solid]]].astype(np.uint8), kind="stable")]
    hit = chosen[solid]
    face, weights, towards = view.face[hit], view.weights(hit), unit.take(solid, axis=1)
    distance = (view.depth[hit] * length[solid]).astype(np.float32)
    corners = at_corners(view.corners, face)
    place, normal = blend(corners, weights), _normals(corners, towards)
    slant = np.maximum(-(normal * towards).sum(0), 0.12)
    footprint = distance / np.float32(view.focal) / np.sqrt(slant)
    color, gloss, glow = _apply_textures(scene, face, weights, np.abs(normal[2]) < 0.6, footprint)
    facing = light.sun.astype(np.float32) @ normal
    leafy = scene.cutout[face]
    facing = np.where(leafy, 0.25 + 0.5 * np.abs(facing), np.clip(facing, 0, 1)).astype(np.float32)
    sunlit = facing
    if shadows is not None:
        sunlit = facing * shadows.lit(place.T, facing)
    ambient = _ambient(scene, view.camera, place, normal[2], distance, outlines)
    if light.wet > 0:
        _wet_ground(light.wet, (normal[2] > 0.95) & np.isin(mesh.label[face], (ROAD, SIDEWALK)), place, color, gloss)
    seen = color * (ambient + _column(light.sun_color) * sunlit) + color * glow
    _add_reflections(scene, face, towards, normal, gloss, sunlit, slant, seen)
    air = np.exp(-distance / np.float32(light.haze))
    red[solid], green[solid], blue[solid] = seen * air + _column(light.haze_color) * (1 - air)
    rows = np.ascontiguousarray(out.T)
    return rows.reshape(*view.size, 3) if pixels is None else rows
