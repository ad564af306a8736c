"""What live video takes a source for, and whom it trusts. All servers are the tests' own, on the loopback interface."""

import base64
import os
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import av
import certifi
import numpy as np
import pytest
from helpers.recordings import (
    FRAGMENTED,
    RATE,
    Files,
    compressed,
    cut_before_key_frame,
    encoded,
    gray,
    joined,
    numbers,
    thermal,
    web_server,
    write_bag,
    write_two_tracks,
)

from crossfade.core.errors import UserError
from crossfade.media.video import connection, decoding, live_writer
from crossfade.media.video.certificates import authorities_file
from crossfade.media.video.live import LiveVideo
from crossfade.media.video.live_writer import LiveFileWriter, StreamWriter
from crossfade.media.video.reader import open_frames

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error::UserWarning")]

FRAMES = [gray(k) for k in range(20)]


def read(source, **options):
    with LiveVideo(source, **options) as video:
        return [frame for frame, _ in video]


@pytest.fixture
def piped(monkeypatch):
    """Returns a function that sends bytes to standard input, and returns its name."""
    source, sink = os.pipe()

    def write(data):
        with suppress(BrokenPipeError), open(sink, "wb") as pipe:  # noqa: PTH123 (a descriptor)
            pipe.write(data)

    with open(source) as stdin:  # noqa: PTH123
        monkeypatch.setattr(sys, "stdin", stdin)
        yield lambda data: threading.Thread(target=write, args=(data,), daemon=True).start() or "-"


@pytest.mark.parametrize(
    ("form", "codec", "muxer"),
    [
        ("mpegts", "libx264", None),
        ("h264", "libx264", None),
        ("matroska", "mpeg4", {"live": "1"}),
        ("mp4", "mpeg4", FRAGMENTED),
    ],
)
def test_an_answer_with_a_length_is_a_recording(form, codec, muxer, tmp_path):
    (tmp_path / "a").write_bytes(encoded(FRAMES, form, codec, {"g": "5"}, muxer))
    with web_server(tmp_path) as web, LiveVideo(f"{web.address}/a") as video:
        assert (video.recorded, video.drops) == (True, False)
        assert numbers(frame for frame, _ in video) == [*range(20)]
    assert video.reconnections == 0


