"""Reading of videos: files that FFmpeg decodes, and folders of frames."""

import logging
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import final

import av
import cv2
import numpy as np
from av.container import InputContainer
from av.index import IndexEntry
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.data.images import image_range, image_size, read_image
from crossfade.data.spacing import evenly_spaced
from crossfade.data.video.addresses import is_address, shown
from crossfade.data.video.decoding import RgbConverter, decode, main_stream, orientation
from crossfade.data.video.folder import IMAGE_SUFFIXES, frame_files
from crossfade.errors import UserError

VIDEO_SUFFIXES = {
    ".mp4", ".mov", ".m4v", ".avi", ".mkv", ".webm", ".mpg", ".mpeg", ".ts", ".mts", ".m2ts", ".mxf", ".3gp", ".3g2",
    ".flv", ".f4v", ".wmv", ".asf", ".ogv", ".ogm", ".vob", ".m2t", ".m2v", ".m1v", ".mpe", ".mpv", ".tp", ".trp",
    ".mod", ".tod", ".dv", ".divx", ".qt", ".rm", ".rmvb", ".nut", ".h264", ".264", ".avc", ".h265", ".265", ".hevc",
    ".mjpg", ".mjpeg", ".ivf", ".y4m", ".insv", ".360",
}  # fmt: skip
"""Suffixes of files that FFmpeg reads as videos."""

DEFAULT_FRAME_RATE = 25.0
"""Frames per second of a file that states neither its rate nor the times of its frames."""

MIN_REWIND_SECONDS = 0.5
"""Seconds by which time stamps go back where another recording begins; those of reordered frames differ by less."""

PROBED_FRAMES = 200
"""Encoded frames that are looked at when a file is opened."""

MAX_ODD_SIZE_SHARE = 0.1
"""Largest share of the images of a folder that are left out because of their size."""

LONGEST_PAUSE = 3600.0
"""Seconds by which a frame may be later than the one before; more means that the recorder's clock was set."""

_log = logging.getLogger(__name__)


class FrameSource(ABC):
    """The frames of one video in order. Each iteration starts at the first frame.

    Attributes:
        rate: frames per second; None if the source does not state it (a folder of images).
        count: how many frames there should be; None if unknown.
        size: (H, W) of every frame.
        pixel_width: width of a pixel relative to its height when the video is displayed.
        notes: sentences for the user about frames that are missing, left out or converted.
        drift: largest distance, in seconds and over the frames read so far, between a frame's time and the time that a
            constant `rate` would give it.
    """

    rate: float | None
    count: int | None
    size: tuple[int, int]
    pixel_width = 1.0
    drift = 0.0

    def __init__(self) -> None:
        self.notes: list[str] = []

    @abstractmethod
    def __iter__(self) -> Iterator[np.ndarray]:
        """Yield each frame, (H, W, 3) uint8 RGB; UserError if one is damaged, or the file ends too early."""

    @abstractmethod
    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """Yield (index, seconds, frame) of the first frame at or after every 1 / `rate` of a second, each frame once.

        Seconds are the file's time stamps, so that a variable frame rate is respected. Errors as in iteration.
        """

    @abstractmethod
    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """Yield (index, seconds, frame) of the wanted indices, counted from 0, in order, as far as they exist.

        Seconds are the file's time stamps; None for a folder of frames. Nothing is read after the last wanted frame.
        Errors as in iteration.
        """

    @abstractmethod
    def name(self, index: int) -> str:
        """Return a unique file name, without suffix, for what is made from frame `index`, counted from 0."""


