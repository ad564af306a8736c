"""The camera in the scene: its position, and the surface that each of its pixels sees."""

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.renderer.class_ids import SKY
from crossfade.datasets.renderer.geometry import Array, Doubles, Floats, Indices, Mask
from crossfade.datasets.renderer.materials import solid
from crossfade.datasets.renderer.raster import NEAR, Triangles, at_corners, barycentric, blend, perspective, rasterize
from crossfade.datasets.renderer.scene import Scene

FAR = 400.0
"""Only objects as large as the ground are drawn beyond this distance, meters."""


@dataclass(frozen=True)
class Camera:
    """A pinhole camera for pictures of `size` (H, W).

    Attributes:
        rotation: (3, 3) columns: the camera's right, down and forward in the world.
        place: (3,) in the world, meters.
        focal: focal length, pixels.
    """

    rotation: Doubles
    place: Doubles
    focal: float
    size: tuple[int, int]

    def project(self, points: Floats) -> tuple[Doubles, Doubles]:
        """Project world points (n, 3) to pixel coordinates (2, n) and depth (n,); depth ≤ 0 is behind the camera."""
        seen = (points - self.place) @ self.rotation
        return self._pixels(seen), seen[:, 2]

    def project_directions(self, directions: Floats) -> Doubles:
        """Project world directions (n, 3), that is, points at infinity, to pixel coordinates (2, n)."""
        return self._pixels(directions @ self.rotation)

    def _pixels(self, seen: Doubles) -> Doubles:
        height, width = self.size
        x, y, z = seen.T
        z = np.maximum(z, 1e-3)
        return np.stack([x / z * self.focal + (width - 1) / 2, y / z * self.focal + (height - 1) / 2])


def camera_at(scene: Scene, time: float, size: tuple[int, int]) -> Camera:
    """Return the camera at `time` seconds; it follows its lane, and pitches and sways by its sensor's `shake`."""
    sensor, s = scene.look.sensor, scene.speed * time
    phase, shake = scene.seed % 628 / 100, sensor.shake
    sway = 0.12 * np.sin(0.5 * time + phase)
    place = scene.route.place(s, scene.lane_offset + sway, sensor.height + 1.5 * shake * np.sin(9.7 * time + phase))
    ahead = scene.route.place(s + 6.0, scene.lane_offset) - scene.route.place(s, scene.lane_offset)
    heading = sensor.yaw + np.arctan2(ahead[1], ahead[0])
    yaw = heading + 0.012 * np.sin(0.9 * time + phase) + shake * np.sin(5.3 * time + 2 * phase)
    pitch = ahead[2] / 6.0 + sensor.pitch + shake * np.sin(8.3 * time + 3 * phase)
    roll = 0.6 * shake * np.sin(6.1 * time + phase)
    forward = np.array((np.cos(yaw) * np.cos(pitch), np.sin(yaw) * np.cos(pitch), np.sin(pitch)))
    level = np.array((np.sin(yaw), -np.cos(yaw), 0.0))
    down = np.cross(forward, level)
    right = np.cos(roll) * level + np.sin(roll) * down
    rotation = np.stack([right, np.cross(forward, right), forward], 1)
    focal = size[1] / 2 / np.tan(np.radians(sensor.field_of_view) / 2)
    return Camera(rotation, place, float(focal), size)


