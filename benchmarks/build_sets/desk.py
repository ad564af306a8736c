"""The pair desk: eight scanned objects (Hinterstoisser et al., 2012), rendered and on photos, from BOP's layout."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import cv2
import numpy as np
from scipy.spatial.transform import Rotation

from benchmarks.build_sets.clones import files_in
from benchmarks.build_sets.frames import LabeledFrame, read_pixels, resized
from crossfade.core.files import read_json
from crossfade.data.label_space import IGNORE
from crossfade.datasets.renderer.raster import perspective, rasterize

OBJECTS = {
    1: "toy ape", 5: "watering can", 6: "toy cat", 8: "power drill", 9: "toy duck", 10: "egg box", 11: "glue bottle",
    12: "hole puncher",
}  # fmt: skip
CLASSES = ("background", *OBJECTS.values())
ROOT, SCENE = "data/bop/lmo", "data/bop/lmo/test/000002"
RENDERS, POLYGONS, PHOTO_STEP = 67, 60, 3
MIN_VISIBLE = 0.75
"""An object is ignored if the unlabeled clutter leaves less of it visible."""


@dataclass(frozen=True)
class Scan:
    """An object's vertices in millimeters, their normals and RGB colors of 0 to 255, all (V, 3), and faces (F, 3)."""

    class_id: int
    vertices: np.ndarray
    normals: np.ndarray
    colors: np.ndarray
    faces: np.ndarray

    def moved(self, rotation: np.ndarray, shift: Sequence[float]) -> "Scan":
        return replace(self, vertices=self.vertices @ rotation.T + shift, normals=self.normals @ rotation.T)


def desk_real(clone: Path) -> Iterator[LabeledFrame]:
    """Linemod-Occluded (Brachmann et al., 2014), with labels that are rendered from the true poses."""
    scans, camera = _read_scans(clone), read_json(clone / ROOT / "camera.json")
    poses, facts = (read_json(clone / SCENE / name) for name in ("scene_gt.json", "scene_gt_info.json"))
    for file in files_in(clone, f"{SCENE}/rgb/*.png")[::PHOTO_STEP]:
        key = str(int(file.stem))
        posed = [scans[p["obj_id"]].moved(np.reshape(p["cam_R_m2c"], (3, 3)), p["cam_t_m2c"]) for p in poses[key]]
        ids, _ = _visible(posed, camera)
        ids = np.where(ids > 0, ids, cv2.dilate(ids, np.ones((2, 2), np.uint8)))  # partly covered pixels count
        for scan, fact in zip(posed, facts[key], strict=True):
            mask = ids == scan.class_id
            if fact["px_count_visib"] < MIN_VISIBLE * mask.sum():
                ids[mask] = IGNORE
        yield LabeledFrame(key.zfill(4), read_pixels(file), ids)


def desk_sim(clone: Path) -> Iterator[LabeledFrame]:
    """A crude simulator: the objects stand on an invisible plane, before random polygons."""
    scans, camera = _read_scans(clone), read_json(clone / ROOT / "camera.json")
    random = np.random.default_rng(0)
    for k in range(RENDERS):
        posed = _arranged([*scans.values()], random)
        ids, faces = _visible(posed, camera)
        image, light = _backdrop(ids.shape, random), random.normal((0, -0.5, -1), 0.5)
        for scan in posed:
            mask = ids == scan.class_id
            brightness = 0.6 + 0.5 * (scan.normals @ light / np.linalg.norm(light)).clip(0)
            image[mask] = (scan.colors * brightness[:, None])[scan.faces[faces[mask]]].mean(1)
        image = cv2.GaussianBlur(image, (0, 0), 0.7) + random.normal(0, 3, image.shape)
        yield LabeledFrame(f"{k:03d}", image.clip(0, 255).astype(np.uint8), ids)


def _read_scans(clone: Path) -> dict[int, Scan]:
    """Read the PLY files, which are text, by BOP's numbers of the objects."""
    scans = {}
    for class_id, number in enumerate(OBJECTS, 1):
        (file,) = files_in(clone, f"{ROOT}/models/obj_{number:06d}.ply")
        header, body = file.read_text().split("end_header\n")
        count, lines = int(header.split("element vertex")[1].split()[0]), body.splitlines()
        points, faces = np.loadtxt(lines[:count]), np.loadtxt(lines[count:], np.int64)
        scans[number] = Scan(class_id, points[:, :3], points[:, 3:6], points[:, 6:9], faces[:, 1:])
    return scans


def _visible(scans: Sequence[Scan], camera: dict[str, float]) -> tuple[np.ndarray, np.ndarray]:
    """Return each pixel's class id and the face of that object, both (H, W), for scans in the camera's coordinates."""
    height, width = size = int(camera["height"]), int(camera["width"])
    center_x, center_y = camera["cx"] - width / 2, camera["cy"] - height / 2
    intrinsics = np.array([[camera["fx"], 0, center_x], [0, camera["fy"], center_y], [0, 0, 1]])
    ids, faces, depth = np.zeros(height * width, np.uint8), np.zeros(height * width, np.int64), None
    for scan in scans:
        corners, count = (scan.vertices @ intrinsics.T)[scan.faces], len(scan.faces)
        triangles = perspective(corners, np.arange(count), np.zeros(count, bool), 1.0, size)
        seen, depth = rasterize(triangles, size, background=depth)
        mask = seen >= 0
        ids[mask], faces[mask] = scan.class_id, triangles.face[seen[mask]]
    return ids.reshape(size), faces.reshape(size)


def _arranged(scans: Sequence[Scan], random: np.random.Generator) -> list[Scan]:
    """Stand the objects on random cells of a grid of 4×4, and view them from above at a slant."""
    view = Rotation.from_euler("zxz", random.uniform((0, 115, -25), (360, 170, 25)), degrees=True).as_matrix()
    distance, posed = random.uniform(750, 1200), []
    for scan, cell in zip(scans, random.choice(16, len(scans), replace=False), strict=True):
        x, y = 150 * (np.array(divmod(cell, 4)) - 1.5) + random.uniform(-25, 25, 2)
        turn = Rotation.from_euler("z", random.uniform(0, 360), degrees=True).as_matrix()
        posed.append(scan.moved(turn, (x, y, -scan.vertices[:, 2].min())).moved(view, (0, 0, distance)))
    return posed


def _backdrop(shape: Sequence[int], random: np.random.Generator) -> np.ndarray:
    """Draw polygons on blurred colors, as (H, W, 3) floats of 0 to 255."""

    def colors(*size: int) -> np.ndarray:
        tint = random.normal(0, 70, (*size, 3)) * random.random((*size, 1)) ** 2
        return (random.uniform(0, 255, (*size, 1)) + tint).clip(0, 255)

    image = resized((0.6 * colors(6, 8)).astype(np.uint8), shape).astype(float)
    for color in colors(POLYGONS):
        corners = random.normal(random.uniform(0, shape[::-1]), random.uniform(6, 50), (random.integers(3, 7), 2))
        cv2.fillConvexPoly(image, cv2.convexHull(corners.astype(np.int32)), color.tolist())
    return image
