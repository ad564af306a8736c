"""Several videos, folders and photos, read one after another."""

import logging
import os
from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import final

import numpy as np

from crossfade.data.video.reader import FolderFrames
from crossfade.data.video.sizes import usual_size
from crossfade.data.video.source import FrameSource
from crossfade.data.video.tracks import name_of

_log = logging.getLogger(__name__)


@final
class JoinedFrames(FrameSource):
    """The frames of all sources, named by their paths below the folder that holds them all, as "day/drive/000012"."""

    def __init__(self, sources: Mapping[Path, FrameSource]) -> None:
        super().__init__()
        self._sources = [*sources.values()]
        self._starts = [0]  # known once a source is reached, since a file may state a wrong length
        self.size = usual_size(each.size for each in self._sources)
        self.rate = next((each.rate for each in self._sources if each.rate), None)
        self.count = sum(each.count or 0 for each in self._sources) or None
        self.are_photos = all(each.are_photos for each in self._sources)

        paths = [Path(os.path.abspath(path)) for path in sources]  # noqa: PTH100 (a link keeps its name)
        root = os.path.commonpath([path if path.is_dir() else path.parent for path in paths])
        stems = Counter(map(name_of, paths))
        self._names = [(name_of(path) if stems[name_of(path)] == 1 else path).relative_to(root) for path in paths]
        self._are_files = [isinstance(each, FolderFrames) and path.is_file() for path, each in sources.items()]

    def __iter__(self) -> Iterator[np.ndarray]:
        index = 0
        for number, source in enumerate(self._sources):
            self._starts[number : number + 1] = [index]
            for frame in source:
                index += 1
                yield frame
            for note in source.unsaid_notes():
                _log.warning("%s", note)

    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """See `FrameSource.sampled`. The frames are taken to be 1 / `rate` apart."""
        return ((k, k / rate, frame) for k, frame in enumerate(self))

    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """See `FrameSource.picked`."""
        frames = enumerate(islice(self, max(wanted, default=-1) + 1))
        return ((k, self.seconds(k), frame) for k, frame in frames if k in wanted)

    def name(self, index: int) -> str:
        """Return the name of a frame that has been read."""
        number = bisect_right(self._starts, index) - 1
        own = "" if self._are_files[number] else self._sources[number].name(index - self._starts[number])
        return (self._names[number] / own).as_posix()

    def seconds(self, index: int) -> float | None:
        """Return the time of a frame within its own video."""
        number = bisect_right(self._starts, index) - 1
        return self._sources[number].seconds(index - self._starts[number])