@dataclass(frozen=True)
class View:
    """A rasterized view: the triangle and the depth at each pixel, flattened row by row.

    Attributes:
        size: (H, W) of the grid of samples; `offset`: its shift right and down, in pixels, from the camera's pixels.
        corners: (N, 3, 3) float32, the scene's triangles at this time; `triangles`: those in sight.
        seen: (H·W,) index into `triangles`, −1 for the sky; `face`: into the scene's triangles.
        depth: (H·W,) along the camera's axis, meters; infinite for the sky.
        static: number of triangles that do not move, see `Scene`.
    """

    camera: Camera
    size: tuple[int, int]
    offset: float
    corners: Array
    triangles: Triangles
    seen: Indices
    face: Indices
    depth: Doubles
    static: int

    @property
    def focal(self) -> float:
        """Focal length, pixels."""
        return self.camera.focal

    def rays(self, pixels: Indices) -> Array:
        """Return the world directions (3, n) of the rays through some pixels, scaled to depth 1."""
        y, x = np.divmod(pixels, self.size[1])
        height, width = self.camera.size
        right = (x + self.offset - (width - 1) / 2) / self.focal
        down = (y + self.offset - (height - 1) / 2) / self.focal
        return (self.camera.rotation @ np.stack([right, down, np.ones_like(right)])).astype(np.float32)

    def weights(self, pixels: Indices) -> Doubles:
        """Return the barycentric coordinates (n, 3) of some pixels on the triangles that they see."""
        y, x = np.divmod(pixels, self.size[1])
        return barycentric(self.triangles, self.seen[pixels], x, y)

    @cached_property
    def hit(self) -> Indices:
        """The flat indices of the pixels that show a triangle rather than the sky."""
        return np.flatnonzero(self.face >= 0)

    @cached_property
    def sky(self) -> tuple[Indices, Doubles]:
        """The flat indices of the pixels that show the sky, and the world directions (n, 3) of their rays."""
        pixels = np.flatnonzero(self.face < 0)
        return pixels, self.rays(pixels).T.astype(np.float64)

    @cached_property
    def _points(self) -> tuple[Floats, Indices, Doubles]:
        """The world positions (3, n) of the surface points that the non-sky pixels show, and data on the moving ones.

        The second and third results are the indices (m,) of the points on moving objects, and their barycentric
        coordinates.
        """
        face, weights = self.face[self.hit], self.weights(self.hit)
        moving = np.flatnonzero(face >= self.static)
        return blend(at_corners(self.corners, face), weights), moving, weights[moving]

    def points(self, corners: Array) -> Floats:
        """Return the world positions (3, n) of the visible points after the triangles have moved to `corners`."""
        here, moving, weights = self._points
        there = here.copy()
        there[:, moving] = blend(at_corners(corners, self.face[self.hit[moving]]), weights)
        return there

    def labels(self, scene: Scene) -> NDArray[np.uint8]:
        """Return the semantic label of the view, as (H, W) Cityscapes train ids."""
        labels = np.append(scene.mesh.label, np.uint8(SKY))[self.face]
        if scene.look.town.variety:
            self._close_gaps(scene, labels)
        return labels.reshape(self.size)

    def _close_gaps(self, scene: Scene, labels: NDArray[np.uint8]) -> None:
        """Fill the holes of tree crowns and fences in `labels` with the object's class, as human annotators do."""
        cutout = self.triangles.subset(scene.cutout[self.triangles.face])
        with np.errstate(divide="ignore"):
            seen, _ = rasterize(cutout, self.size, background=1 / self.depth)
        nearer = np.flatnonzero(seen >= 0)
        labels[nearer] = scene.mesh.label[cutout.face[seen[nearer]]]


def _in_sight(scene: Scene, points: Array, camera: Camera) -> Indices:
    """Cull objects by their bounding spheres, and return the indices of the triangles that may be in view."""
    low = np.minimum.reduceat(points.min(1), scene.starts[:-1], axis=1).T
    high = np.maximum.reduceat(points.max(1), scene.starts[:-1], axis=1).T
    seen = ((low + high) / 2 - camera.place) @ camera.rotation
    radius = np.sqrt(((high - low) ** 2).sum(1)) / 2
    height, width = camera.size
    ok = (seen[:, 2] > NEAR - radius) & (radius * camera.focal > 0.7 * seen[:, 2])
    for axis, extent in ((0, width), (1, height)):
        half = extent / 2 / camera.focal
        ok &= np.abs(seen[:, axis]) < half * seen[:, 2] + radius * np.sqrt(1 + half**2)
    ok &= (seen[:, 2] < FAR) | (radius > FAR)
    return np.flatnonzero(np.repeat(ok, np.diff(scene.starts)))


