"""What all outputs take, and what they have in common."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import ClassVar, NamedTuple, TextIO

import numpy as np

from crossfade.core.files import part_of, writing
from crossfade.core.outputs import check_folder, new_folder
from crossfade.inference.inputs import InputFrames
from crossfade.inference.stream import Prediction
from crossfade.media.video.live import LiveVideo

Video = InputFrames | LiveVideo | Iterable[np.ndarray]


class Segmented(NamedTuple):
    """A frame with the predictions of one or two models.

    Attributes:
        name: what its files are named after.
        seconds: its time in its video; None for a photo.
        file: the input file that it is from, if any.
        rate: the frames per second of that input, if it has any.
    """

    predictions: Sequence[Prediction]
    name: str
    seconds: float | None
    file: str = ""
    rate: float | None = None

    @classmethod
    def of(cls, predictions: Sequence[Prediction], video: Video, number: int) -> "Segmented":
        """Describe the latest frame of a video that was segmented; `number` counts these from 0."""
        if isinstance(video, InputFrames):
            return cls(predictions, video.name(number), video.seconds(number), video.file(number), video.rate)
        if isinstance(video, LiveVideo) and (position := predictions[0].position):
            return cls(predictions, video.name(position.index), position.seconds)
        return cls(predictions, f"{number:06d}", None)

    @property
    def labels(self) -> np.ndarray:
        """The class ids (H, W) of the first model."""
        return self.predictions[0].labels


Write = Callable[[Segmented], None]


class Output(ABC):
    """A result to which each input adds files of its own, and lines for the files that are about all inputs.

    Attributes:
        path: where it is.
        settings: what its content depends on, besides the predictions.
    """

    is_folder: ClassVar[bool] = True
    """Otherwise it is one file, which `summarize` writes."""

    def __init__(self, path: Path, settings: Mapping[str, object] | None = None) -> None:
        self.path, self.settings = path, settings or {}

    @abstractmethod
    def writer(self, folder: Path, lines: TextIO, video: Video) -> AbstractContextManager[Write]:
        """Write the frames of one video: their files below `folder`, and their `lines`."""

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """Write the files about all inputs into `folder`, given the files with their lines; returns any notes."""
        return []

    @contextmanager
    def in_one_go(self, is_live: bool, video: Video = ()) -> Iterator[Write]:
        """Write it into a new folder, which cannot be continued.

        Files of live video can be used at once, and are kept after an error. Others appear at the end, or not at all.
        """
        with ExitStack() as stack:
            if is_live:
                check_folder(self.path)
                stack.enter_context(writing(self.path))
                self.path.mkdir(exist_ok=True)
            folder = self.path if is_live else stack.enter_context(new_folder(self.path))
            part = Path(stack.enter_context(TemporaryDirectory()), "lines")
            self.summarize(folder, [])
            stack.callback(self.summarize, folder, [part])
            yield stack.enter_context(self.writer(folder, stack.enter_context(open_lines(part, "w")), video))


def open_lines(file: Path, mode: str = "r") -> TextIO:
    """Open the lines of an input. Names that are not valid UTF-8 get question marks."""
    if mode == "w":
        return file.open("w", buffering=1, encoding="utf-8", errors="replace", newline="")
    return file.open(encoding="utf-8", newline="")


def put(file: Path, content: bytes) -> None:
    """Write a frame's file so that no reader sees a part of it; waiting for the disk at each frame would be slow."""
    temporary = part_of(file)
    try:
        temporary.write_bytes(content)
        temporary.replace(file)
    finally:
        temporary.unlink(missing_ok=True)
