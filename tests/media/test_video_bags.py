"""The cameras in ROS bags and MCAP files, and the choice of one camera among several."""

import errno
import tracemalloc
from pathlib import Path
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
from helpers.recordings import compressed, gray, numbers, raw, thermal, write_bag, write_two_tracks
from rosbags import rosbag1

from crossfade.core.errors import UserError
from crossfade.media.video.reader import open_frames
from crossfade.media.video.tracks import file_of, name_of

FRONT = [compressed(gray(k), "jpeg") for k in range(20)]
CAMERAS = {"/front/compressed": FRONT, "/rear/raw": [raw(gray(60 - k), "rgb8") for k in range(12)]}
COLOR = np.full((8, 6, 3), (200, 100, 30), np.uint8)


@pytest.mark.parametrize(
    ("kind", "name", "inner"),
    [
        ("ros1", "drive.bag", ""),
        ("ros1", "drive.mp4", ""),
        ("sqlite3", "drive", ""),
        ("sqlite3", "drive", "drive.db3"),
        ("mcap", "drive", ""),
        ("mcap", "drive", "drive.mcap"),
        ("ros1 in mcap", "drive.mcap", ""),
        ("unindexed mcap", "drive.mcap", ""),
    ],
)
def test_one_of_several_cameras_is_read_at_the_times_of_its_headers(kind, name, inner, tmp_path):
    bag = write_bag(tmp_path / name, CAMERAS, kind) / inner
    with pytest.raises(UserError, match=r"has 2 image topics: name one of /front/compressed \(20 frames\), /rear/raw"):
        open_frames(bag)
    with pytest.raises(UserError, match=r"has no image topic /left: name one of .* as in .*#/front/compressed$"):
        open_frames(Path(f"{bag}#/left"))
    front, rear = open_frames(Path(f"{bag}#/front/compressed")), open_frames(Path(f"{bag}#rear/raw"))
    assert (front.count, front.size, front.rate, front.notes) == (20, (48, 64), pytest.approx(10), [])
    assert numbers(front) == [*range(20)]
    assert numbers(rear) == [*range(60, 48, -1)]
    assert [(k, round(seconds, 5)) for k, seconds, _ in front.sampled(2)] == [(0, 0), (5, 0.5), (10, 1), (15, 1.5)]
    assert [(k, numbers([frame])) for k, _, frame in front.picked({3, 99})] == [(3, [3])]


def test_the_only_camera_is_taken_and_named(tmp_path, caplog):
    assert numbers(open_frames(write_bag(tmp_path / "a.bag", {"/front": FRONT}))) == [*range(20)]
    assert "read the topic /front of " in caplog.text
    assert "a.bag: 20 frames, 10 per second" in caplog.text


@pytest.mark.parametrize(
    ("taken", "rate", "last"),
    [
        (lambda k: 0, 7, 19 / 7),
        (lambda k: 5, 7, 19 / 7),
        (lambda k: k / 10, 10, 1.9),
        (lambda k: k / 10 + 1.7e9 * (k > 2), 10, 1.9),
        (lambda k: 9 + k / 10 + 60 * (k > 2), 10, 61.9),
    ],
    ids=["no stamps", "one stamp", "simulated time", "the clock is set", "a pause"],
)
def test_odd_times_give_the_usual_rate(taken, rate, last, tmp_path):
    video = open_frames(write_bag(tmp_path / "a.bag", {"/front": FRONT}, taken=taken))
    assert (video.rate, next(video.picked({19}))[1]) == pytest.approx((rate, last), abs=1e-4)
    assert any("no usable times" in note for note in video.notes) == (rate == 7)


def mosaic(pattern):
    return np.tile(np.reshape([COLOR[0, 0, "rgb".index(color)] for color in pattern], (2, 2)), (4, 3))


def deep(image):
    return image.astype(np.uint16) * 257


