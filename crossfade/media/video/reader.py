"""Reading of videos: files that FFmpeg decodes, folders of frames, and ROS bags."""

import logging
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import cached_property, partial
from importlib.util import find_spec
from itertools import chain
from pathlib import Path
from typing import final

import av
import cv2
import numpy as np
from av.container import InputContainer
from av.index import IndexEntry
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.core.errors import UserError
from crossfade.core.spacing import evenly_spaced
from crossfade.media.folders import files_with_suffix
from crossfade.media.images import (
    HEIC_SUFFIXES,
    IMAGE_SUFFIXES,
    image_range,
    image_size,
    is_photo,
    read_image,
    time_taken,
)
from crossfade.media.pictures.order import are_frames
from crossfade.media.video.addresses import is_address, shown
from crossfade.media.video.conversion import RgbConverter, gray_bits, orientation, upright_size
from crossfade.media.video.decoding import (
    SAMPLED_FRAMES,
    Decoder,
    choose_track,
    is_mp4,
    open_container,
    sample_frames,
    seconds_before,
    stated_rate,
)
from crossfade.media.video.folder import frame_files
from crossfade.media.video.sizes import usual_size
from crossfade.media.video.source import DEFAULT_FRAME_RATE, FrameSource, TimedFrames
from crossfade.media.video.tracks import bag_kind, bags_in, is_bag_folder, split_track

VIDEO_SUFFIXES = {
    ".mp4", ".mov", ".m4v", ".avi", ".mkv", ".webm", ".mpg", ".mpeg", ".ts", ".mts", ".m2ts", ".mxf", ".3gp", ".3g2",
    ".flv", ".f4v", ".wmv", ".asf", ".ogv", ".ogm", ".vob", ".m2t", ".m2v", ".m1v", ".mpe", ".mpv", ".tp", ".trp",
    ".mod", ".tod", ".dv", ".divx", ".qt", ".rm", ".rmvb", ".nut", ".h264", ".264", ".avc", ".h265", ".265", ".hevc",
    ".mjpg", ".mjpeg", ".ivf", ".y4m", ".insv", ".360",
}  # fmt: skip
"""Suffixes of files that FFmpeg reads as videos."""

PROBED_FRAMES = 200
"""Encoded frames that are looked at when a file is opened."""

MAX_ODD_SIZE_SHARE = 0.1
"""Largest share of the images of a folder that are left out because of their size."""

_log = logging.getLogger(__name__)


@final
class FolderFrames(FrameSource):
    """A folder of images as `frame_files` orders them; UserError if none can be read, or they have several sizes.

    Other pictures of the same frames, such as masks, are left out, and so are single files that are damaged or of
    another size. `chosen` names the frames instead, as files of the folder in order. `files` are those that are read.
    With `own_sizes`, no photo is left out because of its size.
    """

    def __init__(self, folder: Path, chosen: Sequence[Path] = (), own_sizes: bool = False) -> None:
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
        self._sizes = sizes if own_sizes else {}
        if own_sizes:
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
        # A camera that takes several pictures in a second films.
        pairs = [self.files[k : k + 2] for k in evenly_spaced(len(self.files) - 1, 5)]
        apart = sum(time_taken(one) != time_taken(other) for one, other in pairs)
        self.are_photos = not pairs or 2 * apart > len(pairs)

    @cached_property
    def is_video(self) -> bool:
        """See `FrameSource.is_video`."""

        def read(k: int) -> np.ndarray:
            with suppress(UserError):  # a damaged frame is reported when it is read
                return read_image(self._folder, self.files[k].name, 4)
            return np.zeros((1, 1, 3), np.uint8)

        return not self.are_photos and are_frames(read, len(self.files))

    def size_of(self, index: int) -> tuple[int, int]:
        """See `FrameSource.size_of`."""
        return self._sizes.get(self.files[index], self.size)

    def __iter__(self) -> Iterator[np.ndarray]:
        for _, _, frame in self.picked(range(len(self.files))):
            yield frame

    def picked(self, wanted: Collection[int]) -> Iterator[tuple[int, float | None, np.ndarray]]:
        """See `FrameSource.picked`. Only the wanted files are opened."""
        read = self._reader()
        return ((k, None, read(k)) for k in sorted(set(wanted)) if 0 <= k < len(self.files))

    def unread(self) -> Iterator[tuple[float | None, Callable[[], np.ndarray]]]:
        """See `FrameSource.unread`."""
        read = self._reader()
        return ((None, partial(read, k)) for k in range(len(self.files)))

    def _reader(self) -> Callable[[int], np.ndarray]:
        """Make a function that reads a frame. For a damaged one, it gives the last that it has read, or a black one."""
        frame, substitute = np.zeros((*self.size, 3), np.uint8), "a black frame"

        def read(k: int) -> np.ndarray:
            nonlocal frame, substitute
            try:
                frame = read_image(self._folder, self.files[k].name)
                substitute = "the last frame that could be read"
            except UserError as error:
                if len(self.files) == 1:
                    raise
                _log.warning("%s; %s is used instead", error, substitute)
            if frame.shape[:2] != (size := self.size_of(k)):
                frame = np.asarray(cv2.resize(frame, size[::-1], interpolation=cv2.INTER_AREA), np.uint8)
            return frame

        return read

    def name(self, index: int) -> str:
        """Return the image's name without its suffix, or with it if another image differs by the suffix alone."""
        file = self.files[index]
        return file.stem if self._stems[file.stem] == 1 else file.name


