"""Frames and videos are recognized by their content."""

import os

import cv2
import numpy as np
from helpers.quick_adaptation import pan

from crossfade.core.files import jpeg_bytes
from crossfade.datasets.footage.index import shrink
from crossfade.media.thumbnails import same_picture, thumbnail
from crossfade.media.video.identity import content_id


def test_a_thumbnail_survives_compression_and_tells_two_recordings_of_a_fixed_camera_apart():
    scene = cv2.resize(pan(0)[0], (1280, 720))
    kept = cv2.imdecode(np.frombuffer(jpeg_bytes(shrink(scene, 480)), np.uint8), cv2.IMREAD_COLOR)[..., ::-1]
    later = scene.copy()
    later[300:330, 600:630] ^= 128  # a thousandth of the picture
    assert [same_picture(thumbnail(scene), thumbnail(each)) for each in (kept, later)] == [True, False]


def test_the_id_of_a_video_needs_the_same_few_bytes_however_long_it_is(tmp_path):
    with (video := tmp_path / "hours.mp4").open("wb") as file:
        file.truncate(1 << 38)  # it takes no space, and minutes to read
    before = content_id(video)
    assert content_id(video.rename(tmp_path / "other.mkv")) == before
    with (tmp_path / "other.mkv").open("r+b") as file:
        file.seek(-1, os.SEEK_END)
        file.write(b"x")
    assert content_id(tmp_path / "other.mkv") != before
    (tmp_path / "other.mkv").unlink()
