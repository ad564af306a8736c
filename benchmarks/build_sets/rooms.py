"""The source of the pair rooms: a walk through an apartment of Replica (Straub et al., 2019), rendered by Habitat.

Its published masks have no classes, and only 40 colors, each of which several objects share. So a pixel gets the class
of the nearest point of its color in room_points.csv. A program has derived those classes, and small things are often
wrong: the set is not fit for scoring.
"""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
from scipy.spatial.distance import cdist
from scipy.spatial.transform import Rotation

from benchmarks.build_sets.clones import files_in
from benchmarks.build_sets.frames import LabeledFrame, read_pixels
from crossfade.data.label_space import IGNORE

FRAMES = 160
METERS_PER_GRAY = 10 / 255
POINTS = Path(__file__).with_name("room_points.csv")


def indoor_sim(clone: Path) -> Iterator[LabeledFrame]:
    """Yield the frames of the first floor."""
    root = clone / "data_collection/first_floor"
    table = np.loadtxt(POINTS, delimiter=",", skiprows=1, converters={0: lambda color: int(color, 16)})
    for k, pose in enumerate(np.load(files_in(root, "GT_pose.npy")[0])[:FRAMES], 1):
        places = unprojected(read_pixels(root / f"depth/{k}.png", "L") * METERS_PER_GRAY, pose)
        colors = read_pixels(root / f"semantic/{k}.png") @ np.array([1 << 16, 1 << 8, 1])
        ids = np.full(colors.shape, IGNORE, np.uint8)
        for color in np.intersect1d(colors, table[:, 0]):
            points, mask = table[table[:, 0] == color], colors == color
            ids[mask] = points[cdist(places[mask], points[:, 2:]).argmin(1), 1]
        yield LabeledFrame(f"apartment/{k:03d}", read_pixels(root / f"rgb/{k}.png"), ids)


def unprojected(depth: np.ndarray, pose: np.ndarray) -> np.ndarray:
    """Return the world coordinates (S, S, 3) of a square depth map that spans 90°, both in meters.

    `pose` is the camera's position and its quaternion (w, x, y, z). The camera looks along −z, and y points up.
    """
    right, down = np.meshgrid(*[(2 * np.arange(len(depth)) + 1) / len(depth) - 1] * 2)
    rotation = Rotation.from_quat(np.roll(pose[3:], -1)).as_matrix()
    return np.asarray(np.dstack([right * depth, -down * depth, -depth]) @ rotation.T + pose[:3])
