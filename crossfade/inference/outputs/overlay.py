"""Write frames in the colors of their classes: as a video, a stream, a folder of pictures, or one picture."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import count
from pathlib import Path

import numpy as np

from crossfade import visualization
from crossfade.data.video.live import DEFAULT_RECONNECT_SECONDS, LiveVideo
from crossfade.data.video.live_writer import LiveFileWriter, StreamWriter
from crossfade.data.video.own_outputs import OUTPUT_MARK, OVERLAY_COMMENT
from crossfade.data.video.reader import DEFAULT_FRAME_RATE, FrameSource
from crossfade.data.video.sizes import letterboxed
from crossfade.data.video.writer import BROWSER_CODEC, FAST_CODEC, LOWEST_RATE, VideoWriter
from crossfade.errors import UserError
from crossfade.inference.outputs.base import Segmented, Video, Write, output_folder
from crossfade.inference.outputs.legend import Legend
from crossfade.io.files import atomic_path, jpeg_bytes, png_bytes
from crossfade.io.outputs import check_file
from crossfade.models.checkpoint_io import Model

FOLDER_RATE = 12.0
"""Frames per second of the overlay video of a folder of images."""
PICTURE_SUFFIXES = (".png", ".jpg", ".jpeg")


def overlay_writer(
    out: Path | str,
    video: Video,
    models: Sequence[Model],
    rate: float | None = None,
    browser: bool = False,
    reconnect: float = DEFAULT_RECONNECT_SECONDS,
) -> AbstractContextManager[Write]:
    """Choose the form by the name of `out`; the arguments are those of `crossfade.inference.predict.Request`."""
    if isinstance(out, Path) and not out.suffix:
        return _folder_writer(out, video, models)
    if isinstance(out, Path) and out.suffix.lower() in PICTURE_SUFFIXES:
        return _picture_writer(out, models)
    return _video_writer(out, video, models, rate, browser, reconnect)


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


def _write_picture(file: Path, frame: Segmented, models: Sequence[Model]) -> None:
    image = _painted(frame, models, Legend(models))
    with atomic_path(file) as temporary:
        temporary.write_bytes(png_bytes(image) if file.suffix.lower() == ".png" else jpeg_bytes(image))


@contextmanager
def _folder_writer(out: Path, video: Video, models: Sequence[Model]) -> Iterator[Write]:
    with output_folder(out, video) as folder:
        (folder / OUTPUT_MARK).touch()
        yield lambda frame: _write_picture(folder / f"{frame.name}.jpg", frame, models)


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
        _write_picture(out, frame, models)


@contextmanager
def _video_writer(
    out: Path | str, video: Video, models: Sequence[Model], rate: float | None, browser: bool, reconnect: float
) -> Iterator[Write]:
    """Frames of live video keep their times unless a `rate` is given. All are fitted into the size of the video."""
    is_live, keeps_times = isinstance(video, LiveVideo), rate is None
    if rate is None:
        stated = video.rate if isinstance(video, FrameSource | LiveVideo) else None
        rate = stated or (DEFAULT_FRAME_RATE if is_live else FOLDER_RATE)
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
    numbers, size = count(), video.size if isinstance(video, FrameSource | LiveVideo) else None
    legend = Legend(models)

    def write(frame: Segmented) -> None:
        nonlocal size
        size = size or (frame.labels.shape[0], frame.labels.shape[1])
        image, position = _painted(frame, models, legend, size), frame.predictions[0].position
        if isinstance(writer, VideoWriter):
            writer.add(image)
        elif position is None:
            writer.add(image, next(numbers) / rate)
        else:
            writer.add(image, position.seconds if keeps_times else position.index / rate)

    with writer:
        yield write
