"""Write mp4 videos, and provide the encoding functions that the writers of live video also use."""

import os
from fractions import Fraction
from pathlib import Path
from types import TracebackType
from typing import BinaryIO, final

import av
import numpy as np
from av.container import OutputContainer
from av.video.frame import PictureType, VideoFrame
from av.video.reformatter import ColorPrimaries, ColorRange, Colorspace, ColorTrc
from av.video.stream import VideoStream

from crossfade.core.errors import UserError
from crossfade.core.files import part_of, writing
from crossfade.core.outputs import NotReplacedError, check_file, publish

BROWSER_CODEC = "vp09"
"""VP9: plays in web browsers."""
FAST_CODEC = "mp4v"
"""MPEG-4 part 2: written two to three times as fast; plays in video players, but not in web browsers."""
ENCODERS = {
    BROWSER_CODEC: ("libvpx-vp9", {"deadline": "realtime", "cpu-used": "8", "row-mt": "1", "crf": "24", "b": "0"}),
    FAST_CODEC: ("mpeg4", {"qmin": "3", "qmax": "3"}),
}
"""{codec: (FFmpeg's encoder, options for about the same quality)}."""
MAX_FAST_CODEC_SIDE = 8191
"""Pixels of the longest side that `FAST_CODEC` stores."""
LOWEST_RATE, HIGHEST_RATE = 0.01, 1000.0
"""The range of frame rates that can be written, in frames per second."""
LARGEST_FRACTION = 65535
"""MPEG-4 stores a rate as a fraction of numbers up to this one."""

_BT709, _BT601 = 1, 6  # the tags of the two YUV matrices (ITU-T H.273)


@final
class VideoWriter:
    """Writes an mp4; a context manager. The file is written completely, or not at all after an error.

    Frames of odd height or width lose their last row or column, because the codecs need even sizes; a single row or
    column is doubled.

    Args:
        path: the file.
        rate: frames per second.
        codec: `BROWSER_CODEC` or `FAST_CODEC`; the former is used for frames that are too large for the latter.
        comment: for the metadata of the file.

    Raises:
        UserError: the name does not end in .mp4, no file can be written there, or no video can have this rate.
    """

    def __init__(self, path: Path, rate: float, codec: str = FAST_CODEC, comment: str = "") -> None:
        self._rate = check_rate(rate)
        check_mp4(path)
        self._path, self._codec, self._comment = path, codec, comment
        self._part = part_of(path, ".mp4")
        self._file: BinaryIO | None = None
        self._stream: VideoStream | None = None
        self.frames = 0

    def __enter__(self) -> "VideoWriter":
        return self

    def add(self, frame: np.ndarray) -> None:
        """Append one frame, (H, W, 3) uint8 RGB, as large as the first one; UserError if it cannot be written."""
        frame = with_even_size(frame)
        with writing(self._path, self._part):
            if self._stream is None:
                self._file = self._part.open("wb", buffering=0)  # FFmpeg has a buffer
                encoder = ENCODERS[BROWSER_CODEC if max(frame.shape) > MAX_FAST_CODEC_SIDE else self._codec]
                container = av.open(self._file, "w", format="mp4")
                container.metadata.update({"comment": self._comment} if self._comment else {})
                self._stream = add_video_stream(container, encoder, self._rate, frame)
            write_frame(self._stream, frame)
        self.frames += 1

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        kept = False
        try:
            if self._stream is not None and self._file is not None:
                with self._file:
                    if kind is None or issubclass(kind, NotReplacedError):  # the latter comes after the work
                        with writing(self._path, self._part):
                            close_video(self._stream)
                            os.fsync(self._file.fileno())
                        kept = True
            if kept:
                self._publish(error)
        finally:
            if not kept:
                self._part.unlink(missing_ok=True)

    def _publish(self, earlier: BaseException | None) -> None:
        """Move the finished video to its path; if that fails, the error includes the message of the error `earlier`."""
        try:
            publish(self._part, self._path)
        except NotReplacedError as error:
            raise NotReplacedError(f"{earlier}; {error}" if earlier else str(error)) from error


def check_mp4(path: Path) -> None:
    """Raise a UserError unless an mp4 can be written to `path`."""
    if path.suffix.lower() != ".mp4":
        raise UserError(f"the output video must end in .mp4, not '{path.suffix}' ({path})")
    check_file(path)


def check_rate(rate: float) -> Fraction:
    """Return frames per second as a fraction that a video can store, or raise a UserError."""
    if not LOWEST_RATE <= rate <= HIGHEST_RATE:
        raise UserError(
            f"the rate must be above 0, from {LOWEST_RATE} to {HIGHEST_RATE:.0f} frames per second, not {rate:g}: "
            "choose another one"
        )
    return 1 / Fraction(1 / rate).limit_denominator(LARGEST_FRACTION)


def with_even_size(frame: np.ndarray) -> np.ndarray:
    """Crop a frame (H, W, 3) to an even height and width; a single row or column is doubled."""
    for axis in (0, 1):
        if frame.shape[axis] == 1:
            frame = frame.repeat(2, axis)
    return np.ascontiguousarray(frame[: frame.shape[0] // 2 * 2, : frame.shape[1] // 2 * 2])


def add_video_stream(
    container: OutputContainer,
    encoder: tuple[str, dict[str, str]],
    rate: Fraction,
    frame: np.ndarray,
    time_base: Fraction | None = None,
) -> VideoStream:
    """Add a video stream of the size of `frame`; its time stamps count frames, or units of `time_base` seconds.

    The stream is tagged with its color space. Its YUV matrix is also the one that players assume if they ignore the
    tag: BT.709 for HD, and BT.601 below.
    """
    stream = container.add_stream(encoder[0], rate, encoder[1])
    assert isinstance(stream, VideoStream)
    codec = stream.codec_context
    codec.height, codec.width, codec.pix_fmt = frame.shape[0], frame.shape[1], "yuv420p"
    codec.colorspace = _BT709 if codec.width >= 1280 or codec.height > 576 else _BT601
    codec.color_range, codec.color_primaries, codec.color_trc = ColorRange.MPEG, ColorPrimaries.BT709, ColorTrc.BT709
    if time_base is not None:
        stream.time_base = codec.time_base = time_base
    return stream


def write_frame(stream: VideoStream, frame: np.ndarray, stamp: int | None = None, is_key: bool = False) -> None:
    """Encode an RGB frame of the stream's size, at the time `stamp` or else after the previous frame."""
    codec = stream.codec_context
    if frame.shape[:2] != (codec.height, codec.width):
        raise ValueError(f"a {frame.shape[1]}x{frame.shape[0]} frame in a {codec.width}x{codec.height} video")
    matrix = Colorspace.ITU709 if codec.colorspace == _BT709 else Colorspace.ITU601
    # PyAV keeps the converter, and a process that is forked later would wait forever for its threads.
    picture = VideoFrame.from_ndarray(frame).reformat(
        format="yuv420p", dst_colorspace=matrix, dst_color_range=ColorRange.MPEG, threads=1
    )
    picture.pts = stamp
    if is_key:
        picture.pict_type = PictureType.I
    _container(stream).mux(stream.encode(picture))


def close_video(stream: VideoStream) -> None:
    """Write the frames that the encoder still holds, and close the container."""
    _container(stream).mux(stream.encode(None))
    stream.container.close()


def _container(stream: VideoStream) -> OutputContainer:
    assert isinstance(stream.container, OutputContainer)
    return stream.container