@final
class FileFrames(TimedFrames[VideoFrame]):
    """A video track of a file as a player shows it: rotated upright, deinterlaced and tone-mapped to SDR.

    Raises:
        UserError: the file holds no video that can be decoded, or it is damaged and `partly` is false.
    """

    def __init__(self, path: Path, partly: bool = False, own_sizes: bool = False) -> None:
        super().__init__(path, partly, own_sizes)
        self._file, wanted = split_track(path)
        if self._file.stat().st_size == 0:
            raise UserError(f"{self._file} is empty: copy it again")
        with self._open() as container:
            self._track, self.notes = choose_track(container, str(self._file), wanted, PROBED_FRAMES)
        with self._open() as container:
            first = self._describe(container, container.streams.video[self._track])
        with self._open() as container:
            samples = [*sample_frames(container, container.streams.video[self._track])]
        self.size = usual_size(map(upright_size, samples or [first]))
        has_few_key_frames = len({frame.pts for frame in samples}) < SAMPLED_FRAMES / 2
        measured = (frame for frame, _ in self._stamped()) if has_few_key_frames and gray_bits(first) else samples
        self._converter = RgbConverter(str(path), self._note, chain([first], measured))
        self._converter(first)  # so that notes and errors about colors come before any work

    def _open(self) -> InputContainer:
        try:  # "file:" keeps FFmpeg from taking a colon in the name for the end of a protocol
            container = open_container(f"file:{self._file.absolute()}", options={"protocol_whitelist": "file"})
        except OSError as error:
            raise _unreadable_error(self._file, error) from error
        except av.FFmpegError as error:
            raise _damaged_error(self._file) from error
        if not container.streams.video:
            has_audio = bool(container.streams.audio)
            container.close()
            if not has_audio:  # a file that ends within its index opens without streams
                raise _damaged_error(self._file)
            raise UserError(f"{self._file} contains only audio: give an mp4 or a folder of frames")
        return container

    def _describe(self, container: InputContainer, stream: VideoStream) -> VideoFrame:
        """Set what the file states about its frames, and return the first one."""
        expected = self._expected_frames(container, stream)
        decoder = Decoder(container, stream)
        first = next(iter(decoder), None)
        if first is None:
            raise UserError(
                f"no frame of {self._path} can be decoded: it is truncated, damaged or of an unknown codec; copy it "
                "again, or convert it to mp4 if it plays elsewhere"
            )
        self.notes += decoder.notes(self._path)
        self.rate = stated_rate(container, stream)
        if self.rate is None:
            self.rate = DEFAULT_FRAME_RATE
            self._note(f"{self._path} states no frame rate: {self.rate:g} frames per second are assumed")
        duration = (container.duration or 0) / av.time_base
        self.count = max(0, (stream.frames or round(duration * self.rate)) - decoder.skipped) or None
        self._expected, self._duration = max(0, expected - decoder.skipped), duration - seconds_before(container, first)
        self._stamp_unit = float(stream.time_base or 0)
        ratio = float(stream.sample_aspect_ratio or 0) or 1.0
        self.pixel_width = 1 / ratio if orientation(first)[0] else ratio
        return first

    def _expected_frames(self, container: InputContainer, stream: VideoStream) -> int:
        """Return how many frames an mp4 or mov file says it shows (0: unknown), and check that it is complete.

        A file that was cut without re-encoding it stores frames that it does not show.
        """
        if not is_mp4(container) or not stream.frames:
            return 0
        frames = list(stream.index_entries)
        if max((frame.pos + frame.size for frame in frames), default=0) > self._file.stat().st_size:
            self._report_damage(f"{self._path} is truncated")
        elif stream.codec_context.name != "rawvideo" and self._has_unwritten(frames):
            self._report_damage(f"some frames of {self._path} were never written")
        return sum(not frame.is_discard for frame in frames)

    def _has_unwritten(self, frames: Sequence[IndexEntry]) -> bool:
        """Check a sample of encoded frames for zeros, which bad sectors and unfinished downloads leave."""
        with self._file.open("rb") as file:
            for frame in (frames[k] for k in evenly_spaced(len(frames), PROBED_FRAMES)):
                file.seek(frame.pos)
                if frame.size and not any(file.read(min(frame.size, 64))):
                    return True
        return False

    def _stamped(self) -> Iterator[tuple[VideoFrame, float | None]]:
        with self._open() as container:
            stream = container.streams.video[self._track]
            stream.codec_context.thread_type = "AUTO"
            for frame in Decoder(container, stream):
                yield frame, frame.time

    def _to_rgb(self, frame: VideoFrame) -> np.ndarray:
        return self._converter(frame)

    def _check_end(self, frames: int, seconds: float) -> None:
        if frames < self._expected - 2:
            self._report_damage(f"{self._path} ends after {frames} of its {self._expected} frames")
        elif not self._expected and self._duration > seconds + 1:  # no error, because the sound may be longer
            lasts = f"{self._path} should last {self._duration:.1f} s, and its last frame is at {seconds:.1f} s"
            self._note(f"{lasts}: copy it again if its end is missing")


