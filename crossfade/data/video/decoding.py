"""Decoding with FFmpeg, for files and live video alike: from a container to upright RGB frames."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, islice
from typing import final

import av
import numpy as np
from av.container import InputContainer
from av.filter import Graph
from av.packet import Packet
from av.sidedata.sidedata import Type as SideDataType
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.data.value_range import ValueRange, value_range
from crossfade.data.video.hdr import TRANSFERS, tone_map


def main_stream(container: InputContainer, packets: int) -> int:
    """Return the index of the largest video stream, ignoring cover images; reads at most `packets` packets."""
    streams = container.streams.video
    if len(streams) == 1:
        return 0
    counts = Counter(packet.stream.index for packet in islice(container.demux(streams), packets) if packet.size)
    return max(range(len(streams)), key=lambda k: (counts[streams[k].index] > 1, streams[k].width * streams[k].height))


def decode(container: InputContainer, stream: VideoStream) -> Iterator[VideoFrame]:
    """Yield the deinterlaced frames of a stream, until it ends or cannot be read any further."""
    graph: Graph | None = None
    with suppress(av.FFmpegError):  # callers tell from the frames whether the end came early
        for packet in container.demux(stream):
            for frame in _decode_packet(packet):
                frame.pts = frame.best_effort_timestamp
                if graph is None and frame.interlaced_frame:
                    graph = Graph()
                    source = graph.add_buffer(stream)
                    graph.link_nodes(source, graph.add("bwdif", "send_frame:deint=interlaced"), graph.add("buffersink"))
                    graph.configure()
                yield from [frame] if graph is None else _run_filter(graph, frame)
    if graph is not None:
        yield from _run_filter(graph, None)


def _decode_packet(packet: Packet) -> list[VideoFrame]:
    """Decode a packet; a damaged one is skipped, as players do."""
    try:
        return packet.decode()
    except av.InvalidDataError:
        return []


def _run_filter(graph: Graph, frame: VideoFrame | None) -> Iterator[VideoFrame]:
    """Push a frame (None at the end) into a filter, and yield the frames that are ready."""
    graph.push(frame)
    with suppress(av.BlockingIOError, av.EOFError):  # it waits for the next frame, or has ended
        while True:
            yield graph.vpull()


@final
class RgbConverter:
    """Converts the frames of one video to upright (H, W, 3) uint8 RGB, all at the size of the first one.

    HDR video is tone-mapped. Gray video with more than 8 bits is stretched if it uses only a narrow band of values,
    as thermal cameras do.

    Args:
        first: the first frame.
        name: the name of the video, which is used in `notes`.
        others: further frames from which to find that band; they are read for such video only.

    Attributes:
        size: (H, W) of the converted frames.
        notes: sentences for the user about the conversion.
    """

    def __init__(self, first: VideoFrame, name: str, others: Iterable[VideoFrame] = ()) -> None:
        self._width, self._height = first.width, first.height
        self.size = (first.width, first.height) if orientation(first)[0] else (first.height, first.width)
        self.notes: list[str] = []
        self._band: ValueRange | None = None
        if first.color_trc in TRANSFERS:
            self.notes.append(f"{name} is HDR video ({TRANSFERS[first.color_trc]}): its frames are tone-mapped to SDR")
        elif depth := re.fullmatch(r"gray(1[0-6])[lb]e", first.format.name):
            self._gray = f"gray{depth[1]}le"
            band = value_range(map(self._gray_values, chain([first], others)))
            if band is not None and band.bits != int(depth[1]):
                self._band = band
                self.notes.append(f"the frames of {name} have more than 8 bits: {band}")

    def __call__(self, frame: VideoFrame) -> np.ndarray:
        """Convert a frame."""
        if self._band is not None:
            image = self._band.to_8_bits(self._gray_values(frame))[..., None].repeat(3, 2)
        else:
            image = frame.to_ndarray(format="rgb24", width=self._width, height=self._height, threads=1)
            if frame.color_trc in TRANSFERS:
                image = tone_map(image, TRANSFERS[frame.color_trc])
        transposed, rows, columns = orientation(frame)
        return np.ascontiguousarray((image.transpose(1, 0, 2) if transposed else image)[::rows, ::columns])

    def _gray_values(self, frame: VideoFrame) -> np.ndarray:
        return frame.to_ndarray(format=self._gray, width=self._width, height=self._height, threads=1)


def orientation(frame: VideoFrame) -> tuple[bool, int, int]:
    """Return how to turn a frame upright: whether to transpose it, and the steps (1 or -1) of rows and columns."""
    data = frame.side_data.get(SideDataType.DISPLAYMATRIX)
    if data is None:
        return False, 1, 1
    a, b, _, c, d = np.frombuffer(data, np.int32)[:5].tolist()
    transposed = abs(b) > abs(a)
    rows, columns = (b, c) if transposed else (d, a)
    return transposed, -1 if rows < 0 else 1, -1 if columns < 0 else 1
