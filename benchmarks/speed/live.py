"""Live video, by default of 1280x720 pixels.

As a command, ``python -m benchmarks.speed live [--model MODEL] [--size 720 1280]`` sends H.264 at 30 frames a second
over the loopback interface, lets `predict` stream the overlay back, and prints the delay and the dropped frames.

`rows` measures the time from a decoded frame to the overlay video, with optical flow where it is used.
"""

import argparse
import bisect
import io
import itertools
import socket
import statistics
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from fractions import Fraction
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import av
import cv2
import numpy as np

from benchmarks.measure import compared, cost, median_and_range
from benchmarks.tables import print_table
from crossfade.cli.command import keep_freed_memory
from crossfade.core.threads import prefetched
from crossfade.data import visualization
from crossfade.data.dataset import fitted_size
from crossfade.datasets.renderer.render import render_video
from crossfade.inference.export import export, with_onnx_runtime
from crossfade.inference.exported import load_exported
from crossfade.inference.predict import Request, predict_video
from crossfade.inference.runner import frame_logits
from crossfade.inference.runtimes import missing_packages
from crossfade.inference.stream import optical_flow_for, prepared, stream
from crossfade.media.video.writer import VideoWriter
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.base import upsample
from crossfade.pipeline.named_models import load_named_model

SIZE, SHOWN = (288, 384), (720, 1280)
FRAMES, RATE = 12, 30
LEAD_IN = 1.0
"""Seconds that are not measured, because the frames that FFmpeg has read to probe a stream arrive all at once."""
MODEL = "street-lite0"
"""Its weights, because those of an untrained network would give every pixel a class of its own."""


def rows() -> list[dict[str, Any]]:
    """Milliseconds for each frame, with as many threads as this process has."""
    found = []
    for temporal, name in (("none", "lite0"), ("fusion", "lite0 with fusion")):
        ours, plain = cost(_video, temporal, True), cost(_video, temporal, False)
        found.append(
            compared(f"{name}, 1280x720, flow included", ours, "torch, enlarged logits", plain, "ms", 1000 / FRAMES)
        )
    return found


def _video(temporal: str, fast: bool) -> Callable[[], object]:
    """Prepare a prediction as `crossfade predict` makes it; or in torch, with each frame's logits at its full size."""
    model = load_named_model(MODEL)
    config = VideoNetworkConfig.model_validate(model.description["model"] | {"temporal": temporal})
    network = build_video_network(config.untrained(), len(model.classes)).eval()
    network.frame.load_state_dict(model.network.frame.state_dict())
    frames = _frames()
    optical_flow = optical_flow_for(network, None, "cpu")
    graphs = with_onnx_runtime(network, fitted_size(SHOWN, SIZE)) if fast else None

    def plain() -> Any:
        state = network.stream()
        for image, tensor, displacement in prefetched(prepared(frames, SIZE, optical_flow), 3):
            logits = frame_logits(state, tensor, displacement, "cpu")
            yield image, upsample(logits, SHOWN).argmax(1)[0].numpy().astype(np.uint8)

    def work() -> None:
        with TemporaryDirectory() as folder, ExitStack() as stack:
            writer = stack.enter_context(VideoWriter(Path(folder, "out.mp4"), 12.0))
            if graphs is None:
                pairs = plain()
            else:
                segmented = stack.enter_context(closing(stream(graphs, frames, SIZE, optical_flow)))
                pairs = ((found.frame, found.labels) for found in prefetched(segmented, 2))
            for image, labels in pairs:
                writer.add(visualization.overlay(image, labels, model.colors))

    return work


def _frames(size: tuple[int, int] = SHOWN) -> list[np.ndarray]:
    video = render_video((3, 0), "camera", FRAMES, SIZE, 12.0, (1,))
    return [cv2.resize(rendered.image, size[::-1]) for rendered in video]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--model", default=MODEL)
    parser.add_argument("--size", type=int, nargs=2, default=SHOWN, metavar=("H", "W"), help="of the stream")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3.0, help="of each run")
    options = parser.parse_args()
    keep_freed_memory()
    with TemporaryDirectory() as temporary:
        folder, model = Path(temporary), load_named_model(options.model)
        size = options.size[0], options.size[1]
        clip = _camera_clip(folder / "camera.mp4", size)
        export(model, "onnx", folder / "float.onnx", size=fitted_size(size, model.size))
        export(model, "onnx", folder / "int8.onnx", int8=[clip])
        floats, int8 = (load_exported(folder / f"{name}.onnx").with_steady(False) for name in ("float", "int8"))
        request = Request("", floats, "", device="cpu", reconnect=0)
        fastest = "ONNX Runtime" if missing_packages("openvino") else "OpenVINO"
        requests = {
            "float, ONNX Runtime, `--no-drop-frames`": replace(request, drop_frames=False),
            "float, ONNX Runtime": request,
            f"int8, {fastest}": replace(request, model=int8),
            f"int8, {fastest}, `--steady`": replace(request, model=int8.with_steady(True)),
        }
        runs = [[_run(each, clip, options.seconds) for each in requests.values()] for _ in range(options.runs)]
    columns = {name: zip(*(run[k] for run in runs), strict=True) for k, name in enumerate(requests)}
    table = [[name, *(median_and_range(values, 0) for values in each)] for name, each in columns.items()]
    print_table(["network", "frames dropped, %", "median delay, ms", "delay of the last frame, ms"], table)


