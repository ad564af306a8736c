"""What all outputs take, and where they are written."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.data.video.live import LiveVideo
from crossfade.data.video.reader import FrameSource
from crossfade.inference.stream import Prediction
from crossfade.io.files import writing
from crossfade.io.outputs import check_folder, new_folder

Video = FrameSource | LiveVideo | Iterable[np.ndarray]


class Segmented(NamedTuple):
    """A frame with the predictions of one or two models; `name` is for its files, and photos have no `seconds`."""

    predictions: Sequence[Prediction]
    name: str
    seconds: float | None

    @classmethod
    def of(cls, predictions: Sequence[Prediction], video: Video, number: int) -> "Segmented":
        """Describe the latest frame that was segmented; `number` counts these from 0."""
        if isinstance(video, FrameSource):
            return cls(predictions, video.name(number), video.seconds(number))
        if isinstance(video, LiveVideo) and (position := predictions[0].position):
            return cls(predictions, video.name(position.index), position.seconds)
        return cls(predictions, f"{number:06d}", None)

    @property
    def labels(self) -> np.ndarray:
        """The class ids (H, W) of the first model."""
        return self.predictions[0].labels


Write = Callable[[Segmented], None]


@contextmanager
def output_folder(path: Path, video: Video) -> Iterator[Path]:
    """Yield the folder to write in.

    For live video it is `path` itself, so that files can be used at once. Otherwise it is a temporary folder that
    becomes `path` at the end.
    """
    if isinstance(video, LiveVideo):
        check_folder(path)
        with writing(path):
            path.mkdir(exist_ok=True)
            yield path
    else:
        with new_folder(path) as folder:
            yield folder
