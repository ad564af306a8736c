"""Decoding with FFmpeg, for files and live video alike: from a container to upright RGB frames."""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

import av
import numpy as np
from av.container import InputContainer
from av.filter import Graph
from av.packet import Packet
from av.sidedata.sidedata import Type as SideDataType
from av.video.frame import VideoFrame
from av.video.stream import VideoStream

from crossfade.data.video.hdr import TRANSFERS, tone_map


def main_stream(container: InputContainer, packets: int) -> int:
    """Return the index of the largest video stream, ignoring cover images; reads up to so many `packets`."""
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
            for frame in _frames(packet):
                frame.pts = frame.best_effort_timestamp
                if graph is None and frame.interlaced_frame:
                    graph = Graph()
                    source = graph.add_buffer(stream)
                    graph.link_nodes(source, graph.add("bwdif", "send_frame:deint=interlaced"), graph.add("buffersink"))
                    graph.configure()
                yield from [frame] if graph is None else _filtered(graph, frame)
    if graph is not None:
        yield from _filtered(graph, None)


def _frames(packet: Packet) -> list[VideoFrame]:
    """Decode a packet; a damaged one is skipped, as players do."""
    try:
        return packet.decode()
    except av.InvalidDataError:
        return []


def _filtered(graph: Graph, frame: VideoFrame | None) -> Iterator[VideoFrame]:
    """Push a frame (None at the end) into a filter, and yield the frames that are ready."""
    graph.push(frame)
    with suppress(av.BlockingIOError, av.EOFError):  # it waits for the next frame, or has ended
        while True:
            yield graph.vpull()


def to_rgb(frame: VideoFrame, encoded_size: tuple[int, int]) -> np.ndarray:
    """Convert a frame to upright (H, W, 3) uint8 SDR RGB; it is resized to `encoded_size`, (width, height), first."""
    image = frame.to_ndarray(format="rgb24", width=encoded_size[0], height=encoded_size[1])
    if frame.color_trc in TRANSFERS:
        image = tone_map(image, TRANSFERS[frame.color_trc])
    transposed, rows, columns = orientation(frame)
    return np.ascontiguousarray((image.transpose(1, 0, 2) if transposed else image)[::rows, ::columns])


def hdr_note(frame: VideoFrame, name: str) -> list[str]:
    """Return a sentence for the user if `to_rgb` tone-maps this frame of the video `name`, and else none."""
    if frame.color_trc not in TRANSFERS:
        return []
    return [f"{name} is HDR video ({TRANSFERS[frame.color_trc]}): its frames are tone-mapped to SDR"]


def orientation(frame: VideoFrame) -> tuple[bool, int, int]:
    """Return how to turn a frame upright: whether to transpose it, and the steps (1 or -1) of rows and columns."""
    data = frame.side_data.get(SideDataType.DISPLAYMATRIX)
    if data is None:
        return False, 1, 1
    a, b, _, c, d = np.frombuffer(data, np.int32)[:5].tolist()
    transposed = abs(b) > abs(a)
    rows, columns = (b, c) if transposed else (d, a)
    return transposed, -1 if rows < 0 else 1, -1 if columns < 0 else 1