@pytest.mark.parametrize(("form", "muxer"), [("mpegts", None), ("h264", None), ("mp4", FRAGMENTED)])
def test_a_recording_without_a_duration_that_breaks_off_is_an_error(form, muxer, tmp_path):
    class Half(Files):
        def copyfile(self, source, connection):
            connection.write((data := source.read())[: len(data) // 2])

    noise = np.random.default_rng(0).integers(0, 256, (60, 48, 64, 3), np.uint8)
    (tmp_path / "a").write_bytes(encoded(noise, form, options={"g": "5"}, muxer=muxer))
    with web_server(tmp_path, handler=Half) as web, pytest.raises(UserError, match="so the results are incomplete"):
        read(f"{web.address}/a")


def test_an_mp4_that_needs_seeking_is_read_or_has_to_be_downloaded(tmp_path):
    noise = np.random.default_rng(0).integers(0, 256, (40, 48, 64, 3), np.uint8)
    (tmp_path / "a.mp4").write_bytes(encoded(noise, "mp4"))
    with web_server(tmp_path) as web:
        try:
            outcome = len(read(f"{web.address}/a.mp4"))
        except UserError as error:
            outcome = str(error)
    assert outcome == 40 or "download it and give the file" in outcome


@pytest.mark.parametrize("flags", ["frag_keyframe+empty_moov", "frag_keyframe"])
def test_fragmented_mp4_of_unknown_length_is_live(flags, piped):
    with LiveVideo(piped(encoded(FRAMES, "mp4", options={"g": "5"}, muxer={"movflags": flags}))) as video:
        positions = [position for _, position in video if not time.sleep(0.2)]
    assert (video.recorded, video.drops, positions[-1].index) == (False, True, 19)
    assert len(positions) < 15


def test_a_fast_consumer_gets_the_frames_of_a_fragment_that_arrives_at_once(piped):
    assert len(read(piped(encoded(FRAMES, "mp4", muxer=FRAGMENTED)))) >= 15


def test_live_frames_keep_their_own_sizes(piped, caplog):
    frames = read(piped(joined((5, (24, 32)), (5, (64, 48)), options={"flags": "+ildct+ilme"})), drop_frames=False)
    assert [frame.shape[:2] for frame in frames] == [(24, 32)] * 5 + [(64, 48)] * 5
    assert "standard input changes between 32x24 and 48x64" in caplog.text


def test_the_range_of_a_thermal_camera_follows_the_stream(piped, caplog):
    frames = read(piped(encoded(thermal(250, drift=4), "nut", "ffv1", stored="gray16le")), drop_frames=False)
    assert [(frames[k].min(), frames[k].max()) for k in (1, 249)] == [(0, 255), (round(255 * 396 / 1152), 255)]
    assert caplog.text.count("black and white follow the values of the latest 100 frames") == 1


@pytest.mark.parametrize("codec", ["libx264", "mpeg4"])
def test_a_pipe_is_read_from_its_first_key_frame(codec, piped, caplog):
    assert numbers(read(piped(cut_before_key_frame(codec)), drop_frames=False)) == [*range(30, 45)]
    assert "left out the 25 frames before its first key frame" in caplog.text


def test_tags_of_a_stream_need_not_be_utf_8(piped):
    data = encoded(FRAMES, "matroska", title="Strasse").replace(b"Strasse", b"Stra\xdfe ")
    assert len(read(piped(data), drop_frames=False)) == 20


def test_a_track_of_a_stream_can_be_chosen(tmp_path, caplog):
    write_two_tracks(tmp_path / "a.mkv")
    with web_server(tmp_path) as web:
        assert [numbers(read(f"{web.address}/a.mkv{track}"))[0] for track in ("", "#1")] == [10, 40]
    assert caplog.text.count("has the video tracks #0 (64x48), #1 (64x48): #0 is read") == 1


def test_a_bag_is_not_read_as_a_stream(piped, tmp_path):
    noise = np.random.default_rng(0).integers(0, 256, (20, 48, 64, 3), np.uint8)
    bag = write_bag(tmp_path / "a.bag", {"/front": [compressed(image, "jpeg") for image in noise]})
    with web_server(tmp_path) as web:
        for source in (piped(bag.read_bytes()), f"{web.address}/a.bag#/front"):
            with pytest.raises(UserError, match="is a ROS bag, which cannot be read as a stream"):
                read(source)


def test_a_device_that_has_no_frame_ready_is_asked_again(monkeypatch):
    class Impatient:
        """Like AVFoundation, it does not wait for a frame."""

        def __init__(self, container):
            self.packets, self.calls = iter([*container.demux(video=0)]), 0

        def demux(self, *_):
            for packet in self.packets if (calls := self.calls) % 3 == 0 else ():
                yield packet
                if not packet.size:
                    return
                break
            self.calls = calls + 1
            raise av.BlockingIOError(11, "Resource temporarily unavailable")

    with av.open("testsrc2=s=64x48:r=30:d=0.4", format="lavfi") as container:
        decoder = decoding.Decoder(Impatient(container), container.streams.video[0])
        assert (len([*decoder]), decoder.broken) == (12, False)


def test_an_earlier_recording_is_kept_under_another_name(tmp_path, caplog):
    for k in (10, 20, 30):
        with LiveFileWriter(tmp_path / "out.mp4", RATE) as writer:
            writer.add(gray(k), 0)
    found = {file.name: numbers(open_frames(file)) for file in tmp_path.iterdir()}
    assert found == {"out-1.mp4": [10], "out-2.mp4": [20], "out.mp4": [30]}
    assert f"the earlier recording is kept as {tmp_path / 'out-2.mp4'}" in caplog.text


@pytest.mark.timeout(30, method="thread")  # FFmpeg would not return to a signal handler
@pytest.mark.parametrize("scheme", ["rtsp", "rtsps", "rtmp"])
def test_a_silent_receiver_is_given_up(scheme, monkeypatch):
    monkeypatch.setattr(live_writer, "READ_TIMEOUT", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(UserError, match="cannot be written"):
        StreamWriter(f"{scheme}://127.0.0.1:{silent.getsockname()[1]}/a/b", RATE).add(gray(0), 0)


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    """A folder with a trusted certificate, a trusted one for another name, and an unknown one; and trusted.pem."""
    if shutil.which("openssl") is None:
        pytest.skip("needs the program openssl")
    folder = tmp_path_factory.mktemp("certificates")
    for name, host in {"good": "IP:127.0.0.1", "misnamed": "DNS:other.test", "unknown": "IP:127.0.0.1"}.items():
        command = (
            f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout {name}.key "
            f"-out {name}.pem -subj /CN={name} -addext subjectAltName={host}"
        )
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    (folder / "trusted.pem").write_text((folder / "good.pem").read_text() + (folder / "misnamed.pem").read_text())
    return folder


@pytest.fixture
def tls(certificates, monkeypatch):
    """Trusts trusted.pem, and returns a function that makes the context of a server with a certificate."""
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates / "trusted.pem"))

    def context(name):
        made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        made.load_cert_chain(certificates / f"{name}.pem", certificates / f"{name}.key")
        return made

    return context


LISTENER = """
import socket, ssl, sys
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
for name in sys.argv[1:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(name + ".pem", name + ".key")
    try:
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            print(len(connection.recv(99)), flush=True)
    except OSError:
        print(0, flush=True)
"""


@contextmanager
def listener(folder, names):
    """A process that shows one certificate after another, and prints how many bytes each client then sends.

    PyAV 18 lets no thread run while it connects an output.
    """
    with subprocess.Popen([sys.executable, "-Sc", LISTENER, *names], cwd=folder, stdout=subprocess.PIPE) as process:
        try:
            yield lambda: int(process.stdout.readline())
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("scheme", "writes"), [("https", False), ("rtsps", False), ("rtmps", False), ("rtsps", True), ("rtmps", True)]
)
def test_only_a_verified_server_is_sent_anything(scheme, writes, certificates, tls):
    with listener(certificates, ("good", "misnamed", "unknown")) as printed:
        address, reached = f"{scheme}://ann:hunter2@127.0.0.1:{printed()}/a/b", []
        for _ in range(3):
            with pytest.raises(UserError, match=r"its certificate must be valid .* SSL_CERT_FILE"):
                StreamWriter(address, RATE).add(gray(0), 0) if writes else read(address)
            reached.append(printed() > 0)
    assert reached == [True, False, False]


