"""Compares the pictures that labels were drawn on with frames: with those that their names suggest, or with all."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import islice
from typing import NamedTuple

import cv2
import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.progress import ProgressBar
from crossfade.labels.assignment.frames import Frames, Place
from crossfade.labels.exports.tree import PictureFile
from crossfade.media.images import image_orientation
from crossfade.media.orientation import UPRIGHT, upright
from crossfade.media.pictures.likeness import Likeness, Resizing, Size, Thumbnails, compare, have_same_proportions

MAX_SIZES = 3
"""The number of sizes of frames, and of pictures, for which a search also finds padded and cropped copies."""
MIN_PROGRESS_FRAMES = 1000
"""A search through at least this many frames shows a progress bar."""
BATCH_FRAMES = 64
"""Number of frames that one matrix product compares with all pictures."""
ROUNDING = 1e-5
"""The error of a `Likeness.mean` that is computed from dot products."""


class Copy(NamedTuple):
    """The (H, W) of the picture that a label was drawn on, and how it was made from the frame."""

    size: Size
    resizing: Resizing


class Sighting(NamedTuple):
    """A frame that a picture was compared with, and the result."""

    likeness: Likeness
    place: Place
    copy: Copy


def compare_suggested(
    pictures: Mapping[str, PictureFile], suggested: Mapping[str, Sequence[Place]], frames: Frames
) -> tuple[dict[str, Sighting], set[str]]:
    """Compare each picture with the frames that are `suggested` for it, and with their neighbors.

    Returns:
        The closest of the suggested frames that exist, and the pictures that a neighbor is closer to.
    """
    waiting: dict[Place, list[str]] = defaultdict(list)
    for name, places in suggested.items():
        for place in {(v, k + step) for v, k in places for step in (-1, 0, 1)}:
            waiting[place].append(name)
    decoded = lru_cache(maxsize=4)(lambda name: _decode(pictures[name]))
    own: dict[str, Sighting] = {}
    neighbors: dict[str, Sighting] = {}
    for place, rgb in frames.read(waiting):
        frame = Thumbnails(rgb)
        orientation = image_orientation(frames.photos[place]) if place in frames.photos else UPRIGHT
        for name in waiting[place]:
            found, views = own if place in suggested[name] else neighbors, [decoded(name)]
            if orientation != UPRIGHT:  # a tool may have dropped the photo's EXIF orientation
                views.append(Thumbnails(upright(views[0].gray, orientation)))
            for view in views:
                likeness, resizing = compare(view, frame)
                sighting = Sighting(likeness, place, Copy(view.size, resizing))
                found[name] = min(sighting, found.get(name, sighting))
    return own, {name for name in own.keys() & neighbors.keys() if neighbors[name].likeness.beats(own[name].likeness)}


def search(pictures: Mapping[str, PictureFile], frames: Frames) -> dict[str, Sighting]:
    """Find the closest frame to each picture, in one pass. Only the thumbnails of the pictures are kept in memory."""
    names = [*pictures]
    sizes, groups = _prepare([*pictures.values()], frames.usual_sizes()[:MAX_SIZES])
    least, found = np.full(len(names), np.inf), {}
    title, is_long = "looking for the labeled frames", frames.count >= MIN_PROGRESS_FRAMES
    with ProgressBar(title, frames.count, "percent", shown=is_long) as bar:
        reduced = ((place, Thumbnails(rgb)) for place, rgb in frames.read())
        views = ((place, [frame.of(group.crop) for group in groups]) for place, frame in reduced)
        while batch := [*islice(views, BATCH_FRAMES)]:
            for g, group in enumerate(groups):
                for k, best, likeness in group.closer_than(least, np.stack([own[g] for _, own in batch])):
                    least[k] = likeness.mean
                    found[names[k]] = Sighting(likeness, batch[best][0], Copy(sizes[k], group.resizing))
            bar.advance(len(batch))
    return found


@dataclass(frozen=True)
class _Group:
    """The thumbnails of pictures, one in each row, as they would be after one kind of resizing.

    Attributes:
        owners: the index of each row's picture.
        crop: the size of the pictures, if frames are cropped to their proportions.
    """

    resizing: Resizing
    owners: np.ndarray
    rows: np.ndarray
    crop: Size | None = None

    def closer_than(self, least: np.ndarray, frames: np.ndarray) -> Iterator[tuple[int, int, Likeness]]:
        """Yield (picture, closest row of `frames`, their likeness) where its mean is below the picture's `least`."""
        own, theirs = (np.einsum("ij,ij->i", rows, rows) for rows in (self.rows, frames))
        means = (own[:, None] + theirs - 2 * (self.rows @ frames.T)) / frames.shape[1]
        for row in np.flatnonzero(means.min(1) < least[self.owners] - ROUNDING):
            best = int(means[row].argmin())
            yield int(self.owners[row]), best, Likeness.of(self.rows[row], frames[best])


def _prepare(pictures: Sequence[PictureFile], frame_sizes: Sequence[Size]) -> tuple[list[Size], list[_Group]]:
    """Decode pictures, and return their sizes and their thumbnails for each possible resizing."""
    sizes: list[Size] = []
    rows: dict[Size | None, dict[int, np.ndarray]] = defaultdict(dict)
    for k, picture in enumerate(map(_decode, pictures)):
        sizes.append(picture.size)
        for like in (None, *(size for size in frame_sizes if not have_same_proportions(size, picture.size))):
            rows[like][k] = picture.of(like)
    groups = [
        _Group("padded" if like else "stretched", np.array([*own]), np.stack([*own.values()]))
        for like, own in rows.items()
    ]
    for crop, _ in Counter(sizes).most_common(MAX_SIZES):
        if not all(have_same_proportions(size, crop) for size in frame_sizes):
            owners = np.flatnonzero([size == crop for size in sizes])
            groups.append(_Group("cropped", owners, groups[0].rows[owners], crop))
    return sizes, groups


def _decode(picture: PictureFile) -> Thumbnails:
    pixels = cv2.imdecode(np.frombuffer(picture.read(), np.uint8), cv2.IMREAD_COLOR | cv2.IMREAD_ANYDEPTH)
    if pixels is None:
        raise UserError(f"{picture.where} is not an image that can be decoded: replace it, or remove it")
    if pixels.dtype != np.uint8:
        pixels = (255.0 * (pixels - pixels.min()) / (np.ptp(pixels) or 1)).astype(np.float32)
    return Thumbnails(cv2.cvtColor(pixels, cv2.COLOR_BGR2GRAY))
