"""Reading and writing of videos: what was written is read, and what cannot be read is refused with a sentence."""

import os
import re
import shutil
import struct
import subprocess
import sys
import wave
from fractions import Fraction
from pathlib import Path

import av
import cv2
import numpy as np
import pytest

from crossfade.core.errors import UserError
from crossfade.media.video.folder import frame_files
from crossfade.media.video.reader import FileFrames, FolderFrames, open_frames
from crossfade.media.video.source import Clock
from crossfade.media.video.writer import BROWSER_CODEC, VideoWriter

ROOT = Path(__file__).resolve().parents[2]


def picture(k: int, size: tuple[int, int] = (48, 64)) -> np.ndarray:
    """A flat picture whose red tells the frame; the upper left quarter is blue."""
    image = np.zeros((*size, 3), np.uint8)
    image[..., 0] = 10 * k
    image[: size[0] // 2, : size[1] // 2] = (0, 0, 255)
    return image


def write_video(path: Path, frames: int = 12, size: tuple[int, int] = (48, 64), **options) -> Path:
    with VideoWriter(path, 10.0, **options) as writer:
        for k in range(frames):
            writer.add(picture(k, size))
    return path


def write_folder(folder: Path, numbers: list[int], suffix: str = ".png") -> Path:
    folder.mkdir()
    for k in numbers:
        cv2.imwrite(str(folder / f"frame{k}{suffix}"), cv2.cvtColor(picture(k), cv2.COLOR_RGB2BGR))
    return folder


def reds(frames) -> list[int]:
    return [round(float(frame[-8:, -8:, 0].mean()) / 10) for frame in frames]


@pytest.mark.parametrize("codec", ["mp4v", BROWSER_CODEC])
def test_video_is_read_as_it_was_written(tmp_path, codec):
    video = open_frames(write_video(tmp_path / "a.mp4", codec=codec))
    assert isinstance(video, FileFrames)
    assert (video.count, video.size, video.rate) == (12, (48, 64), pytest.approx(10))
    assert reds(video) == list(range(12))
    assert reds(video) == list(range(12))  # again from the start
    frame = next(iter(video))
    assert frame[4, 4].tolist() == pytest.approx([0, 0, 255], abs=30)  # RGB, not BGR


def test_odd_sizes_lose_one_row_and_column(tmp_path):
    assert open_frames(write_video(tmp_path / "a.mp4", 3, (49, 65))).size == (48, 64)


def test_nothing_appears_when_writing_fails(tmp_path):
    def fail() -> None:
        with VideoWriter(tmp_path / "a.mp4", 10.0) as writer:
            writer.add(picture(0))
            raise RuntimeError

    with pytest.raises(RuntimeError):
        fail()
    assert not list(tmp_path.iterdir())


def test_existing_video_is_kept_if_writing_fails(tmp_path):
    before = write_video(tmp_path / "a.mp4").read_bytes()

    def mix() -> None:
        with VideoWriter(tmp_path / "a.mp4", 10) as writer:
            writer.add(picture(0))
            writer.add(picture(0, (24, 32)))

    with pytest.raises(ValueError, match="32x24 frame in a 64x48 video"):
        mix()
    assert (tmp_path / "a.mp4").read_bytes() == before
    assert [file.name for file in tmp_path.iterdir()] == ["a.mp4"]


def test_only_mp4_is_written(tmp_path):
    with pytest.raises(UserError, match=r"must end in \.mp4"):
        VideoWriter(tmp_path / "a.avi", 10)


def flag_rotation(path: Path, a: int = 0, b: int = 1, c: int = -1, d: int = 0) -> Path:
    """Write a matrix into the header of an mp4, as phones do; by default a quarter turn."""
    content = bytearray(path.read_bytes())
    start = content.index(b"tkhd") + 4
    version = content[start]
    matrix = start + (52 if version else 40)
    content[matrix : matrix + 36] = struct.pack(">9i", a << 16, b << 16, 0, c << 16, d << 16, 0, 0, 0, 1 << 30)
    path.write_bytes(content)
    return path


def test_rotation_flag_is_obeyed(tmp_path):
    video = open_frames(flag_rotation(write_video(tmp_path / "a.mp4")))
    assert video.size == (64, 48)
    first = next(iter(video))
    assert first.shape == (64, 48, 3)
    assert first[4, -4, 2] > 200  # the upper left corner has gone to the upper right
    assert first[4, 4, 2] < 60


@pytest.mark.parametrize(
    ("matrix", "corner"), [((-1, 0, 0, 1), (4, -4)), ((1, 0, 0, -1), (-4, 4)), ((0, 1, 1, 0), (4, 4))]
)
def test_mirrored_videos_are_not_turned(tmp_path, matrix, corner):
    """Front cameras mirror their videos by the same matrix. The blue corner begins at the upper left."""
    first = next(iter(open_frames(flag_rotation(write_video(tmp_path / "a.mp4"), *matrix))))
    places = [(row, column) for row in (4, -4) for column in (4, -4) if first[row, column, 2] > 200]
    assert places == [corner]


def test_sound_may_be_longer_than_a_video_that_was_cut(tmp_path):
    """Cutting without encoding keeps frames that are not shown. An edit list says so; the file lasts as its sound."""
    content = write_video(tmp_path / "a.mp4").read_bytes()
    scale, edit = 1000, content.index(b"elst") + 12
    shown = bytearray(content)
    shown[edit : edit + 8] = struct.pack(">Ii", scale // 2, 0)
    (tmp_path / "a.mp4").write_bytes(shown)
    assert len(list(open_frames(tmp_path / "a.mp4"))) == 5


def test_a_missing_end_is_mentioned(tmp_path, caplog):
    path = write_container(tmp_path / "a.mkv", 24, 6.0)
    assert len(list(open_frames(path))) == 24
    assert not caplog.records
    frames = len(list(open_frames(truncate(path, 0.5))))
    assert 0 < frames < 18
    assert "a.mkv should last 4.0 s, and its last frame is at" in caplog.text


def test_folders_are_read_in_natural_order(tmp_path):
    folder = write_folder(tmp_path / "f", [10, 2, 1])
    (folder / "notes.txt").write_text("no frame")
    video = open_frames(folder)
    assert isinstance(video, FolderFrames)
    assert reds(video) == [1, 2, 10]
    assert [video.name(k) for k in range(3)] == ["frame1", "frame2", "frame10"]
    assert video.count == 3


def test_a_pipe_is_no_file(tmp_path):
    os.mkfifo(tmp_path / "pipe.mp4")
    with pytest.raises(UserError, match=r"pipe.mp4 is neither a file nor a folder: save the video in a file first"):
        open_frames(tmp_path / "pipe.mp4")


@pytest.mark.parametrize(
    "names",
    [
        ["0", "0.05", "0.1", "0.35", "1.0"],
        ["79.763555", "79.81355", "79.9", "80.0"],
        ["1.9", "1.10"],
        ["a.9", "a.10"],
        ["cam2_0.1", "cam2_0.15", "cam2_0.2", "cam2_1.0"],
    ],
)
def test_frames_are_named_by_time_or_counted(tmp_path, names):
    """1.10 is no number as programs write them, so that its last part counts frames."""
    for k, name in enumerate(names):
        cv2.imwrite(str(tmp_path / f"{name}.png"), np.full((8, 8, 3), k, np.uint8))
    assert [int(frame.max()) for frame in open_frames(tmp_path)] == list(range(len(names)))


def pictures(folder: Path, names: list[str]) -> Path:
    for k, name in enumerate(names):
        cv2.imwrite(str(folder / name), np.full((8, 8, 3), k, np.uint8))
    return folder


HASH = "png.rf.01234567{}abc"


@pytest.mark.parametrize(
    "photos, others",
    [
        (["a_1.jpg", "a_2.jpg", "a_10.jpg"], ["a_1_mask.png", "a_2_mask.png"]),
        ([f"d_{k}_{HASH.format(k)}.jpg" for k in (1, 2)], [f"d_{k}_{HASH.format(k)}_mask.png" for k in (1, 2)]),
        (["0001TP_006690.png", "0001TP_006720.png"], ["0001TP_006690_L.png", "0001TP_006720_L.png"]),
        (["x_000_019_leftImg8bit.png"], ["x_000_019_gtFine_color.png", "x_000_019_gtFine_labelIds.png"]),
        (["1_Color.png", "2_Color.png"], ["1_Depth.png", "2_Depth.png"]),
        (["rgb_01.png", "rgb_02.png"], ["depth_01.png", "depth_02.png", "mask_01.png"]),
        (["rgb_1.png", "rgb_2.png"], ["albedo_1.png", "albedo_2.png", "curvature_1.png", "curvature_2.png"]),
        (["Image01.png", "Image02.png"], ["DiffCol01.png", "DiffCol02.png", "Depth01.png", "Depth02.png"]),
        (["1.rgba.png", "2.rgba.png"], ["1.distance_to_camera.png", "2.distance_to_camera.png"]),
        (["1.jpg", "2.jpg", "3.jpg"], ["1.png", "3.png"]),
        (["IMG_7.JPG", "IMG_8.JPG"], ["IMG_7_thumb.jpg", "IMG_8_thumb.jpg"]),
        (["1.5.png", "1.75.png", "2.png"], ["1.5.mask.png"]),
        (["a_1.png", "a_2.png", "b_1.png", "b_2.png"], []),
        (["cam2_left_1.png", "cam2_left_2.png"], []),
        (["1_day.png", "2_night.png"], []),
        (["1_mask.png", "2_mask.png"], []),
    ],
)
def test_other_pictures_of_the_same_frames_are_no_frames(tmp_path, photos, others):
    assert frame_files(pictures(tmp_path, photos + others)) == (
        [tmp_path / name for name in photos], sorted(tmp_path / name for name in others)
    )  # fmt: skip


def test_pictures_that_are_left_out_are_named(tmp_path, caplog):
    video = open_frames(pictures(tmp_path, ["a1.jpg", "a2.jpg", "a1_mask.png", "a2_mask.png"]))
    assert (video.count, len(list(video))) == (2, 2)
    assert "left out 2 other pictures of the same frames, first " in caplog.text


def truncate(path: Path, share: float) -> Path:
    path.write_bytes(path.read_bytes()[: int(path.stat().st_size * share)])
    return path


def index_first(path: Path) -> Path:
    """Move the mp4's index before its frames, as streaming services do."""
    moved = path.with_name(f"moved-{path.name}")
    with av.open(str(path)) as source, av.open(str(moved), "w", options={"movflags": "faststart"}) as target:
        stream = target.add_stream_from_template(source.streams.video[0])
        for packet in source.demux():
            if packet.dts is not None:
                packet.stream = stream
                target.mux(packet)
    moved.replace(path)
    return path


@pytest.mark.parametrize("share", [0.7, 0.9])
def test_truncated_video_is_refused_when_opened(tmp_path, share):
    path = truncate(index_first(write_video(tmp_path / "a.mp4")), share)
    with pytest.raises(UserError, match=r"a\.mp4 is truncated"):
        open_frames(path)
    whole = FileFrames(path, partly=True)
    shown = reds(whole)
    assert 1 < len(shown) < 12
    assert shown[:-1] == list(range(len(shown) - 1))  # the last one may be incomplete
    assert re.search(r"a\.mp4 (is truncated|ends after \d+ of its 12 frames)$", whole.notes[0])


@pytest.mark.parametrize("end", [b"moov", b"trak"])
def test_a_recording_whose_end_was_not_written_is_refused(tmp_path, end):
    whole = write_video(path := tmp_path / "a.mp4").read_bytes()
    path.write_bytes(whole[: whole.rindex(end) - 4])  # before its index, or within it
    with pytest.raises(UserError, match=r"a\.mp4 holds no video that can be read: it is truncated"):
        open_frames(path)


def test_sound_only_is_refused(tmp_path):
    with wave.open(str(tmp_path / "a.mp4"), "wb") as sound:
        sound.setparams((1, 2, 8000, 0, "NONE", ""))
        sound.writeframes(bytes(16000))
    with pytest.raises(UserError, match="contains only audio"):
        open_frames(tmp_path / "a.mp4")


def test_other_bad_input_is_refused(tmp_path):
    with pytest.raises(UserError, match="does not exist"):
        open_frames(tmp_path / "nothing.mp4")
    (tmp_path / "empty").mkdir()
    with pytest.raises(UserError, match="contains no frames"):
        open_frames(tmp_path / "empty")
    (tmp_path / "zero.mp4").touch()
    with pytest.raises(UserError, match="is empty"):
        open_frames(tmp_path / "zero.mp4")
    (tmp_path / "words.mp4").write_text("these are only words " * 100)
    with pytest.raises(UserError, match="no video that can be read"):
        open_frames(tmp_path / "words.mp4")


def test_damaged_frames_do_not_end_the_others(tmp_path, caplog):
    folder = write_folder(tmp_path / "f", [1, 2, 3, 4, 5])
    truncate(folder / "frame2.png", 0.6)
    (folder / "frame3.png").write_bytes(b"")
    content = bytearray((folder / "frame5.png").read_bytes())
    content[60:90] = bytes(30)  # found only when it is decoded
    (folder / "frame5.png").write_bytes(content)
    video = open_frames(folder)
    assert [video.name(k) for k in range(3)] == ["frame1", "frame4", "frame5"]
    assert reds(video) == [1, 4, 4]
    assert "left out 2 damaged frames, first: " in caplog.text
    assert "frame5.png is not an image that can be decoded: replace it; the last frame that could be" in caplog.text
    assert not next(video.picked([2]))[2].any()
    assert "replace it; a black frame is used instead" in caplog.text
    for k in (1, 4, 5):
        truncate(folder / f"frame{k}.png", 0.5)
    with pytest.raises(UserError, match=r"frame1\.png is truncated"):
        open_frames(folder)


def test_frames_have_one_size(tmp_path, caplog):
    folder = write_folder(tmp_path / "f", [*range(1, 11)])
    cv2.imwrite(str(folder / "a_logo.png"), picture(3, (24, 32)))
    assert reds(open_frames(folder)) == list(range(1, 11))
    assert "left out 1 picture of another size than the frames, first " in caplog.text
    cv2.imwrite(str(folder / "frame11.png"), picture(3, (24, 32)))
    with pytest.raises(UserError, match=r"a_logo\.png is 32x24 but most frames are 64x48: resize all frames"):
        open_frames(folder)


def write_container(path: Path, frames: int, rate: float, first: int = 0, codec: str = "mp4v") -> Path:
    """A video in another container than mp4, which `VideoWriter` does not write."""
    writer = cv2.VideoWriter(str(path), cv2.CAP_FFMPEG, cv2.VideoWriter.fourcc(*codec), rate, (64, 48))
    assert writer.isOpened()
    for k in range(first, first + frames):
        writer.write(cv2.cvtColor(picture(k), cv2.COLOR_RGB2BGR))
    writer.release()
    return path


@pytest.mark.parametrize("rate", [24.0, 12.0])
def test_time_stamps_rounded_to_milliseconds_lose_no_frame(tmp_path, rate):
    """Matroska rounds 1 / 24 s to 42 ms and 2 / 24 s to 83 ms, which is before the second frame is due."""
    video = open_frames(write_container(tmp_path / "a.mkv", 24, 24.0))
    step = round(24 / rate)
    sampled = [(k, seconds) for k, seconds, _ in video.sampled(rate)]
    assert [k for k, _ in sampled] == list(range(0, 24, step))
    assert [seconds for _, seconds in sampled] == pytest.approx([k / 24 for k in range(0, 24, step)], abs=6e-4)


def test_time_continues_where_recordings_were_joined(tmp_path):
    """Transport streams may be joined byte by byte; their time stamps then start again."""
    parts = [write_container(tmp_path / f"{k}.ts", 12, 24.0, 12 * k, "mpg2").read_bytes() for k in range(2)]
    (tmp_path / "joined.ts").write_bytes(b"".join(parts))
    video = open_frames(tmp_path / "joined.ts")
    sampled = list(video.sampled(24.0))
    assert [k for k, _, _ in sampled] == list(range(24))
    assert reds(frame for _, _, frame in sampled) == list(range(24))
    assert np.diff([seconds for _, seconds, _ in sampled]) == pytest.approx(1 / 24, abs=1e-4)
    assert [seconds for _, seconds, _ in video.picked([11, 12])] == pytest.approx([11 / 24, 12 / 24], abs=1e-4)


def write_stamped(path: Path, stamps: list[float], cover: bool = False) -> Path:
    """A video of 12 frames a second with these time stamps in seconds, maybe behind a picture that is larger."""
    with av.open(str(path), "w") as container:
        if cover:
            first = container.add_stream("mjpeg", 12, width=128, height=96, pix_fmt="yuvj420p")
        stream = container.add_stream("mpeg4", 12, width=64, height=48, pix_fmt="yuv420p")
        if cover:
            container.mux(first.encode(av.VideoFrame.from_ndarray(picture(25, (96, 128)))) + first.encode())
        packets = [p for k in range(len(stamps)) for p in stream.encode(av.VideoFrame.from_ndarray(picture(k)))]
        for packet, stamp in zip(packets + stream.encode(), stamps, strict=True):
            packet.time_base = Fraction(1, 90000)
            packet.pts = packet.dts = round(stamp * 90000)
            container.mux(packet)
    return path


@pytest.mark.parametrize(
    "ending, stamps",
    [
        ("mkv", [k // 2 / 6 for k in range(24)]),
        ("mkv", [float(k // 12) for k in range(24)]),
        ("mkv", [k / 12 + 5e4 * (k > 9) for k in range(24)]),
        ("ts", [k / 12 + 5e4 * (k > 9) for k in range(24)]),
    ],
)
def test_every_frame_counts_where_time_stamps_stand_still_or_jump(tmp_path, ending, stamps):
    """Some recorders write one time stamp for several frames, or set their clock while they record."""
    video = open_frames(write_stamped(tmp_path / f"a.{ending}", stamps))
    sampled = [(k, seconds) for k, seconds, _ in video.sampled(12.0)]
    assert [k for k, _ in sampled] == list(range(24))
    assert [seconds for _, seconds in sampled] == pytest.approx([k / 12 for k in range(24)], abs=2e-3)


def test_time_goes_on_where_time_stamps_run_back():
    clock = Clock(25.0)
    stamps = [3, 3.04, None, 3.12, 1.0, 1.04, 1.04, 1.12, 9e5, 9e5 + 0.08]
    expected = [0, 0.04, 0.08, 0.12, 0.16, 0.2, 0.24, 0.28, 0.32, 0.4]
    assert [clock.seconds(stamp) for stamp in stamps] == pytest.approx(expected)


def test_a_cover_before_the_video_is_not_taken_for_it(tmp_path):
    video = open_frames(write_stamped(tmp_path / "a.mkv", [k / 12 for k in range(24)], cover=True))
    assert (video.size, len(list(video))) == ((48, 64), 24)


@pytest.mark.parametrize("trailer", [b"\0\0\xff\xffGPSI" + bytes(50), b"\x8c\xd7tL,\xd7\0\1" * 9, bytes(30), b"\0\0\0"])
def test_data_that_cameras_append_are_not_taken_for_a_truncated_video(tmp_path, trailer):
    path = write_video(tmp_path / "a.mp4")
    path.write_bytes(path.read_bytes() + trailer)
    assert reds(open_frames(path)) == list(range(12))


def test_colon_in_a_name_is_no_address(tmp_path, monkeypatch):
    write_video(tmp_path / "2023-07-01T12:30:05.mp4")
    monkeypatch.chdir(tmp_path)
    assert reds(open_frames(Path("2023-07-01T12:30:05.mp4"))) == list(range(12))


@pytest.mark.parametrize("name", ["stra\udcdfe.mp4", "stra\udcdfe/a.mp4"])
def test_names_that_are_not_utf_8_are_read(tmp_path, name):
    path = tmp_path / name
    path.parent.mkdir(exist_ok=True)
    write_video(path)
    assert reds(open_frames(path)) == list(range(12))


def test_names_are_read_in_any_locale(tmp_path):
    write_video(tmp_path / "stra\u00dfe.mp4")
    code = (
        "import pathlib as p, crossfade.media.video.reader as r; print(len([*r.open_frames(next(p.Path().iterdir()))]))"
    )
    settings = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", "PYTHONPATH": str(ROOT)}
    command = [sys.executable, "-c", code]
    assert subprocess.run(command, cwd=tmp_path, env=os.environ | settings, stdout=subprocess.PIPE).stdout == b"12\n"


def test_digits_that_are_no_numbers(tmp_path):
    folder = write_folder(tmp_path / "f", [1, 2])
    (folder / "frame1.png").rename(folder / "frame1\u00b23.png")
    assert reds(open_frames(folder)) == [1, 2]


def test_hidden_files_are_not_frames(tmp_path):
    folder = write_folder(tmp_path / "f", [1, 2])
    (folder / "._frame1.png").write_bytes(b"resource fork")
    (folder / ".thumb.jpg").write_bytes(b"thumbnail")
    assert reds(open_frames(folder)) == [1, 2]


def test_names_of_frames_are_unique(tmp_path):
    photo = np.random.default_rng(0).integers(0, 256, (48, 64, 3), np.uint8)  # a flat PNG would count as a mask
    for name in ("frame1.png", "frame2.png", "frame1.jpg"):
        cv2.imwrite(str(tmp_path / name), photo)
    video = open_frames(tmp_path)
    assert [video.name(k) for k in range(3)] == ["frame1.jpg", "frame1.png", "frame2"]


@pytest.mark.parametrize("rate", [0.01, 29.97, 65.536, 211.222, 700.123, 1000])
def test_every_rate_of_a_camera_can_be_written(tmp_path, rate):
    with VideoWriter(tmp_path / "a.mp4", rate) as writer:
        writer.add(picture(1))
        writer.add(picture(2))
    assert open_frames(tmp_path / "a.mp4").rate == pytest.approx(rate, rel=1e-4)


@pytest.mark.parametrize("rate", [0, 0.0004, 1001, float("nan"), float("inf")])
def test_a_rate_that_no_video_has_is_refused_at_once(tmp_path, rate):
    with pytest.raises(UserError, match=r"the rate must be above 0, from 0\.01 to 1000"):
        VideoWriter(tmp_path / "a.mp4", rate)


@pytest.mark.parametrize("size, written", [((1, 1), (2, 2)), ((1, 33), (2, 32)), ((16, 8193), (16, 8192))])
def test_tiny_and_wide_frames_are_written(tmp_path, size, written):
    with VideoWriter(tmp_path / "a.mp4", 10) as writer:
        for k in range(3):
            writer.add(np.full((*size, 3), 80 * k, np.uint8))
    source = open_frames(tmp_path / "a.mp4")
    assert (source.size, len(list(source))) == (written, 3)


def test_names_with_colons_quotes_and_other_encodings_are_written(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ('12:30/a\'b "c" [1] %d.mp4', "au\udcdf.mp4", "x" * 250 + ".mp4"):
        write_video(Path(name), 3)
        assert Path(name).stat().st_size > 500
    assert not list(tmp_path.rglob(".*"))


@pytest.fixture
def small_disk(tmp_path):
    """A disk of 64 KB."""
    (tmp_path / "disk").mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", str(tmp_path / "disk")]
    if not shutil.which("mount") or subprocess.run(mount, capture_output=True, check=False).returncode:
        pytest.skip("file systems cannot be mounted here")
    yield tmp_path / "disk"
    subprocess.run(["umount", str(tmp_path / "disk")], check=True)


def test_a_full_disk_is_called_one(small_disk):
    noise = np.random.default_rng(0)

    def write():
        with VideoWriter(small_disk / "a.mp4", 10) as writer:
            for _ in range(20):
                writer.add(noise.integers(0, 256, (128, 128, 3), np.uint8))

    with pytest.raises(UserError, match=r"no space left on the device while writing .*disk/a\.mp4"):
        write()
    assert not list(small_disk.iterdir())


@pytest.mark.parametrize(("values", "notes"), [((7000, 7900), 1), ((0, 65535), 0)])
def test_a_folder_of_thermal_frames_says_how_they_are_stretched(tmp_path, values, notes):
    for k in range(2):
        cv2.imwrite(str(tmp_path / f"{k}.png"), np.repeat(np.uint16(values), 32).reshape(8, 8))
    frames = open_frames(tmp_path)
    assert (
        frames.notes == [f"the frames in {tmp_path} have more than 8 bits: 7000 becomes black and 7900 white"] * notes
    )
    assert np.unique(next(iter(frames))).tolist() == [0, 255]