def _camera_clip(path: Path, size: tuple[int, int]) -> Path:
    """Encode the frames as a network camera does: H.264 without frames that refer to later ones."""
    with av.open(path, "w") as container:
        stream = container.add_stream("libx264", RATE, {"preset": "veryfast", "tune": "zerolatency"})
        stream.height, stream.width = size
        for frame in (*map(av.VideoFrame.from_ndarray, _frames(size)), None):
            container.mux(stream.encode(frame))
    return path


def _run(request: Request, clip: Path, seconds: float) -> tuple[float, float, float]:
    """Return the percentage of dropped frames, the median delay and the last delay, in milliseconds.

    A delay is the time from sending a frame to receiving its overlay.
    """
    with ExitStack() as stack:
        threads = stack.enter_context(ThreadPoolExecutor(2))
        camera, viewer = (stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2))
        video, out = (f"tcp://127.0.0.1:{server.getsockname()[1]}" for server in (camera, viewer))
        for server in (camera, viewer):
            server.settimeout(120)
        viewing = threading.Event()
        sending = threads.submit(_send, camera, clip, viewing, LEAD_IN + seconds)
        receiving = threads.submit(_receive, viewer, viewing)
        predict_video(replace(request, video=video, out=out), progress=False)
        sent, received = sending.result(), receiving.result()
    last = received[-1][0]  # the last frame is never dropped, so frames are counted back from it
    count = round(seconds * RATE)
    numbered = [(round((stamp - last) * RATE) - 1, arrival) for stamp, arrival in received]
    delays = [1000 * (arrival - sent[k]) for k, arrival in numbered if k >= -count]
    return 100 * (1 - len(delays) / count), statistics.median(delays), delays[-1]


def _send(server: socket.socket, clip: Path, viewing: threading.Event, seconds: float) -> list[float]:
    """Send a clip in a loop, for `seconds` after the first overlay has arrived; return when each frame was sent."""
    sent: list[float] = []
    with server.accept()[0] as connection, connection.makefile("wb", buffering=0) as file, av.open(clip) as source:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        packets = [(bytes(packet), packet.is_keyframe) for packet in source.demux(video=0) if packet.size]
        with av.open(file, "w", format="mpegts", container_options={"flush_packets": "1"}) as container:
            stream, start = container.add_stream_from_template(source.streams.video[0]), time.monotonic()
            left = round(seconds * RATE)
            for k, (data, is_key) in enumerate(itertools.cycle(packets)):
                packet = av.Packet(data)
                packet.stream, packet.time_base, packet.is_keyframe = stream, Fraction(1, RATE), is_key
                packet.pts = packet.dts = k
                sent.append(start + k / RATE)
                time.sleep(max(0.0, sent[-1] - time.monotonic()))
                container.mux(packet)
                left -= viewing.is_set()
                if not left:
                    break
    return sent


def _receive(server: socket.socket, viewing: threading.Event) -> list[tuple[float, float]]:
    """Return the time stamp of each frame of a stream, and the time at which its last byte arrived."""
    data, sizes, arrivals = io.BytesIO(), [], []
    try:
        with server.accept()[0] as connection:
            while chunk := connection.recv(1 << 20):
                viewing.set()
                arrivals.append(time.monotonic())
                data.write(chunk)
                sizes.append(data.tell())
    finally:
        viewing.set()
    data.seek(0)
    with av.open(data) as container:
        frames = [(float(p.pts * p.time_base), p.pos + p.size) for p in container.demux(video=0) if p.size]
    return [(stamp, arrivals[bisect.bisect_left(sizes, end)]) for stamp, end in frames]


if __name__ == "__main__":
    main()