def test_a_redirection_to_https_is_verified(tls, tmp_path):
    (tmp_path / "a.ts").write_bytes(encoded(FRAMES))
    with web_server(tmp_path) as plain, web_server(tmp_path, tls("good")) as good:  # noqa: SIM117
        with web_server(tmp_path, tls("unknown")) as unknown:
            assert len(read(f"{plain.address}/to/{good.address}/a.ts")) == 20
            with pytest.raises(UserError, match="cannot be read"):
                read(f"{plain.address}/to/{unknown.address}/a.ts")
    assert not unknown.asked


def playlist(path, *parts):
    lines = "".join(f"#EXTINF:{20 / RATE},\n{part}\n" for part in parts)
    path.write_text(f"#EXTM3U\n#EXT-X-VERSION:4\n#EXT-X-TARGETDURATION:2\n{lines}#EXT-X-ENDLIST\n")


def test_the_parts_of_a_playlist_are_verified(tls, tmp_path, caplog):
    class Guarded(Files):
        def do_GET(self):  # noqa: N802
            if self.headers["Authorization"] == f"Basic {base64.b64encode(b'ann:hunter2').decode()}":
                return super().do_GET()
            self.send_response(401)
            self.send_header("WWW-Authenticate", 'Basic realm="a"')
            return self.end_headers()

    (tmp_path / "day").mkdir()
    (tmp_path / "day/a.ts").write_bytes(encoded(FRAMES))
    with web_server(tmp_path, tls("good"), Guarded) as good, web_server(tmp_path, tls("unknown")) as unknown:
        playlist(tmp_path / "day/own.m3u8", "a.ts")
        playlist(tmp_path / "other.m3u8", f"{unknown.address}/day/a.ts")
        address = good.address.replace("//", "//ann:hunter2@")
        assert numbers(read(f"{address}/to//day/own.m3u8")) == [*range(20)]
        for source in (f"{address}/other.m3u8", f"{unknown.address}/day/own.m3u8"):
            with pytest.raises(UserError, match="certificate verify failed"):
                read(source)
    assert not unknown.asked
    assert "hunter2" not in caplog.text


def test_without_a_file_of_ones_own_the_systems_authorities_are_trusted(certificates, tls, tmp_path, monkeypatch):
    (tmp_path / "a.ts").write_bytes(encoded(FRAMES))
    monkeypatch.delenv("SSL_CERT_FILE")
    bundle = Path(authorities_file()).read_text(encoding="utf-8")
    assert bundle.count("BEGIN CERTIFICATE") > 50
    (tmp_path / "bundle.pem").write_text(bundle + (certificates / "good.pem").read_text(), encoding="utf-8")
    with web_server(tmp_path, tls("good")) as web:
        with pytest.raises(UserError, match="its certificate must be valid"):
            read(f"{web.address}/a.ts")
        paths = ssl.get_default_verify_paths()
        monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths._replace(cafile=None))
        monkeypatch.setattr(certifi, "where", lambda: str(tmp_path / "bundle.pem"))
        assert len(read(f"{web.address}/a.ts")) == 20


def test_a_file_of_certificates_that_is_missing_is_named(tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "gone.pem"))
    with pytest.raises(UserError, match=r"SSL_CERT_FILE is .*gone\.pem, which is not a PEM file"):
        connection.Connector("https://127.0.0.1:1/a", (1, 1))
    connection.Connector("rtsp://127.0.0.1:1/a", (1, 1))
