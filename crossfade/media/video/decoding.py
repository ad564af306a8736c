"""Decoding with FFmpeg, for files and live video alike: from a container to deinterlaced frames."""

import time
import warnings
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from fractions import Fraction
from itertools import groupby, islice
from typing import Any, cast, final

import av
from av.container import InputContainer
from av.filter import Graph
from av.format import Flags
from av.packet import Packet
from av.stream import Disposition
from av.video.frame import PictureType, VideoFrame
from av.video.stream import VideoStream

from crossfade.core.errors import UserError
from crossfade.media.video.tracks import bag_kind

DEVICE_POLL_INTERVAL, DEVICE_TIMEOUT = 0.005, 5.0
"""Seconds after which a device that has no frame ready is asked again, and after which it counts as broken."""
SAMPLED_FRAMES = 8
"""Frames from all over a recording that give its size and its range of values."""
KEY_FRAME_REACH = 2**24
"""Bytes before a place in a file without an index in which a key frame is looked for."""

# PyAV 18 raises an error for tags that are not UTF-8. PyAV 19 does not, and has no such argument.
_LENIENT_TAGS: dict[str, Any] = {"metadata_errors": "ignore"} if av.__version__.startswith("18.") else {}
_TEXT_CODECS = ("ansi", "bintext", "xbin", "idf")  # FFmpeg draws text files as a terminal shows them
_SELF_RECOVERING_CODECS = ("h264", "hevc")  # they hold frames back until the picture is whole, even without key frames
_PREDICTED = (PictureType.P, PictureType.B, PictureType.S)


def open_container(file: str, **arguments: Any) -> InputContainer:
    """Open a file, an address or a device for reading, with the arguments and the errors of `av.open`."""
    # Which options apply is not known beforehand: those for TLS do only if a server redirects to https.
    warnings.filterwarnings("ignore", "The demuxer did not use these options", module=__name__)
    return av.open(file, **arguments, **_LENIENT_TAGS)


def has_flag(container: InputContainer, flag: Flags) -> bool:
    """Tell whether a container's format has a property."""
    return bool(container.format.flags & cast(int, flag.value))


def is_mp4(container: InputContainer) -> bool:
    """Tell whether a container is an mp4 or one of its relatives, such as mov."""
    return "mp4" in container.format.name.split(",")


def choose_track(container: InputContainer, name: str, wanted: str | None, packets: int = 0) -> tuple[int, list[str]]:
    """Return the number of the video track to read, and a note if that is a choice among several.

    Without a `wanted` one it is the largest, ignoring cover images, for which up to `packets` packets are read.

    Raises:
        UserError: there is no such track, or none that can be decoded.
    """
    streams = container.streams.video
    sizes = {
        k: (codec.width, codec.height)
        for k, stream in enumerate(streams)
        if (codec := stream.codec_context) is not None and codec.name not in _TEXT_CODECS
    }
    if not sizes:
        raise UserError(f"{name} is not a video, or one of an unknown codec: convert it to mp4 if it plays elsewhere")
    probed = islice(Decoder(container, *streams).packets(), packets if len(sizes) > 1 else 0)
    counts = Counter(packet.stream.index for packet in probed if packet.size)
    covers = {
        k
        for k, stream in enumerate(streams)
        if Disposition.attached_pic in stream.disposition or (stream.frames or counts[stream.index]) == 1
    }
    tracks = [k for k in sizes if k not in covers] or [*sizes]
    listed = ", ".join(f"#{k} ({sizes[k][0]}x{sizes[k][1]})" for k in tracks)
    if wanted is not None:
        if wanted not in map(str, sizes):
            raise UserError(f"{name} has no video track #{wanted}: end its name with one of {listed}, or with none")
        return int(wanted), []
    chosen = max(tracks, key=lambda k: sizes[k][0] * sizes[k][1])
    note = f"{name} has the video tracks {listed}: #{chosen} is read; to choose one, end the name with its #number"
    return chosen, [note] if len(tracks) > 1 else []


def stated_rate(container: InputContainer, stream: VideoStream, live: bool = False) -> float | None:
    """Return the frames per second that a video states, or None.

    A format without time stamps, such as bare H.264, has only the rate of its codec: FFmpeg makes up any other.
    """
    rates: list[Fraction | None]
    if has_flag(container, Flags.no_timestamps):
        rates = [stream.codec_context.framerate]
    else:  # of live video, the average is that of the first few frames
        rates = [stream.guessed_rate, stream.average_rate] if live else [stream.average_rate, stream.guessed_rate]
    rate = next((float(rate) for rate in rates if rate), 0.0)
    return rate if 0 < rate <= 1000 else None


def seconds_before(container: InputContainer, first: VideoFrame) -> float:
    """Return how much of a container's duration lies before its first decoded frame."""
    start = container.start_time
    return 0.0 if start is None or first.time is None else max(0.0, first.time - start / av.time_base)


