"""The guard between scored frames and those that are trained on, which compares them by content and by time.

A frame leaks if it is a copy of a scored one, whatever its name, size and compression, or if its recording shows it
less than `NEAR_SECONDS` from that one or from such a copy.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import NamedTuple, final

import cv2
import numpy as np

from crossfade.data.checks import read_frames
from crossfade.data.manifest import Manifest, Video
from crossfade.media.pictures.likeness import Likeness, details_of

LEAKS, LEAKS_APART = "leaks", "leaks_apart"
"""The keys in the index of a domain with the frames that are left out of it, and out of its labels apart."""
NEAR_SECONDS = 0.5
"""Frames that are less than this apart show nearly the same picture."""
_REACH = NEAR_SECONDS - 1e-4  # times are rounded
FINE_SIDE = 128
"""A copy is confirmed on thumbnails of this side, which show that a small thing has moved before a fixed camera."""
BETWEEN = 3
"""A picture lies between two frames of a clip if one of them is so many times closer to it than to its neighbors."""
CANDIDATES = 3
"""A frame is compared closely with so many scored ones."""


def is_near(seconds: float, scored: Iterable[float]) -> bool:
    """Return whether training on the frame at a time would flatter the score of frames of its video at other times."""
    return any(abs(seconds - each) < _REACH for each in scored)


class Spot(NamedTuple):
    """A frame of a data set."""

    manifest: Manifest
    video: Video
    k: int

    @property
    def title(self) -> str:
        """Name it by the user's file."""
        origin, frame = self.video.origin, self.video.frames[self.k]
        if origin is None or not origin.title:
            return str(self.manifest.root / frame.image)
        return f"{origin.title} at {origin.start + frame.time:.2f} s" if origin.recording else origin.title


@final
class Guard:
    """Knows the labeled frames of some splits, given as (data set, split), which are scored."""

    def __init__(self, scored: Iterable[tuple[Manifest, str]]) -> None:
        clips = [(manifest, video) for manifest, split in scored for video in manifest.split(split)]
        self.spots = [Spot(m, video, k) for m, video in clips for k, frame in enumerate(video.frames) if frame.label]
        self._details = np.array([_details(_image(spot)) for spot in self.spots])
        self._squares = np.square(self._details).sum(-1)
        self._scored_image = lru_cache(CANDIDATES * 8)(lambda number: _image(self.spots[number]))

    def leaks(self, manifest: Manifest, videos: Sequence[Video]) -> dict[tuple[Video, int], set[int]]:
        """Read some videos, and return their frames that leak, each with the positions in `spots` that it shows.

        Raises:
            UserError: as `read_frames`.
        """
        found: dict[tuple[Video, int], set[int]] = defaultdict(set)
        # Before a fixed camera, many frames resemble a scored one, so only the closest of a recording tells its time.
        closest: dict[str, dict[int, tuple[float, float]]] = defaultdict(dict)
        for number, spot in enumerate(self.spots):
            if moment := spot.video.moment(spot.k):
                closest[moment[0]][number] = 0.0, moment[1]
        seen = read_frames(manifest, videos, _details if self.spots else np.ndim)
        for video in videos:
            details = np.array([*islice(seen, len(video.frames))])
            for k, number, likeness, motion in self._alike(details) if self.spots else ():
                if is_copy := likeness.is_copy and self._is_copy(Spot(manifest, video, k), number):
                    found[video, k].add(number)
                if (moment := video.moment(k)) and (is_copy or BETWEEN * likeness.mean < motion):
                    own, here = closest[moment[0]], (likeness.mean, moment[1])
                    own[number] = min(here, own.get(number, here))
        for video in (each for each in videos if each.origin and closest.get(each.origin.recording)):
            assert video.origin is not None
            own = closest[video.origin.recording]
            numbers, times = np.array([*own]), np.array([time for _, time in own.values()]) - video.origin.start
            for k, frame in enumerate(video.frames):
                if near := numbers[np.abs(times - frame.time) < _REACH].tolist():
                    found[video, k].update(near)
        return dict(found)

    def _alike(self, details: np.ndarray) -> Iterator[tuple[int, int, Likeness, float]]:
        """Yield a clip's frames that resemble scored ones: both positions, their likeness, and the clip's motion."""
        distances = self._squares - 2 * details @ self._details.T
        steps = np.square(np.diff(details, axis=0)).mean(1)
        for k, row in enumerate(distances):
            for number in np.argsort(row, kind="stable")[:CANDIDATES].tolist():
                if (likeness := Likeness.of(details[k], self._details[number])).is_related:
                    yield k, number, likeness, min(steps[max(0, k - 1) : k + 1], default=0.0)

    def _is_copy(self, spot: Spot, number: int) -> bool:
        both = _image(spot), self._scored_image(number)
        side = max(1, min(FINE_SIDE, *(min(image.shape[:2]) // 2 for image in both)))
        return Likeness.of(*(_details(image, side) for image in both)).is_copy


def by_clip(frames: Iterable[tuple[Video, int]]) -> Mapping[str, list[int]]:
    """Write frames as `Manifest.without` takes them."""
    found = defaultdict(list)
    for video, k in frames:
        found[f"{video.split}/{video.name}"].append(k)
    return {name: sorted(positions) for name, positions in sorted(found.items())}


def _image(spot: Spot) -> np.ndarray:
    return spot.manifest.image(spot.video.frames[spot.k].image)


def _details(image: np.ndarray, *side: int) -> np.ndarray:
    return details_of(cv2.cvtColor(image, cv2.COLOR_RGB2GRAY), *side)
