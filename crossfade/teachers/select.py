"""Choose the frames that a teacher reads: as different from each other as the footage allows.

Evenly spaced frames spend the teacher's time in proportion to how long the camera saw each scene, so mostly on waiting
and on uniform roads. Frames are therefore clustered by their look, and each cluster gives its most typical frame.
"""

import cv2
import numpy as np
from numpy.typing import NDArray

from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.core.versions import TEACHING
from crossfade.data.dataset import Domain, Place
from crossfade.data.scans import scan

CANDIDATES_PER_FRAME = 12
"""At most so many frames are looked at for each one that is chosen, which bounds time and memory."""
THUMBNAIL, GRID = (128, 96), (16, 12)
"""Width and height at which edges are found, and of the grid over which colors and edges are averaged."""


def varied_frames(domain: Domain, count: int, labeled: bool = False) -> list[Place]:
    """Choose at most `count` varied frames of each batch of a domain, in order; with `labeled`, only labeled ones.

    A new batch of footage thus leaves the frames of the earlier ones as they are.
    """
    return [place for places in _batches(domain, labeled) for place in _typical(domain, places, count, labeled)]


def labeled_frames(domain: Domain) -> list[Place]:
    """List all labeled frames in the order of `varied_frames`, without reading any."""
    return [place for places in _batches(domain, labeled=True) for place in places]


def _batches(domain: Domain, labeled: bool) -> list[list[Place]]:
    batches: dict[int, list[Place]] = {}
    for video in domain.videos:
        own = [(video, k) for k, frame in enumerate(video.frames) if frame.label or not labeled]
        batches.setdefault(video.batch, []).extend(own)
    return [*batches.values()]


def _typical(domain: Domain, places: list[Place], count: int, labeled: bool) -> list[Place]:
    if len(places) <= count:
        return places
    places = (spread_irregularly if labeled else spread_evenly)(places, CANDIDATES_PER_FRAME * count)
    refs = [video.frames[k].image for video, k in places]
    chosen = domain.stored(refs, ("varied frames", count, TEACHING), lambda: _centers(domain, places, count))
    return [places[k] for k in chosen]


def _centers(domain: Domain, places: list[Place], count: int) -> np.ndarray:
    """Cluster frames, and return the sorted positions of those that are nearest to the centers."""
    from sklearn.cluster import KMeans  # imported here because it takes a while to load
    from threadpoolctl import threadpool_limits

    looks, first = np.unique([*scan(lambda place: _look(domain.image(*place)), places)], axis=0, return_index=True)
    with threadpool_limits(1):  # sums of several threads differ in their last digit, and with them the choice
        clusters = KMeans(min(count, len(looks)), n_init=1, random_state=0).fit(looks)
        distances = clusters.transform(looks)
    own = clusters.labels_[:, None] == np.arange(clusters.n_clusters)
    typical = np.where(own, distances, np.inf).argmin(0)
    return np.unique(first[typical])


def _look(image: NDArray[np.uint8]) -> NDArray[np.float32]:
    """Describe a frame by its colors and the strength of its vertical and horizontal edges, on a coarse grid."""
    lab = cv2.cvtColor(cv2.resize(image, THUMBNAIL, interpolation=cv2.INTER_AREA), cv2.COLOR_RGB2LAB).astype(np.float32)
    edges = [np.abs(cv2.Sobel(lab[..., 0], cv2.CV_32F, *direction)) / 2 for direction in ((1, 0), (0, 1))]
    return np.asarray(cv2.resize(np.dstack([lab, *edges]), GRID, interpolation=cv2.INTER_AREA).ravel(), np.float32)
