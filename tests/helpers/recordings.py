"""Tiny videos and ROS bags as cameras and robots write them, and web servers on the loopback interface."""

import io
import threading
from contextlib import contextmanager
from functools import cache, partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import av
import cv2
import numpy as np
from mcap.writer import IndexType
from mcap.writer import Writer as McapWriter
from rosbags import rosbag1, rosbag2
from rosbags.typesys import Stores, get_typestore

RATE, SIZE = 15, (48, 64)
FRAGMENTED = {"movflags": "frag_keyframe+empty_moov"}


def gray(k, size=SIZE):
    """A flat frame whose brightness tells its number."""
    return np.full((*size, 3), 4 * k % 256, np.uint8)


def numbers(frames):
    return [round(float(frame.mean()) / 4) for frame in frames]


def encoded(frames, form="mpegts", codec="libx264", options=None, muxer=None, stored="yuv420p", title=None):
    """The bytes of a video; frames with two dimensions are gray with 16 bits."""
    buffer, frames = io.BytesIO(), [*frames]
    quality = {"qp": "1", "bf": "0", "sc_threshold": "0"} if codec == "libx264" else {"qmin": "1", "qmax": "1"}
    with av.open(buffer, "w", format=form, container_options=muxer) as container:
        container.metadata.update({"title": title} if title else {})
        stream = container.add_stream(codec, RATE, quality | (options or {}))
        context = stream.codec_context
        context.height, context.width, context.pix_fmt = *frames[0].shape[:2], stored
        for frame in frames:
            container.mux(stream.encode(av.VideoFrame.from_ndarray(frame, "gray16le" if frame.ndim == 2 else "rgb24")))
        container.mux(stream.encode(None))
    return buffer.getvalue()


def joined(*parts, options=None):
    """MPEG-TS whose size changes: each part is (number of frames, size), and frame k is `gray(k)` throughout."""
    ends = np.cumsum([count for count, _ in parts])
    return b"".join(
        encoded([gray(k, size) for k in range(end - count, end)], options=options)
        for end, (count, size) in zip(ends, parts, strict=True)
    )


def write_two_tracks(path):
    """A dashcam's file, whose tracks have the frames 10 to 14 and 40 to 44."""
    with av.open(str(path), "w") as container:
        streams = [container.add_stream("mpeg4", 10, {"qmax": "2"}, width=64, height=48) for _ in range(2)]
        for k in (*range(5), None):
            for stream, first in zip(streams, (10, 40), strict=True):
                container.mux(stream.encode(None if k is None else av.VideoFrame.from_ndarray(gray(first + k))))


def cut_before_key_frame(codec):
    """MPEG-TS that begins with frame 5 of 45, whose next key frame is number 30."""
    options = {"g": "30"} if codec == "libx264" else {"g": "30", "sc_threshold": "1000000000"}
    data = encoded(map(gray, range(45)), codec=codec, options=options)
    with av.open(io.BytesIO(data)) as container:
        start = [packet.pos for packet in container.demux(video=0)][5]
    return data[: 3 * 188] + data[start:]


def thermal(count, shutter=29400, drift=0):
    """Frames of a ramp from 29000 to 29756, which may rise with every frame; the first shows a closed shutter."""
    frames = [(29000 + drift * k + 12 * np.arange(64)[None].repeat(48, 0)).astype(np.uint16) for k in range(count)]
    return [(shutter + frames[0] % 11).astype(np.uint16), *frames[1:]]


def raw(pixels, encoding, padding=0, big_endian=False, height=None):
    """The fields of a sensor_msgs/Image."""
    stored = pixels.astype(pixels.dtype.newbyteorder(">" if big_endian else "<")).reshape(len(pixels), -1)
    rows = np.pad(stored.view(np.uint8), ((0, 0), (0, padding)), constant_values=255)
    return {
        "height": height or len(pixels), "width": pixels.shape[1], "encoding": encoding, "is_bigendian": big_endian,
        "step": rows.shape[1], "data": rows.ravel(),
    }  # fmt: skip