def open_frames(path: Path, partly: bool = False, own_sizes: bool = False) -> FrameSource:
    """Open a video file, a photo, a folder of images or a ROS bag.

    Args:
        path: the file or folder, which may be followed by a track, as in "drive.bag#/front/image_raw" or "a.mp4#1".
        partly: read a damaged video as far as it goes, and leave it to the caller to show `notes`. Otherwise damage is
            an error, and the notes are logged as warnings.
        own_sizes: yield every frame at its own size, and not at `size`. `partly` does so for a folder.

    Raises:
        UserError: there is no video at `path`, or it is damaged.
    """
    source: FrameSource
    file, track = split_track(path)
    if file.is_file():
        head = _head(file)
        if head.startswith(b"PK\3\4") or head[257:262] == b"ustar":  # FFmpeg would play all JPEGs in it, in any order
            raise UserError(f"{file} is an archive: unpack it, and give a video or a folder of frames")
        if file.suffix.lower() in HEIC_SUFFIXES:  # FFmpeg would give one of its tiles
            raise UserError(f"{file} is a HEIC photo, which crossfade cannot read: convert it to JPEG")
        if is_photo(file):
            source = FolderFrames(file.parent, [file])
        else:
            source = (_open_bag if bag_kind(head) else FileFrames)(path, partly, own_sizes)
    elif file.is_dir():
        has_images = bool(files_with_suffix(file, IMAGE_SUFFIXES))
        if is_bag_folder(file) and (track is not None or not has_images):
            source = _open_bag(path, partly, own_sizes)
        elif not has_images and (bags := bags_in(file)):
            raise UserError(f"{file} is not the folder of a ROS 2 bag with its metadata.yaml: give a bag, as {bags[0]}")
        elif track is not None:
            raise UserError(f"{file} is a folder, and has no track or topic: leave out #{track}")
        else:
            source = FolderFrames(path, own_sizes=own_sizes or partly)
    elif file.exists():
        raise UserError(f"{file} is neither a file nor a folder: save the video in a file first")
    elif is_address(address := str(path).replace(":/", "://", 1)):  # a Path drops the second slash
        raise UserError(
            f"{shown(address)} is a stream, and a file is needed here: record it first. Only `predict` reads streams "
            "(in Python, pass the address as a str)"
        )
    else:
        raise UserError(f"{path} does not exist, or is a broken link: give a video file (mp4) or a folder of frames")
    for note in [] if partly else source.unsaid_notes():
        _log.warning("%s", note)
    return source


def _head(file: Path) -> bytes:
    """Return the first bytes of a file, which tell its format."""
    try:
        with file.open("rb") as stream:
            return stream.read(512)
    except OSError as error:
        raise _unreadable_error(file, error) from error


def _damaged_error(file: Path) -> UserError:
    return UserError(
        f"{file} holds no video that can be read: it is truncated, damaged or not a video file; copy it again, or "
        "convert it to mp4 if it plays elsewhere"
    )


def _unreadable_error(file: Path, error: OSError) -> UserError:
    return UserError(f"{file} cannot be read ({error.strerror}): check its permissions and the disk")


def _open_bag(path: Path, partly: bool, own_sizes: bool) -> FrameSource:
    if not all(map(find_spec, ("rosbags", "mcap"))):
        raise UserError(
            f"{split_track(path)[0]} is a ROS bag, and reading one needs the extra `ros`: pip install rosbags mcap"
        )
    from crossfade.media.video.bag import BagFrames  # imports these libraries

    return BagFrames(path, partly, own_sizes)