def project(scene: Scene, camera: Camera, corners: Array) -> Triangles:
    """Project the scene's triangles, at the positions `corners`, into the camera; cull those that are out of view."""
    points = np.ascontiguousarray(corners.T)
    index = _in_sight(scene, points, camera)
    moved = points.take(index, axis=2).reshape(3, -1) - camera.place[:, None]
    local = (camera.rotation.T @ moved).reshape(3, 3, -1).T
    return perspective(local, index, scene.cutout[index], camera.focal, camera.size)


def look(scene: Scene, camera: Camera, corners: Array, triangles: Triangles, offset: float = 0.0) -> View:
    """Rasterize projected triangles into a `View`; an `offset` of −0.5 samples the pixel corners, (H + 1, W + 1)."""
    size = camera.size if offset == 0 else (camera.size[0] + 1, camera.size[1] + 1)
    triangles = triangles.shifted(offset)

    def there(face: Indices, weights: Doubles) -> Mask:
        texture = blend(at_corners(scene.mesh.texture, face), weights.astype(np.float32))
        return solid(scene.mesh.material[face], texture.T)

    cutout = scene.cutout[triangles.face]
    seen, front = rasterize(triangles, size, cutout, there)
    face = np.append(triangles.face, -1)[seen]
    depth = np.divide(1, front, out=np.full(len(seen), np.inf), where=seen >= 0)
    return View(camera, size, offset, corners, triangles, seen, face, depth, scene.static)


TOLERANCE = (0.004, 0.02)
"""The depth tolerance of the occlusion test: (relative, absolute in meters)."""


def _reproject(view: View, camera: Camera, corners: Array) -> tuple[Doubles, Doubles]:
    """Reproject the points that a view sees into another camera: pixel coordinates (2, H·W) and depth (H·W,).

    A point keeps its barycentric coordinates on its triangle, which has moved to `corners`; the sky is infinitely far
    away.
    """
    place, depth = np.empty((2, len(view.face))), np.full(len(view.face), np.inf)
    (x, y), hit, (sky, directions) = place, view.hit, view.sky
    (x[hit], y[hit]), depth[hit] = camera.project(view.points(corners).T)
    x[sky], y[sky] = camera.project_directions(directions)
    return place, depth


def _to_optical_flow(place: Doubles, size: tuple[int, int]) -> Array:
    """Convert the target coordinates `place` (2, H·W) of all pixels to optical flow (2, H, W)."""
    height, width = size
    x, y = place.reshape(2, height, width)
    flow = np.stack([x - np.arange(width), y - np.arange(height)[:, None]])
    return np.clip(flow, -4 * width, 4 * width).astype(np.float32)


def image_motion(view: View, camera: Camera, corners: Array) -> Array:
    """Compute the optical flow (2, H, W), in pixels, from a view to another moment, ignoring occlusion."""
    return _to_optical_flow(_reproject(view, camera, corners)[0], view.size)


def exact_optical_flow(first: View, second: View) -> tuple[Array, Mask]:
    """Compute the exact optical flow (2, H, W) in pixels between two views of a scene, and its validity mask (H, W).

    Flow is valid where a point lands inside the second frame and is not occluded there: the plane of the surface that
    the nearest pixel sees, evaluated at the exact position, must have the point's own depth.
    """
    height, width = first.size
    place, depth = _reproject(first, second.camera, second.corners)
    column, row = np.rint(place)
    valid = (column >= 0) & (column < width) & (row >= 0) & (row < height) & (depth > 0)
    target = np.where(valid, row * width + column, 0).astype(np.int64)
    there = second.face[target]
    plane = second.triangles.depth.take(second.seen[target], axis=1)
    nearness = plane[0] * place[0] + plane[1] * place[1] + plane[2]
    share, meters = TOLERANCE
    with np.errstate(divide="ignore", invalid="ignore"):
        seen = np.abs(depth - 1 / np.maximum(nearness, 1e-9)) <= depth * share + meters
    valid &= np.where(first.face < 0, there < 0, (there >= 0) & seen)
    return _to_optical_flow(place, first.size), valid.reshape(height, width)
