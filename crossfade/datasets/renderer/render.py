"""Renders videos frame by frame, with labels, depth and exact optical flow."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.datasets.renderer.geometry import Array, Mask
from crossfade.datasets.renderer.looks import make_look
from crossfade.datasets.renderer.scene import Scene, make_scene
from crossfade.datasets.renderer.sensor import develop
from crossfade.datasets.renderer.shading import ShadowMap, shade, shadow_map
from crossfade.datasets.renderer.view import Camera, View, camera_at, exact_optical_flow, image_motion, look, project

MIN_ANTIALIAS_CONTRAST = 0.12
"""The look "varied" skips the anti-aliasing sample between pixels whose brightness differs by less than this."""

BLUR_RATE = 12.0
"""Minimum frame rate assumed for motion blur, so that slow videos are not blurred more than at 12 frames a second."""

Flow = tuple[Array, Mask]


@dataclass(frozen=True)
class RenderedFrame:
    """One rendered frame with its ground truth; `index` is its position in the video, and `time` is in seconds.

    Attributes:
        image: (H, W, 3) uint8 RGB.
        labels: (H, W) uint8, Cityscapes ids 0 … 18. In the rendering style "varied", gaps in tree crowns and fences
            have the label of the crown or fence; depth and optical flow are those of the surface behind.
        depth: (H, W) float32 meters along the camera's axis, infinite for the sky.
        optical_flow: for each pair (i, j) of this frame and an earlier one, flow (2, H, W) float32, in pixels, and
            validity (H, W) bool.
    """

    index: int
    time: float
    image: NDArray[np.uint8]
    labels: NDArray[np.uint8]
    depth: Array
    optical_flow: dict[tuple[int, int], Flow] = field(default_factory=dict)


def _pixels_around(values: Array) -> tuple[Array, ...]:
    """Return four arrays (H + 1, W + 1, ...) with the `values` (H, W, ...) of the four pixels around each corner."""
    padded = np.asarray(cv2.copyMakeBorder(values, 1, 1, 1, 1, cv2.BORDER_REPLICATE), np.float32)
    return padded[:-1, :-1], padded[1:, :-1], padded[:-1, 1:], padded[1:, 1:]


def _mean_around(light: Array) -> Array:
    """Average the light of the four pixels around each pixel corner, giving (H + 1, W + 1, 3)."""
    a, b, c, d = _pixels_around(light)
    return np.float32(0.25) * (a + b + c + d)


def _contrast_around(light: Array) -> Array:
    """Compute the relative brightness range of the four pixels around each pixel corner, (H + 1, W + 1)."""
    a, b, c, d = _pixels_around(light[..., 0] + light[..., 1] + light[..., 2])
    brightest = np.maximum(np.maximum(a, b), np.maximum(c, d))
    darkest = np.minimum(np.minimum(a, b), np.minimum(c, d))
    return np.divide(brightest - darkest, brightest + np.float32(1e-6))


def _render_image(
    scene: Scene, view: View, flow: Array | None, shadows: ShadowMap | None, outlines: Array | None, index: int
) -> NDArray[np.uint8]:
    """Shade a view, anti-alias it with extra samples at the pixel corners (quincunx), and apply the camera model."""
    if shadows is not None:
        shadows = shadows.with_mesh(view.corners[scene.static :])
    center = shade(scene, view, shadows, outlines)
    between = look(scene, view.camera, view.corners, view.triangles, -0.5)
    if scene.look.town.variety:
        corner = _mean_around(center)
        rough = np.flatnonzero(_contrast_around(center) > MIN_ANTIALIAS_CONTRAST)
        corner.reshape(-1, 3)[rough] = shade(scene, between, shadows, outlines, rough)
    else:
        corner = shade(scene, between, shadows, outlines)
    around = corner[:-1, :-1] + corner[1:, :-1] + corner[:-1, 1:] + corner[1:, 1:]
    light = 0.5 * center + np.float32(0.125) * around
    return develop(light, scene.look.sensor, flow, scene.seed, index)


def render_video(
    seed: int | Sequence[int],
    look_name: str,
    frames: int,
    size: tuple[int, int] = (192, 256),
    rate: float = 12.0,
    spans: Sequence[int] = (1,),
    town_seed: Sequence[int] | None = None,
) -> Iterator[RenderedFrame]:
    """Render one synthetic street video, and yield its frames with their ground truth.

    Args:
        seed: determines everything random.
        look_name: the rendering style: "plain", "camera", "night" or "varied".
        frames: number of frames.
        size: (H, W).
        rate: frames per second.
        spans: distances in frames: the optical flow (i, i − span) and (i − span, i) comes with frame i.
        town_seed: the seed of the environment, the weather and the camera; if None, `seed` is used.
    """
    seeds = tuple(seed) if isinstance(seed, Sequence) else (int(seed),)
    appearance = make_look(look_name, np.random.default_rng([*(town_seed or seeds), 0]))
    scene = make_scene(seeds, appearance, frames / rate)
    shadows = shadow_map(scene, frames / rate) if appearance.light.shadows else None

    @lru_cache(maxsize=2)
    def moment(index: float) -> tuple[Camera, Array]:
        return camera_at(scene, index / rate, size), scene.corners(index / rate)

    def view_at(index: int) -> View:
        camera, corners = moment(float(index))  # the cache takes 1 and 1.0 for different moments
        return look(scene, camera, corners, project(scene, camera, corners))

    blurred = appearance.sensor.shutter > 0
    moved = min(1.0, rate / BLUR_RATE)
    views: dict[int, View] = {}

    for i in range(frames):
        view = views[i] = view_at(i)
        ahead = image_motion(view, *moment(i + moved)) if blurred else None
        pairs = [pair for span in spans if i >= span for pair in ((i, i - span), (i - span, i))]
        yield RenderedFrame(
            i,
            i / rate,
            _render_image(
                scene, view, ahead, shadows, scene.outlines(i / rate) if appearance.town.variety else None, i
            ),
            view.labels(scene),
            view.depth.reshape(size).astype(np.float32),
            {(a, b): exact_optical_flow(views[a], views[b]) for a, b in pairs},
        )
        oldest = i + 1 - max(spans, default=0)
        views = {index: view for index, view in views.items() if index >= oldest}