@final
class Decoder:
    """Iterates over the whole, deinterlaced frames of a video track, until it ends or cannot be read any further.

    Attributes:
        skipped: how many frames at the beginning could not be decoded, because they precede the first key frame.
        broken: whether an error has ended the frames.
        is_bag: whether the input is a ROS bag, in which FFmpeg finds the JPEGs of all cameras; none is yielded then.
    """

    def __init__(self, container: InputContainer, *streams: VideoStream) -> None:
        self._container, self._streams = container, streams
        self.skipped, self.broken, self.is_bag = 0, False, False

    def __iter__(self) -> Iterator[VideoFrame]:
        for _, alike in groupby(self._frames(), lambda frame: (frame.width, frame.height, frame.format.name)):
            yield from _deinterlaced(alike, self._streams[0])

    def packets(self) -> Iterator[Packet]:
        """Yield the encoded frames; they end with empty ones, which flush the codecs, unless the input is `broken`."""
        deadline = time.monotonic() + DEVICE_TIMEOUT
        while True:
            try:
                for packet in self._container.demux(*self._streams):
                    yield packet
                    deadline = time.monotonic() + DEVICE_TIMEOUT
                return
            except av.FFmpegError as error:
                if not isinstance(error, av.BlockingIOError) or time.monotonic() > deadline:
                    self.broken = True
                    return
                time.sleep(DEVICE_POLL_INTERVAL)

    def _frames(self) -> Iterator[VideoFrame]:
        smears = self._streams[0].codec_context.name not in _SELF_RECOVERING_CODECS
        started, has_key, before_key, first_stamp = False, False, 0, None
        for k, packet in enumerate(self.packets()):
            if k == 0:
                first_stamp, self.is_bag = packet.pts, bag_kind(bytes(packet)) is not None
                if self.is_bag:
                    return
                smears = smears and not packet.is_keyframe  # an mp4 that was cut hides its first key frame
            has_key = has_key or packet.is_keyframe
            before_key += not has_key and packet.size > 0 and not packet.is_discard
            for frame in _decode_packet(packet):
                if not started:
                    if smears and not frame.key_frame and frame.pict_type in _PREDICTED:
                        continue  # changes to a picture that is missing
                    started = True
                    is_first = not has_key or (frame.pts is not None and frame.pts == first_stamp)
                    self.skipped = 0 if is_first else before_key  # some files do not mark their key frames
                frame.pts = frame.best_effort_timestamp
                yield frame

    def notes(self, name: object) -> list[str]:
        """Return a note on the skipped frames, if there are any; to be called after the first frame."""
        frames = "frame" if self.skipped == 1 else f"{self.skipped} frames"
        note = f"the beginning of {name} cannot be decoded: left out the {frames} before its first key frame"
        return [note] if self.skipped else []


def _decode_packet(packet: Packet) -> list[VideoFrame]:
    """Decode a packet; a damaged one is skipped, as players do. Codecs report damage by errors of any kind."""
    try:
        return packet.decode()
    except av.FFmpegError as error:
        if isinstance(error, MemoryError):
            raise
        return []


def _deinterlaced(frames: Iterable[VideoFrame], stream: VideoStream) -> Iterator[VideoFrame]:
    """Deinterlace those frames that need it; all have one size and pixel format."""
    graph: Graph | None = None
    for frame in frames:
        if graph is None and frame.interlaced_frame:
            graph = Graph()
            source = graph.add_buffer(None, frame.width, frame.height, frame.format, time_base=stream.time_base)
            graph.link_nodes(source, graph.add("bwdif", "send_frame:deint=interlaced"), graph.add("buffersink"))
            graph.configure()
        yield from [frame] if graph is None else _run_filter(graph, frame)
    if graph is not None:
        yield from _run_filter(graph, None)


def _run_filter(graph: Graph, frame: VideoFrame | None) -> Iterator[VideoFrame]:
    """Push a frame (None at the end) into a filter, and yield the frames that are ready."""
    graph.push(frame)
    with suppress(av.BlockingIOError, av.EOFError):  # it waits for the next frame, or has ended
        while True:
            yield graph.vpull()


def sample_frames(container: InputContainer, stream: VideoStream) -> Iterator[VideoFrame]:
    """Yield up to `SAMPLED_FRAMES` key frames from all over a file: the last one before evenly spaced places."""
    shares = [k / SAMPLED_FRAMES for k in range(1, SAMPLED_FRAMES + 1)]
    with suppress(av.FFmpegError):  # a file that cannot seek has fewer samples, and damage is reported when it is read
        if container.duration and not has_flag(container, Flags.ts_discont):
            for share in shares:
                container.seek((container.start_time or 0) + int(container.duration * share))
                yield from islice(Decoder(container, stream), 1)
            return
        key, position = None, 0  # time stamps are missing or may begin again, so the places are bytes
        for place in (int((container.size or 0) * share) for share in shares):
            if place - KEY_FRAME_REACH > position:
                container.seek(place - KEY_FRAME_REACH, unsupported_byte_offset=True)
            for packet in Decoder(container, stream).packets() if position < place else ():
                key, position = packet if packet.is_keyframe else key, packet.pos or position
                if position >= place:
                    break
            if key is not None:
                stream.codec_context.flush_buffers()
                yield from (_decode_packet(key) + stream.codec_context.decode(None))[:1]
