"""The frames that labels may belong to: those of videos, and photos."""

import logging
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.spacing import spread_evenly
from crossfade.media.images import read_image
from crossfade.media.video.reader import FrameSource

Place = tuple[int, int]
"""A frame, as (index of its video or its folder of photos, index of the frame in it)."""

SAMPLED_PHOTOS = 12
"""Number of photos that are read to learn their usual sizes."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Frames:
    """Videos and photos.

    Attributes:
        paths: the videos and the folders of the photos.
        photos: the file of each frame of these folders.
        videos: {index in `paths`: the opened video}.
    """

    paths: Sequence[Path]
    photos: Mapping[Place, Path]
    videos: Mapping[int, FrameSource] = field(default_factory=dict)

    @property
    def count(self) -> int:
        """The number of frames, as far as the videos state it."""
        return len(self.photos) + sum(video.count or 0 for video in self.videos.values())

    def title(self, place: Place) -> str:
        """Name a frame for a message."""
        return self.photos[place].name if place in self.photos else f"frame {place[1]} of {self.paths[place[0]].name}"

    def usual_sizes(self) -> list[tuple[int, int]]:
        """List the (H, W) of the frames, the most frequent first."""
        photos = self.read(spread_evenly([*self.photos], SAMPLED_PHOTOS))
        sizes = [video.size for video in self.videos.values()] + [(len(rgb), rgb.shape[1]) for _, rgb in photos]
        return [size for size, _ in Counter(sizes).most_common()]

    def read(self, places: Collection[Place] | None = None) -> Iterator[tuple[Place, np.ndarray]]:
        """Yield those of `places` that exist, or all frames, as (H, W, 3) uint8 RGB; each video is read once."""
        wanted: dict[int, list[int]] = defaultdict(list)
        for v, k in places or ():
            wanted[v].append(k)
        for v, video in self.videos.items():
            found = enumerate(video) if places is None else ((k, rgb) for k, _, rgb in video.picked(wanted[v]))
            yield from (((v, k), rgb) for k, rgb in found)
        for place in sorted(self.photos if places is None else self.photos.keys() & places):
            try:
                yield place, read_image(self.photos[place].parent, self.photos[place].name)
            except UserError as error:
                _log.warning("a frame is not compared with the pictures of the labels: %s", error)