def test_every_encoding_gives_the_same_color(tmp_path):
    alpha, (y, u, v) = np.full((8, 6, 1), 9, np.uint8), cv2.cvtColor(COLOR, cv2.COLOR_RGB2YUV_I420).ravel()[[0, 48, 60]]
    pairs = {"yuv422": [u, y, v, y], "yuv422_yuy2": [y, u, y, v]}
    planes = np.vstack([np.full((8, 6), y), np.tile([v, u], (4, 3))])
    messages = [
        raw(COLOR, "rgb8", padding=2),
        raw(COLOR[..., ::-1], "bgr8", padding=6),
        raw(COLOR[..., ::-1], "8UC3"),
        raw(np.dstack([COLOR, alpha]), "rgba8"),
        raw(np.dstack([COLOR[..., ::-1], alpha]), "bgra8"),
        *(raw(mosaic(order), f"bayer_{order}8", padding=1) for order in ("rggb", "bggr", "gbrg", "grbg")),
        *(raw(np.tile(pair, (8, 3)).reshape(8, 6, 2), name) for name, pair in pairs.items()),
        raw(planes, "nv21", height=8),
        raw(deep(COLOR) + 1, "rgb16", padding=3, big_endian=True),
        raw(deep(mosaic("grbg")), "bayer_grbg16"),
        compressed(COLOR[..., ::-1], "jpeg"),
        compressed(COLOR[..., ::-1], "rgb8; png compressed bgr8"),
        compressed(COLOR, "rgb8; png compressed rgb8"),
        compressed(COLOR, "rgb8; tiff compressed "),
        compressed(COLOR[..., ::-1], "bgr8; tiff compressed "),
        compressed(mosaic("bggr"), "bayer_bggr8; png compressed "),
    ]
    bag = write_bag(tmp_path / "a.bag", {f"/t{k}": [message] for k, message in enumerate(messages)})
    for k, message in enumerate(messages):
        video = open_frames(Path(f"{bag}#/t{k}"))
        assert [*video] == [pytest.approx(COLOR.astype(int), abs=2)], message
        assert any("BGR is assumed" in note for note in video.notes) == (message.get("encoding") == "8UC3")


@pytest.mark.parametrize(
    "message",
    [
        lambda image: raw(image, "mono16", padding=4, big_endian=True),
        lambda image: raw(image.astype(np.float32), "32FC1"),
        lambda image: compressed(image, "mono16; png compressed "),
    ],
)
def test_a_thermal_camera_is_stretched_over_all_of_its_frames(message, tmp_path):
    video = open_frames(write_bag(tmp_path / "a.bag", {"/heat": [*map(message, thermal(12, shutter=0))]}))
    assert "29000 becomes black and 29756 white" in video.notes[1]
    assert [*video][5][0, [0, 21, 63], 0].tolist() == [0, 85, 255]


def test_images_that_cannot_be_decoded_are_named(tmp_path, caplog):
    topics = {
        "/h264": [{"format": "h264", "data": np.uint8([0, 0, 0, 1, 103])}],
        "/odd": [raw(COLOR, "rgb10")],
        "/short": [raw(COLOR, "rgb8", height=9)],
        "/gap": [FRONT[1], {"format": "jpeg", "data": np.uint8([])}, FRONT[3]],
    }
    bag = write_bag(tmp_path / "a.bag", topics)
    for topic, words in {"/h264": "the format 'h264'", "/odd": "'rgb10' is none of", "/short": "no 6x9 image"}.items():
        with pytest.raises(UserError, match=f"no image of {topic} in .* can be decoded, because .*{words}"):
            open_frames(Path(f"{bag}#{topic}"))
    assert numbers(open_frames(Path(f"{bag}#/gap"))) == [1, 1, 3]
    assert "the last frame that could be read is used instead" in caplog.text