@final
class FolderFrames(FrameSource):
    """A folder of images as `frame_files` orders them; UserError if none can be read, or they have several sizes.

    Other pictures of the same frames, such as masks, are left out, and so are single files that are damaged or of
    another size. `chosen` names the frames instead, as files of the folder in order. `files` are those that are read.
    With `resize`, a collection of photos of many sizes is read at the most frequent one.
    """

    def __init__(self, folder: Path, chosen: Sequence[Path] = (), resize: bool = False) -> None:
        super().__init__()
        files, others = (list(chosen), []) if chosen else frame_files(folder)
        if not files:
            raise UserError(
                f"the folder {folder} contains no frames: it needs image files ({', '.join(sorted(IMAGE_SUFFIXES))})"
            )
        sizes: dict[Path, tuple[int, int]] = {}
        damaged: list[str] = []
        for file in files:
            try:
                sizes[file] = image_size(file)
            except UserError as error:
                damaged.append(str(error))
        if not sizes:
            raise UserError(damaged[0])
        self.size = Counter(sizes.values()).most_common(1)[0][0]
        odd = [file for file, size in sizes.items() if size != self.size]
        if resize and len(odd) > MAX_ODD_SIZE_SHARE * len(files):
            self.notes.append(f"resized {len(odd)} pictures to {self.size[1]}x{self.size[0]}, first {odd[0]}")
            sizes, odd = dict.fromkeys(sizes, self.size), []
        if len(odd) > MAX_ODD_SIZE_SHARE * len(files):
            height, width = sizes[odd[0]]
            raise UserError(
                f"{odd[0]} is {width}x{height} but most frames are {self.size[1]}x{self.size[0]}: resize all frames of "
                "the folder to one size"
            )
        if others:
            plural = "s" * (len(others) != 1)
            self.notes.append(f"left out {len(others)} other picture{plural} of the same frames, first {others[0]}")
        if odd:
            plural = "s" * (len(odd) != 1)
            self.notes.append(f"left out {len(odd)} picture{plural} of another size than the frames, first {odd[0]}")
        if damaged:
            plural = "s" * (len(damaged) != 1)
            self.notes.append(f"left out {len(damaged)} damaged frame{plural}, first: {damaged[0]}")
        self._folder, self.files = files[0].parent, [file for file, size in sizes.items() if size == self.size]
        with suppress(UserError):  # a damaged frame is reported when it is read
            if (band := image_range(self.files[0])) is not None and band.bits != 16:
                self.notes.append(f"the frames in {folder} have more than 8 bits: {band}")
        self.rate, self.count = None, len(self.files)
        self._stems = Counter(file.stem for file in self.files)

    def __iter__(self) -> Iterator[np.ndarray]:
        for _, _, frame in self.picked(range(len(self.files))):
            yield frame

    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """See `FrameSource.sampled`. The frames are taken to be 1 / `rate` apart."""
        for k, frame in enumerate(self):
            yield k, k / rate, frame

    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """See `FrameSource.picked`. Only the wanted files are opened.

        A damaged frame is replaced by the one that was yielded before it, or by a black frame if it is the first.
        """
        frame, substitute = np.zeros((*self.size, 3), np.uint8), "a black frame"
        for k in sorted(set(wanted)):
            if 0 <= k < len(self.files):
                try:
                    frame = read_image(self._folder, self.files[k].name)
                    if frame.shape[:2] != self.size:
                        frame = np.asarray(cv2.resize(frame, self.size[::-1], interpolation=cv2.INTER_AREA), np.uint8)
                    substitute = "the last frame that could be read"
                except UserError as error:
                    _log.warning("%s; %s is used instead", error, substitute)
                yield k, None, frame

    def name(self, index: int) -> str:
        """Return the image's name without its suffix, or with it if another image differs by the suffix alone."""
        file = self.files[index]
        return file.stem if self._stems[file.stem] == 1 else file.name


class Clock:
    """Converts the time stamps of successive frames to times that begin at 0 and increase, as FFmpeg's player does.

    A frame whose time stamp is missing, or no later than the one before, follows that by one frame interval. So does
    one whose time stamp jumps, because another recording was joined or the recorder's clock was set.
    """

    def __init__(self, rate: float | None) -> None:
        self._interval = 1 / (rate or DEFAULT_FRAME_RATE)
        self._last = -self._interval
        self._stamp: float | None = None
        self._offset = 0.0  # what is added to a time stamp

    def seconds(self, stamp: float | None) -> float:
        """Return the time of the next frame, given its time stamp in seconds."""
        following = known = self._last + self._interval
        if stamp is not None:
            if self._stamp is None or not -MIN_REWIND_SECONDS < stamp - self._stamp < LONGEST_PAUSE:
                self._offset = following - stamp
            self._stamp, known = stamp, stamp + self._offset
        self._last = known if known > self._last else following
        return self._last


