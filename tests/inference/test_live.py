"""Live video, from and to servers on the loopback interface and pipes that the tests set up."""

import base64
import io
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from itertools import islice, takewhile
from pathlib import Path

import av
import numpy as np
import pytest
from helpers.toy_network import ToyFrame
from helpers.toy_video import SPACE

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.media.video import live
from crossfade.media.video.addresses import parse_input, shown
from crossfade.media.video.live import LiveVideo
from crossfade.media.video.live_writer import LiveFileWriter, StreamWriter
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.slow

SIZE, RATE = (48, 64), 30
needs_ffmpeg = pytest.mark.skipif(shutil.which("ffmpeg") is None, reason="needs the program ffmpeg")


@pytest.fixture(autouse=True)
def model(monkeypatch):
    network = VideoNetwork(ToyFrame(len(SPACE.classes)), NoMemory()).eval()
    toy = Model(network, SIZE, SPACE.name, SPACE.classes, SPACE.colors, {})
    monkeypatch.setattr("crossfade.cli.predict.read_models", lambda _, *names: [name and toy for name in names])
    monkeypatch.setattr(live, "RETRY_INTERVAL", 0.05)
    return toy


def predict(video, out, *options):
    return main(["predict", *map(str, (video, "--out", out, "--runtime", "torch", "--quiet", *options))])


def gray(k):
    return np.full((*SIZE, 3), 4 * k % 256, np.uint8)


def encoded(count):
    """An MPEG-TS stream whose frame k is `gray(k)`."""
    buffer = io.BytesIO()
    with av.open(buffer, "w", format="mpegts") as container:
        stream = container.add_stream(
            "libx264", RATE, {"tune": "zerolatency", "qp": "1", "g": "60", "sc_threshold": "0"}
        )
        stream.height, stream.width = SIZE
        for frame in (*(av.VideoFrame.from_ndarray(gray(k)) for k in range(count)), None):
            container.mux(stream.encode(frame))
    return buffer.getvalue()


def times(video):
    with av.open(video) as container:
        return [frame.time for frame in container.decode(video=0)]


@contextmanager
def server(*sessions):
    """Yield the address of a server that gives one connection after another to these functions, and then closes."""
    listener = socket.create_server(("127.0.0.1", 0))
    listener.settimeout(60)

    def serve():
        with listener:
            for session in sessions:
                with listener.accept()[0] as connection, suppress(ConnectionError):  # the client may leave first
                    session(connection)

    with ThreadPoolExecutor(1) as thread:
        address, served = f"tcp://127.0.0.1:{listener.getsockname()[1]}", thread.submit(serve)
        yield address
        served.result()


def sends(count, then=lambda: None):
    def session(connection):
        connection.sendall(encoded(count))
        then()

    return session


def receives(buffer):
    return lambda connection: shutil.copyfileobj(connection.makefile("rb"), buffer)


