"""Several photos, read one after another."""

from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import final

import numpy as np

from crossfade.media.video.reader import open_frames
from crossfade.media.video.sizes import usual_size
from crossfade.media.video.source import FrameSource


@final
class JoinedPhotos(FrameSource):
    """Photos that may lie in different folders, each at its own size."""

    are_photos = True

    def __init__(self, photos: Sequence[Path]) -> None:
        super().__init__()
        self._sources = [*map(open_frames, dict.fromkeys(photos))]
        self.size, self.rate, self.count = usual_size(each.size for each in self._sources), None, len(self._sources)

    def __iter__(self) -> Iterator[np.ndarray]:
        return chain.from_iterable(self._sources)

    def name(self, index: int) -> str:
        """Return the photo's number."""
        return f"{index:06d}"