@final
class FileFrames(FrameSource):
    """The main video stream of a file as a player shows it: rotated upright, deinterlaced and tone-mapped to SDR.

    Raises:
        UserError: the file holds no video that can be decoded, or it is damaged and `partly` is false.
    """

    def __init__(self, path: Path, partly: bool = False) -> None:
        super().__init__()
        self._path, self._partly = path, partly
        if path.stat().st_size == 0:
            raise UserError(f"{path} is empty: copy it again")
        self._stream = 0
        self._conversions: list[str] = []
        container, _ = self._open()
        with container:
            self._stream = main_stream(container, PROBED_FRAMES)
        container, stream = self._open()
        with container:
            self._expected = self._expected_frames(container, stream)
            first = next(decode(container, stream), None)
            if first is None:
                raise UserError(
                    f"no frame of {path} can be decoded: it is truncated, damaged or of an unknown codec; copy it "
                    "again, or convert it to mp4 if it plays elsewhere"
                )
            rate = float(stream.average_rate or stream.guessed_rate or 0)
            self.rate = rate if 0 < rate <= 1000 else None
            self._duration = (container.duration or 0) / av.time_base
            self.count = stream.frames or round(self._duration * (self.rate or 0)) or None
            self._stamp_unit = float(stream.time_base or 0)
            self._to_rgb = RgbConverter(first, str(path), _sample_frames(container, stream))
            self.size, self._conversions = self._to_rgb.size, self._to_rgb.notes
            self.notes += self._conversions
            ratio = float(stream.sample_aspect_ratio or 0) or 1.0
            self.pixel_width = 1 / ratio if orientation(first)[0] else ratio

    def _open(self) -> tuple[InputContainer, VideoStream]:
        try:  # "file:" keeps FFmpeg from taking a colon in the name for the end of a protocol
            container = av.open(f"file:{self._path.absolute()}", options={"protocol_whitelist": "file"})
        except OSError as error:
            raise UserError(
                f"{self._path} cannot be read ({error.strerror}): check its permissions and the disk"
            ) from error
        except av.FFmpegError as error:
            raise UserError(
                f"{self._path} holds no video that can be read: it is truncated, damaged or not a video file; copy it "
                "again, or convert it to mp4 if it plays elsewhere"
            ) from error
        if not container.streams.video:
            container.close()
            raise UserError(f"{self._path} contains only audio: give an mp4 or a folder of frames")
        stream = container.streams.video[self._stream]
        stream.thread_type = "AUTO"
        return container, stream

    def _expected_frames(self, container: InputContainer, stream: VideoStream) -> int:
        """Return how many frames an mp4 or mov file says it shows (0: unknown), and check that it is complete.

        A file that was cut without re-encoding it stores frames that it does not show.
        """
        if "mp4" not in container.format.name.split(",") or not stream.frames:
            return 0
        frames = list(stream.index_entries)
        if max((frame.pos + frame.size for frame in frames), default=0) > self._path.stat().st_size:
            self._report_damage(f"{self._path} is truncated")
        elif stream.codec_context.name != "rawvideo" and self._has_unwritten(
            [frames[k] for k in evenly_spaced(len(frames), PROBED_FRAMES)]
        ):
            self._report_damage(f"some frames of {self._path} were never written")
        return sum(not frame.is_discard for frame in frames)

    def _has_unwritten(self, frames: Sequence[IndexEntry]) -> bool:
        """Check a sample of encoded frames for zeros, which bad sectors and unfinished downloads leave."""
        with self._path.open("rb") as file:
            for frame in (frames[k] for k in evenly_spaced(len(frames), PROBED_FRAMES)):
                file.seek(frame.pos)
                if frame.size and not any(file.read(min(frame.size, 64))):
                    return True
        return False

    def _report_damage(self, damage: str) -> None:
        if not self._partly:
            raise UserError(f"{damage}: copy it again, or trim it to the undamaged part")
        self.notes = [damage, *self._conversions]

    def __iter__(self) -> Iterator[np.ndarray]:
        for frame, _ in self._decode_frames():
            yield self._to_rgb(frame)

    def sampled(self, rate: float) -> Iterator[tuple[int, float, np.ndarray]]:
        """See `FrameSource.sampled`. Frames in between are not converted."""
        # Time stamps may be rounded to milliseconds, and to the file's own unit unless that is about a frame interval.
        rounding = max(1e-3, self._stamp_unit if 3 * self._stamp_unit * (self.rate or DEFAULT_FRAME_RATE) < 1 else 0.0)
        due = 0.0
        for k, (frame, seconds) in enumerate(self._decode_frames()):
            if seconds >= due - rounding:
                yield k, seconds, self._to_rgb(frame)
                due = (int((seconds + rounding) * rate) + 1) / rate

    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """See `FrameSource.picked`. Reads from the beginning, as seeking in compressed video is not exact."""
        left = {k for k in wanted if k >= 0}
        if not left:
            return
        for k, (frame, seconds) in enumerate(self._decode_frames()):
            if k in left:
                yield k, seconds, self._to_rgb(frame)
                left.discard(k)
                if not left:
                    return

    def _decode_frames(self) -> Iterator[tuple[VideoFrame, float]]:
        """Yield each decoded frame with its time in seconds."""
        clock = Clock(self.rate)
        done, seconds = 0, 0.0
        container, stream = self._open()
        with container:
            for frame in decode(container, stream):
                seconds = clock.seconds(frame.time)
                self.drift = max(self.drift, abs(seconds - done / self.rate) if self.rate else 0.0)
                done += 1
                yield frame, seconds
        if done < self._expected - 2:
            self._report_damage(f"{self._path} ends after {done} of its {self._expected} frames")
        elif not self._expected and self._duration > seconds + 1:  # no error, because the sound may be longer
            lasts = f"{self._path} should last {self._duration:.1f} s, and its last frame is at {seconds:.1f} s"
            self.notes = [f"{lasts}: copy it again if its end is missing", *self._conversions]
            if not self._partly:
                _log.warning("%s", self.notes[0])

    def name(self, index: int) -> str:
        """Return the frame's number."""
        return f"{index:06d}"


