"""Write frames in the colors of their classes: as a video, a stream, a folder of pictures, or one picture."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import TextIO, final

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, jpeg_bytes, png_bytes
from crossfade.core.outputs import check_file
from crossfade.data import visualization
from crossfade.inference.inputs import InputFrames
from crossfade.inference.outputs.base import Output, Segmented, Video, Write, put
from crossfade.inference.outputs.legend import Legend
from crossfade.media.video.live import DEFAULT_RECONNECT_SECONDS, LiveVideo
from crossfade.media.video.live_writer import LiveFileWriter, StreamWriter
from crossfade.media.video.own_outputs import OUTPUT_MARK, OVERLAY_COMMENT
from crossfade.media.video.reader import DEFAULT_FRAME_RATE
from crossfade.media.video.sizes import letterboxed, usual_size
from crossfade.media.video.tracks import name_of
from crossfade.media.video.writer import BROWSER_CODEC, FAST_CODEC, LOWEST_RATE, VideoWriter
from crossfade.models.checkpoint_io import Model

FOLDER_RATE = 12.0
"""Frames per second of the overlay video of a folder of images."""
PICTURE_SUFFIXES = (".png", ".jpg", ".jpeg")


def is_folder(out: Path | str | None) -> bool:
    """Tell whether `--out` names a folder of pictures."""
    return isinstance(out, Path) and not out.suffix


@final
class Overlays(Output):
    """A folder with a JPEG for each frame; `as_videos`, with an mp4 for each input that is not photos."""

    def __init__(
        self,
        path: Path,
        models: Sequence[Model],
        settings: Mapping[str, object] | None = None,
        as_videos: bool = False,
        rate: float | None = None,
        browser: bool = False,
    ) -> None:
        super().__init__(path, {**(settings or {}), "option: --out, --overlays or --browser": [as_videos, browser]})
        self._models, self._as_videos, self._rate, self._browser = models, as_videos, rate, browser

    @contextmanager
    def writer(self, folder: Path, lines: TextIO, video: Video) -> Iterator[Write]:
        """See Output."""
        if not self._as_videos or not isinstance(video, InputFrames) or (video.are_photos and video.rate is None):
            yield lambda frame: put(folder / f"{frame.name}.jpg", _picture(frame, self._models))
            return
        origin = video.origin
        file = folder / f"{name_of(origin.path.absolute()).name if origin.name == '.' else origin.name}.mp4"
        with _video_writer(file, [video], self._models, self._rate, self._browser) as write:
            yield write

    def summarize(self, folder: Path, parts: Sequence[Path]) -> list[str]:
        """Mark the folder, so that it is not read as footage."""
        (folder / OUTPUT_MARK).touch()
        return []


def overlay_writer(
    out: Path | str,
    videos: Sequence[Video],
    models: Sequence[Model],
    rate: float | None = None,
    browser: bool = False,
    reconnect: float = DEFAULT_RECONNECT_SECONDS,
) -> AbstractContextManager[Write]:
    """Write all `videos` in the form that the name of `out` says; the other arguments are those of a `Request`."""
    if isinstance(out, Path) and is_folder(out):
        return Overlays(out, models).in_one_go(isinstance(videos[0], LiveVideo))
    if isinstance(out, Path) and out.suffix.lower() in PICTURE_SUFFIXES:
        return _picture_writer(out, models)
    return _video_writer(out, videos, models, rate, browser, reconnect)


def _painted(
    frame: Segmented, models: Sequence[Model], legend: Legend, size: tuple[int, int] | None = None
) -> np.ndarray:
    shown = [
        visualization.overlay(found.frame, found.labels, model.colors, classes=model.classes)
        for found, model in zip(frame.predictions, models, strict=True)
    ]
    image = shown[0] if len(shown) == 1 else visualization.split_diagonally(*shown)
    image = image if size is None else letterboxed(image, size)
    legend.draw(image, [found.labels for found in frame.predictions])
    return image


def _picture(frame: Segmented, models: Sequence[Model], suffix: str = ".jpg") -> bytes:
    image = _painted(frame, models, Legend(models))
    return png_bytes(image) if suffix.lower() == ".png" else jpeg_bytes(image)


@contextmanager
def _picture_writer(out: Path, models: Sequence[Model]) -> Iterator[Write]:
    check_file(out)
    frames: list[Segmented] = []

    def write(frame: Segmented) -> None:
        if frames:
            raise UserError(f"{out} is one picture, and there are several frames: give a folder, or a name in .mp4")
        frames.append(frame)

    yield write
    for frame in frames:
        with atomic_path(out) as temporary:
            temporary.write_bytes(_picture(frame, models, out.suffix))


@contextmanager
def _video_writer(
    out: Path | str,
    videos: Sequence[Video],
    models: Sequence[Model],
    rate: float | None,
    browser: bool,
    reconnect: float = DEFAULT_RECONNECT_SECONDS,
) -> Iterator[Write]:
    """Each video keeps its speed unless a `rate` is given, and all are fitted into their usual size."""
    known = [each for each in videos if isinstance(each, InputFrames | LiveVideo)]
    video, size = videos[0], usual_size(each.size for each in known) if known else None
    is_live, keeps_times = isinstance(video, LiveVideo), rate is None
    if rate is None:
        usual = DEFAULT_FRAME_RATE if is_live else FOLDER_RATE
        rate = max((each.rate or usual for each in known), default=usual)
        if rate < LOWEST_RATE:
            raise UserError(
                f"the video shows a frame every {1 / rate:.0f} s, too low a frame rate for an mp4: add --rate 10"
            )
    writer: StreamWriter | LiveFileWriter | VideoWriter
    if isinstance(out, str):
        writer = StreamWriter(out, rate, reconnect, paced=not (isinstance(video, LiveVideo) and video.drops))
    else:
        codec = BROWSER_CODEC if browser else FAST_CODEC
        writer = LiveFileWriter(out, rate, codec) if is_live else VideoWriter(out, rate, codec, OVERLAY_COMMENT)
    legend, due = Legend(models), 0.0

    def write(frame: Segmented) -> None:
        nonlocal size, due
        size = size or (frame.labels.shape[0], frame.labels.shape[1])
        image, position = _painted(frame, models, legend, size), frame.predictions[0].position
        if position is not None and not isinstance(writer, VideoWriter):
            writer.add(image, position.seconds if keeps_times else position.index / rate)
            return
        first = round(due)
        due += rate / (frame.rate or FOLDER_RATE) if keeps_times else 1  # a slower video's frames are repeated
        for number in range(first, round(due)):
            writer.add(image) if isinstance(writer, VideoWriter) else writer.add(image, number / rate)

    with writer:
        yield write