def compressed(pixels, form="png"):
    """The fields of a sensor_msgs/CompressedImage, of pixels in OpenCV's order."""
    return {"format": form, "data": cv2.imencode(".jpg" if "jpeg" in form else ".png", pixels)[1].ravel()}


@cache
def _types(is_ros1):
    return get_typestore(Stores.ROS1_NOETIC if is_ros1 else Stores.ROS2_HUMBLE)


def write_bag(path, topics, kind="ros1", taken=lambda k: 1.7e9 + k / 10, recorded=lambda k: 1.8e9 + k / 7, packed=None):
    """Write {topic: fields of its messages}; the two functions give the seconds of message k.

    `kind` is "ros1"; "sqlite3" or "mcap" for the folder of a ROS 2 bag; or "ros1 in mcap" or "unindexed mcap".
    """
    is_ros1 = kind.startswith("ros1")
    store = _types(is_ros1)
    serialize, types = store.serialize_ros1 if is_ros1 else store.serialize_cdr, store.types
    kinds = {name: f"sensor_msgs/msg/{'Compressed' * ('format' in own[0])}Image" for name, own in topics.items()}

    def messages():
        for k in range(max(map(len, topics.values()))):
            stamp = types["builtin_interfaces/msg/Time"](*divmod(round(taken(k) * 1e6) * 1000, 10**9))
            header = types["std_msgs/msg/Header"](*[k] * is_ros1, stamp, "camera")
            for name in (name for name in topics if k < len(topics[name])):
                message = types[kinds[name]](header, **topics[name][k])
                yield name, round(recorded(k) * 1e9), bytes(serialize(message, kinds[name]))

    if " " in kind:
        unindexed = {"use_chunking": False, "use_statistics": False, "index_types": IndexType.NONE}
        with path.open("wb") as file:
            mcap = McapWriter(file, **({"chunk_size": 1000} if is_ros1 else unindexed))
            mcap.start("ros1" if is_ros1 else "")
            channels = {}
            for name in topics:
                schema = mcap.register_schema(kinds[name].replace("/msg", "" if is_ros1 else "/msg"), "", b"")
                channels[name] = mcap.register_channel(name, "ros1" if is_ros1 else "cdr", schema)
            for name, time, data in messages():
                mcap.add_message(channels[name], time, data, time)
            mcap.finish()
        return path
    plugin = None if is_ros1 else rosbag2.StoragePlugin[kind.upper()]
    writer = rosbag1.Writer(path) if is_ros1 else rosbag2.Writer(path, version=8, storage_plugin=plugin)
    if packed:
        writer.set_compression(rosbag2.CompressionMode[packed], rosbag2.CompressionFormat.ZSTD)
    with writer:
        connections = {name: writer.add_connection(name, kinds[name], typestore=store) for name in topics}
        for name, time, data in messages():
            writer.write(connections[name], time, data)
    return path


class Files(SimpleHTTPRequestHandler):
    """Sends files with their length, cannot seek, redirects /to/ADDRESS, and keeps the paths that were asked for."""

    def do_GET(self):
        self.server.asked.append(self.path)
        if not self.path.startswith("/to/"):
            return super().do_GET()
        self.send_response(302)
        self.send_header("Location", self.path.removeprefix("/to/"))
        return self.end_headers()

    def log_message(self, *_):
        pass


@contextmanager
def web_server(folder, tls=None, handler=Files):
    """Yield a server for a folder, with its `address`; `tls` is the context of an https server."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(handler, directory=folder)) as web:
        web.asked, web.address = [], f"http{'s' * bool(tls)}://127.0.0.1:{web.server_port}"
        web.handle_error = lambda *_: None  # clients leave early
        if tls:
            web.socket = tls.wrap_socket(web.socket, server_side=True)
        threading.Thread(target=web.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield web
        finally:
            web.shutdown()