@contextmanager
def refusing_port():
    with socket.socket() as bound:  # it does not listen
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_a_slow_consumer_gets_the_newest_frame_and_the_number_of_dropped_ones(model):
    data, taken, sent = encoded(60), threading.Event(), threading.Event()

    def session(connection):
        connection.sendall(data[: len(data) * 3 // 4])
        taken.wait(60)
        connection.sendall(data[len(data) * 3 // 4 :])
        connection.shutdown(socket.SHUT_WR)
        connection.recv(1)  # returns when the client has read everything and closes
        sent.set()

    with server(session) as address:
        results = cf.predict(model, address, reconnect=0)
        first = next(results)
        taken.set()
        sent.wait(60)
        (last,) = results
    assert (first.dropped, last.index, last.dropped) == (0, 59, 58 - first.index)
    assert last.dropped > 5
    assert last.frame.mean() == pytest.approx(4 * 59, abs=2)


def test_a_broken_stream_is_opened_again_and_the_gap_stays_in_the_file(tmp_path, capsys, caplog):
    def late(connection):
        time.sleep(0.5)
        sends(10)(connection)

    with server(sends(10), late) as address:
        options = ("--no-drop-frames", "--reconnect", 0.2, "--labels", tmp_path / "labels", "--beside", "other")
        assert predict(address, tmp_path / "out.mp4", *options) == 0
    output = capsys.readouterr()
    assert "dropped 0 of 20 frames" in output.out
    assert "was interrupted and reconnected once" in output.err
    assert "could not be reconnected" in caplog.text
    gaps = np.diff(times(tmp_path / "out.mp4"))
    assert gaps[9] > 0.5
    assert np.delete(gaps, 9) == pytest.approx([1 / RATE] * 18, abs=0.002)
    assert sorted(file.stem for file in (tmp_path / "labels").iterdir()) == [f"{k:010d}" for k in range(20)]


def test_a_stream_that_falls_silent_counts_as_broken(monkeypatch):
    monkeypatch.setattr(live, "READ_TIMEOUT", 0.3)

    def silent(connection):
        sends(40)(connection)
        connection.recv(1)

    with server(silent, sends(5)) as address, LiveVideo(address, drop_frames=False, reconnect=0.1) as video:
        assert len([*video]) > 40
    assert video.reconnections == 1


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_ctrl_c_leaves_a_playable_file(number, tmp_path, capsys):
    out, labels, ended = tmp_path / "out.mp4", tmp_path / "labels", threading.Event()
    handler = signal.getsignal(number)

    def interrupt():
        wait_until(lambda: len([*labels.glob("[0-9]*.png")]) > 20)
        os.kill(os.getpid(), number)
        ended.wait(60)

    with server(sends(40, then=interrupt)) as address:
        status = predict(address, out, "--no-drop-frames", "--labels", labels)
        ended.set()
    assert status == 0
    assert len([*open_frames(out)]) == len([*labels.iterdir()]) > 20
    assert signal.getsignal(number) is handler


def test_a_recording_plays_while_it_is_written(tmp_path):
    with LiveFileWriter(tmp_path / "out.mp4", RATE) as writer:
        for k in range(40):
            writer.add(gray(k), k / RATE)
        shutil.copy(tmp_path / "out.mp4", tmp_path / "crashed.mp4")
    assert len(times(tmp_path / "crashed.mp4")) >= 30


@pytest.mark.parametrize("kind", ["pipe", "file"])
def test_standard_input_and_output(kind, tmp_path, monkeypatch, capfdbinary):
    if kind == "pipe":
        source, sink = os.pipe()
        os.write(sink, encoded(12))
        os.close(sink)
    else:  # a recording loses no frame by default, and may have its index at the end
        with VideoWriter(source := tmp_path / "in.mp4", RATE) as writer:
            for k in range(12):
                writer.add(gray(k))
    with open(source) as stdin:  # noqa: PTH123 (it may be a descriptor)
        monkeypatch.setattr(sys, "stdin", stdin)
        assert predict("-", "-", *(["--no-drop-frames"] if kind == "pipe" else [])) == 0
    output = capfdbinary.readouterr()
    assert len(output.out) % 188 == 0  # nothing but packets of MPEG-TS
    assert len(times(io.BytesIO(output.out))) == 12
    assert b"dropped 0 of 12 frames" in output.err


def test_a_recording_that_loses_frames_gets_a_note(tmp_path, capsys):
    with server(sends(300)) as address:
        assert predict(address, tmp_path / "out.mp4", "--reconnect", 0) == 0
    assert "if it is a recording, add --no-drop-frames" in capsys.readouterr().err


def test_a_file_on_a_web_server_is_read_whole_and_once(model, tmp_path):
    with VideoWriter(tmp_path / "in.mp4", RATE) as writer:
        for k in range(12):
            writer.add(gray(k))
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as web:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        try:
            results = [*cf.predict(model, f"http://127.0.0.1:{web.server_port}/in.mp4")]
        finally:
            web.shutdown()
    assert [result.index for result in results] == [*range(12)]


def test_a_recording_that_breaks_off_is_an_error_and_its_beginning_is_kept(tmp_path, capsys):
    with av.open(tmp_path / "in.mp4", "w", container_options={"movflags": "faststart"}) as container:
        stream = container.add_stream("mpeg4", RATE)
        stream.height, stream.width = SIZE
        noise = np.random.default_rng(0).integers(0, 256, (60, *SIZE, 3), np.uint8)
        for frame in (*map(av.VideoFrame.from_ndarray, noise), None):
            container.mux(stream.encode(frame))
    data = (tmp_path / "in.mp4").read_bytes()

    def half(connection):
        connection.recv(4096)
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(data) + data[: len(data) // 2])

    with server(half) as address:
        assert predict(address.replace("tcp", "http") + "/in.mp4", tmp_path / "out.mp4") == 2
    assert "of its 2.0 s, so the results are incomplete" in capsys.readouterr().err
    assert 5 < len(times(tmp_path / "out.mp4")) < 40


def test_frames_are_sent_as_a_stream_no_faster_than_they_play(model):
    received, start = io.BytesIO(), time.monotonic()
    with server(receives(received)) as address:
        assert len([*cf.predict(model, [gray(k) for k in range(7)], out=address)]) == 7
    assert time.monotonic() - start > 6 / 12
    assert np.diff(times(io.BytesIO(received.getvalue()))) == pytest.approx([1 / 12] * 6, abs=0.002)


def test_a_receiver_that_restarts_gets_the_video_again(caplog):
    received = io.BytesIO()
    with server(lambda connection: connection.recv(1), receives(received)) as address:  # noqa: SIM117
        with StreamWriter(address, RATE, paced=True) as writer:
            for k in range(60 * RATE):
                writer.add(gray(k), k / RATE)
                if "was reconnected after" in caplog.text:
                    break
    assert times(io.BytesIO(received.getvalue()))


def rtsp_camera(connection):
    """Answer as a network camera does: ask for a password, and send H.264 from between two key frames on."""
    requests, login = connection.makefile("rb"), base64.b64encode(b"ann:hunter2").decode()
    sdp = "v=0\r\ns=camera\r\nt=0 0\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\na=control:video\r\n"
    answers = {
        "DESCRIBE": f"Content-Length: {len(sdp)}\r\n\r\n{sdp}",
        "SETUP": "Session: 1\r\nTransport: RTP/AVP/TCP;unicast;interleaved=0-1\r\n\r\n",
    }
    while request := b"".join(takewhile(bytes.strip, requests)).decode():
        verb, number = request.split()[0], re.search(r"CSeq: \d+", request)[0]
        if login not in request:
            connection.sendall(f'RTSP/1.0 401 No\r\n{number}\r\nWWW-Authenticate: Basic realm="a"\r\n\r\n'.encode())
            continue
        connection.sendall((f"RTSP/1.0 200 OK\r\n{number}\r\n" + answers.get(verb, "\r\n")).encode())
        if verb == "PLAY":
            with av.open(io.BytesIO(encoded(80))) as clip:
                frames = [bytes(packet) for packet in clip.demux() if packet.size][5:]
            units = [(k, unit) for k, frame in enumerate(frames) for unit in re.split(b"\0?\0\0\1", frame)[1:]]
            for sequence, (k, unit) in enumerate(units):
                rtp = struct.pack("!BBHII", 128, 96, sequence, k * 90000 // RATE, 1) + unit
                connection.sendall(struct.pack("!cBH", b"$", 0, len(rtp)) + rtp)
            return


def test_a_network_camera_with_a_password(model):
    with server(rtsp_camera) as address:
        address = address.replace("tcp://", "rtsp://ann:hunter2@") + "/live"
        results = [*cf.predict(model, address, drop_frames=False, reconnect=0)]
    assert [result.frame.mean() for result in results[:15]] == pytest.approx(
        [gray(k).mean() for k in range(60, 75)], abs=2
    )


@needs_ffmpeg
@pytest.mark.parametrize(("scheme", "form"), [("http", "mpjpeg"), ("rtmp", "flv")])
def test_ffmpeg_as_the_server(scheme, form, model):
    with refusing_port() as port:
        address = f"{scheme}://127.0.0.1:{port}/live/camera"
    source = ["-re", "-f", "lavfi", "-i", "testsrc2=s=64x48:r=30"]
    with subprocess.Popen(
        ["ffmpeg", "-v", "quiet", "-nostdin", *source, "-f", form, "-listen", "1", address]
    ) as ffmpeg:
        results = []

        def read():
            with suppress(UserError):  # FFmpeg does not listen yet
                results.extend(islice(cf.predict(model, address), 5))
            return results

        try:
            wait_until(read)
        finally:
            ffmpeg.kill()
    assert [result.labels.shape for result in results] == [SIZE] * 5


@pytest.mark.parametrize("scheme", ["rtsp", "http", "rtmp", "rtsb"])
def test_passwords_reach_no_message(scheme, model, tmp_path, capfd, caplog):
    with refusing_port() as port:
        address = f"{scheme}://ann:hunter2@127.0.0.1:{port}/hunter2?password=hunter2"
        assert predict(address, tmp_path / "out.mp4") == 2
        for video, out in ((address, None), (Path(address), None), ([gray(0)], address)):
            with pytest.raises(UserError) as caught:
                next(cf.predict(model, video, out=out))
            assert "hunter2" not in "".join(traceback.format_exception(caught.value))
    output = "".join(capfd.readouterr()) + caplog.text
    assert "hunter2" not in output
    assert ("did you mean 'rts" if scheme == "rtsb" else f"{scheme}://127.0.0.1:{port}/… cannot be read") in output
    assert not [*tmp_path.iterdir()]


@pytest.mark.parametrize("password", ["a@secret", "a/secret", "12/secret", "a#secret", "a?secret", "a secret"])
def test_a_password_with_special_characters_is_hidden(password):
    assert shown(f"rtsp://ann:{password}@camera") in ("rtsp://camera", "rtsp://…")


def test_a_number_is_a_camera_unless_a_folder_has_that_name(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("1").mkdir()
    assert [parse_input(video) for video in ("0", "1", 1, "/dev/video2", "a:b.mp4")] == [
        "0", Path("1"), "1", "/dev/video2", Path("a:b.mp4"),
    ]  # fmt: skip


@pytest.mark.skipif(sys.platform != "linux", reason="cameras are opened with Video4Linux")
def test_a_camera_is_opened_as_a_device(model, monkeypatch):
    real = av.open

    def fake_camera(file, format, **options):
        assert (file, format) == ("/dev/video3", "v4l2")
        return real("testsrc2=s=64x48:r=30,format=yuyv422,realtime", format="lavfi")

    monkeypatch.setattr(av, "open", fake_camera)
    indices = [result.index for result in islice(cf.predict(model, 3), 3)]
    assert indices == sorted(set(indices))
    assert len(indices) == 3