@pytest.mark.parametrize(
    ("kind", "inner", "repair"),
    [("ros1", "", "rosbag reindex"), ("mcap", "a.mcap", "mcap recover"), ("sqlite3", "a.db3", "ros2 bag reindex")],
)
def test_a_truncated_bag_is_refused_with_the_command_that_repairs_it(kind, inner, repair, tmp_path):
    file = write_bag(tmp_path / "a", {"/front": FRONT}, kind) / inner
    file.write_bytes(file.read_bytes()[: file.stat().st_size // 2])
    with pytest.raises(UserError, match=f"cannot be read .*: copy it again or, .* repair it with `{repair}`"):
        open_frames(file)


def test_without_the_extra_a_bag_says_what_to_install(tmp_path, monkeypatch):
    monkeypatch.setattr("crossfade.media.video.reader.find_spec", lambda _: None)
    with pytest.raises(UserError, match=r"a\.bag is a ROS bag, .* pip install rosbags mcap"):
        open_frames(write_bag(tmp_path / "a.bag", CAMERAS))


@pytest.mark.parametrize("kind", ["ros1", "sqlite3", "mcap", "ros1 in mcap", "unindexed mcap"])
def test_memory_does_not_grow_with_the_bag(kind, tmp_path):
    bag = write_bag(tmp_path / "a", {"/front": [raw(gray(1, (240, 320)), "rgb8")] * 150}, kind)  # 35 MB
    tracemalloc.start()
    try:
        assert sum(1 for _ in open_frames(bag)) == 150
        assert tracemalloc.get_traced_memory()[1] < 12e6
    finally:
        tracemalloc.stop()


def test_one_of_several_video_tracks_is_named_and_another_can_be_chosen(tmp_path):
    write_two_tracks(path := tmp_path / "dash.mp4")
    video, rear = open_frames(path), open_frames(Path(f"{path}#1"))
    assert (numbers(video), numbers(rear), rear.notes) == ([*range(10, 15)], [*range(40, 45)], [])
    assert "has the video tracks #0 (64x48), #1 (64x48): #0 is read" in video.notes[0]
    with pytest.raises(UserError, match=r"dash\.mp4 has no video track #2: end its name with one of #0"):
        open_frames(Path(f"{path}#2"))


def test_a_name_that_exists_has_no_track(tmp_path):
    for name in ("take", "take#1", "a.bag"):
        (tmp_path / name).touch()
    assert file_of(tmp_path / "take#1") == tmp_path / "take#1"
    assert file_of(tmp_path / "take#2") == tmp_path / "take"
    assert name_of(tmp_path / "a.bag#/front/image_raw") == tmp_path / "a_front_image_raw"


def test_the_four_further_bytes_of_realsense_are_left_out_and_others_are_refused(tmp_path, monkeypatch):
    write = rosbag1.Writer.write
    for n in (4, 5):
        monkeypatch.setattr(
            rosbag1.Writer, "write", lambda *given, n=n: write(*given[:-1], bytes(given[-1]) + bytes(n))
        )
        write_bag(tmp_path / f"{n}.bag", {"/color": [raw(gray(7), "rgb8")]})
    assert numbers(open_frames(tmp_path / "4.bag")) == [7]
    with pytest.raises(UserError, match="is not of the standard type"):
        open_frames(tmp_path / "5.bag")


@pytest.mark.parametrize("kind", ["ros1 in mcap", "unindexed mcap"])
def test_the_mcap_file_of_a_killed_recorder_is_read_as_far_as_it_goes(kind, tmp_path):
    file = write_bag(tmp_path / "a.mcap", {"/front": FRONT}, kind)
    whole, expected = file.read_bytes(), numbers(open_frames(file))
    for end in range(len(whole) // 2, len(whole) // 2 + 400, 19):
        file.write_bytes(whole[:end])
        source = open_frames(file, partly=True)
        assert 1 < source.count < len(expected)
        assert numbers(source) == expected[: source.count]
        assert source.notes[0] == f"{file} is truncated"


def test_a_compressed_bag_is_unpacked_once_and_a_full_disk_is_named(tmp_path, monkeypatch):
    first, second = (write_bag(tmp_path / name, {"/front": FRONT}, "sqlite3", packed="FILE") for name in "ab")
    expected = numbers(open_frames(first))
    monkeypatch.setattr("shutil.copyfileobj", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    assert numbers(open_frames(first)) == expected
    assert len(expected) == len(FRONT)
    with pytest.raises(UserError, match=r"No space left .* TMPDIR"):
        open_frames(second)


def test_a_file_of_compressed_messages_points_to_its_folder(tmp_path):
    bag = write_bag(tmp_path / "a", {"/front": FRONT}, "sqlite3", packed="MESSAGE")
    assert len(numbers(open_frames(bag))) == len(FRONT)
    with pytest.raises(UserError, match="give the folder of its bag"):
        open_frames(bag / "a.db3")