def _sample_frames(container: InputContainer, stream: VideoStream) -> Iterator[VideoFrame]:
    """Yield up to eight frames from all over a file; none if its length is unknown or it cannot seek."""
    with suppress(av.FFmpegError):
        for k in range(1, 9 if container.duration else 0):
            container.seek((container.start_time or 0) + (container.duration or 0) * k // 8)
            yield from islice(decode(container, stream), 1)


def open_frames(path: Path, partly: bool = False, resize: bool = False) -> FrameSource:
    """Open a video file or a folder of images.

    Args:
        path: the file or folder.
        partly: read a damaged video as far as it goes, and leave it to the caller to show `notes`. Otherwise damage is
            an error, and the notes are logged as warnings.
        resize: read a folder whose images have many sizes at the most frequent one. `partly` does so, too.

    Raises:
        UserError: there is no video at `path`, or it is damaged.
    """
    source: FrameSource
    if path.is_dir():
        source = FolderFrames(path, resize=resize or partly)
    elif path.is_file():
        source = FileFrames(path, partly)
    elif path.exists():
        raise UserError(f"{path} is neither a file nor a folder: save the video in a file first")
    elif is_address(address := str(path).replace(":/", "://", 1)):  # a Path drops the second slash
        raise UserError(
            f"{shown(address)} is a stream, and a file is needed here: record it first. Only `predict` reads streams "
            "(in Python, pass the address as a str)"
        )
    else:
        raise UserError(f"{path} does not exist, or is a broken link: give a video file (mp4) or a folder of frames")
    for note in [] if partly else source.notes:
        _log.warning("%s", note)
    return source
