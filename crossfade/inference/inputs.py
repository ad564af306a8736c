"""The inputs of a prediction: each video, folder of pictures or single photo, and the names of what is made from it."""

import hashlib
import logging
import os
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.media.folders import files_with_suffix, real_path
from crossfade.media.images import IMAGE_SUFFIXES, is_photo
from crossfade.media.video.identity import content_id
from crossfade.media.video.reader import FolderFrames, open_frames
from crossfade.media.video.selection import ALL_FRAMES, Selection
from crossfade.media.video.source import KEPT_TIMES, FrameSource
from crossfade.media.video.tracks import name_of

_log = logging.getLogger(__name__)


class DamagedInputError(UserError):
    """An input could not be read to its end, which need not keep the others from being segmented."""


@dataclass(frozen=True)
class Input:
    """One input.

    Attributes:
        path: the file or folder.
        file: its path below the folder that the user has named, or that holds all that was named.
        name: what its results are named after, as "day/drive"; "." if it is the only one.
        is_strict: whether damage is an error, as in a video that the user has named; others are read as far as they go.
    """

    path: Path
    file: str
    name: str = "."
    is_strict: bool = True

    @cached_property
    def content(self) -> str:
        """What changes if the input does, wherever it lies."""
        pictures = files_with_suffix(self.path, IMAGE_SUFFIXES) if self.path.is_dir() else []
        names = hashlib.sha256(b"/".join(os.fsencode(each.name) for each in pictures)).hexdigest()[:16]
        return f"{content_id(self.path)} {names}"

    def open(self, selection: Selection = ALL_FRAMES, rate: float | None = None) -> "InputFrames":
        """Open it, with all frames at their own sizes; `rate` is that of a folder. Errors as in `open_frames`."""
        return InputFrames(self, open_frames(self.path, not self.is_strict, own_sizes=True), selection, rate)


def find_inputs(patterns: Sequence[str], outputs: Sequence[Path] = ()) -> list[Input]:
    """List what some paths or patterns match, without what lies in earlier `outputs`, and log what is left out.

    Raises:
        UserError: a pattern matches nothing.
    """
    from crossfade.datasets.footage.files import find_noted, is_recording  # which imports every kind of data set

    found, notes = find_noted(patterns)
    for note in notes:
        _log.warning("%s", note)
    written = [*map(real_path, outputs)]
    found = {
        path: is_named for path, is_named in found.items() if not any(map(real_path(path).is_relative_to, written))
    }
    if not found:
        raise UserError(f"{patterns[0]} holds only what this command writes: give videos or photos")
    paths = [Path(os.path.abspath(path)) for path in found]  # noqa: PTH100 (a link keeps its name)
    folders = [*map(_named_folder, patterns), *(path if path.is_dir() else path.parent for path in paths)]
    inside = [each for each in dict.fromkeys(folders) if not any(map(real_path(each).is_relative_to, written))]
    root, stems = Path(os.path.commonpath(inside)), Counter(map(name_of, paths))
    names = [(name_of(path) if stems[name_of(path)] == 1 else path).relative_to(root).as_posix() for path in paths]
    are_pictures = paths[0].parent == root if is_photo(paths[0]) else paths[0] == root
    if len(paths) == 1 and (are_pictures or any(map(is_recording, patterns))):
        names = ["."]
    return [
        Input(given, path.relative_to(root).as_posix(), name, is_named and not path.is_dir())
        for (given, is_named), path, name in zip(found.items(), paths, names, strict=True)
    ]


def _named_folder(pattern: str) -> Path:
    """Return the folder that a pattern names, or else the last one before its file or its wildcards."""
    path = Path(os.path.abspath(expanded(pattern)))  # noqa: PTH100 (a link keeps its name)
    return next(filter(Path.is_dir, (path, *path.parents)))


def open_inputs(
    inputs: Sequence[Input], selection: Selection = ALL_FRAMES, rate: float | None = None, may_be_none: bool = False
) -> list["InputFrames"]:
    """Open inputs, and log their notes. One that cannot be read is left out, unless it is strict or the last hope."""
    opened, errors = [], []
    for each in inputs:
        try:
            opened.append(each.open(selection, rate))
        except UserError as error:
            if each.is_strict:
                raise
            errors.append((each, error))
    if errors and not opened and not may_be_none:
        raise errors[0][1]
    for each, cause in errors:
        _log.warning("left out a %s: %s", "photo" if is_photo(each.path) else "video", cause)
    for frames in opened:
        frames.log_notes()
    return opened


@final
class InputFrames(FrameSource):
    """The chosen frames of an input. They keep their own numbers and times; `rate` and `count` are of the chosen."""

    def __init__(self, origin: Input, source: FrameSource, selection: Selection, rate: float | None) -> None:
        """`rate` gives a folder of frames its times."""
        super().__init__()
        self.origin, self.source, self._selection = origin, source, selection
        self.are_photos, self.size, self.pixel_width = source.are_photos, source.size, source.pixel_width
        self.is_single_photo = isinstance(source, FolderFrames) and origin.path.is_file()
        self._given_rate = None if source.rate or self.is_single_photo else rate
        rate = source.rate or self._given_rate
        self.rate = rate and selection.rate_of(rate)
        self.count = source.count and selection.count_of(source.count, rate)
        self._latest: dict[int, tuple[int, float | None]] = {}

    @property
    def is_video(self) -> bool:
        """See `FrameSource.is_video`; the user says so by a rate."""
        return not self.are_photos and (self._given_rate is not None or self.source.is_video)

    def __iter__(self) -> Iterator[np.ndarray]:
        frames, rate = self.source.unread(), self._given_rate
        timed = frames if rate is None else ((k / rate, read) for k, (_, read) in enumerate(frames))
        try:
            for k, (index, seconds, read) in enumerate(self._selection.among(timed, self.source.rounding)):
                self._latest[k % KEPT_TIMES], self.drift = (index, seconds), self.source.drift
                yield read()
        except UserError as error:
            raise DamagedInputError(str(error)) from error
        self.log_notes()

    def log_notes(self) -> None:
        """Log what is new about frames that are missing, left out or converted."""
        for note in self.source.unsaid_notes():
            _log.warning("%s", note)

    def name(self, index: int) -> str:
        """Return the name of one of the latest frames that were read, as "day/drive/000012"."""
        if self.is_single_photo and self.origin.name != ".":
            return self.origin.name
        return str(PurePosixPath(self.origin.name, self.source.name(self._latest[index % KEPT_TIMES][0])))

    def seconds(self, index: int) -> float | None:
        """See `FrameSource.seconds`."""
        return self._latest[index % KEPT_TIMES][1]

    def file(self, index: int) -> str:
        """Return the file that one of the latest frames is from, below the folder that holds all inputs."""
        if self.is_single_photo or not isinstance(self.source, FolderFrames):
            return self.origin.file
        picture = self.source.files[self._latest[index % KEPT_TIMES][0]]
        return str(PurePosixPath(self.origin.file, picture.relative_to(self.origin.path).as_posix()))
