"""The second of video around a frame."""

import os
from dataclasses import replace

import cv2
import numpy as np
import pytest
from helpers.quick_adaptation import pan
from helpers.small_adaptation import write_pan
from helpers.toy_review import toy_predictions

from crossfade.core.errors import UserError
from crossfade.core.files import jpeg_bytes, write_png
from crossfade.datasets.footage.index import shrink
from crossfade.media.thumbnails import same_picture, thumbnail
from crossfade.media.video.identity import content_id
from crossfade.media.video.moments import Moment, read_clips, spread_moments
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.review.pictures import CACHE, read_pictures


@pytest.mark.parametrize("name", ["drive.mp4", "frames"])
def test_a_clip_has_half_a_second_on_each_side_as_far_as_the_video_does(tmp_path, name):
    write_pan(tmp_path / "drive.mp4", 36)
    frames = list(open_frames(tmp_path / "drive.mp4"))
    for k, frame in enumerate(frames):
        write_png(tmp_path / f"frames/{k:02d}.png", frame)
    clips = list(read_clips([Moment(str(tmp_path / name), k / 12) for k in (35, 1, 17, 18, 33, 90)], 12.0))
    assert [(c.index, c.center, len(c.frames)) for c in clips] == [
        (1, 1, 8), (17, 6, 13), (18, 6, 13), (33, 6, 9), (35, 6, 7),
    ]  # fmt: skip
    assert all(np.array_equal(clip.frames[clip.center], frames[clip.index]) for clip in clips)


def test_moments_are_spread_over_all_videos_by_their_length(tmp_path):
    videos = {tmp_path / "long.mp4": 36, tmp_path / "short.mp4": 12}
    for path, count in videos.items():
        write_pan(path, count)
    opened = [(path, open_frames(path)) for path in videos]
    assert [clip.index for clip in read_clips(spread_moments(opened, 4, 12.0), 12.0)] == [6, 18, 30, 6]
    assert len(list(read_clips(spread_moments(opened, 200, 12.0), 12.0))) == 48


def test_a_video_that_is_gone_or_replaced_is_noticed_unless_its_clips_are_cached(tmp_path):
    predictions, _ = toy_predictions(tmp_path)
    pictures, frames = read_pictures(predictions, tmp_path), list(open_frames(tmp_path / "drive.mp4"))
    (tmp_path / "drive.mp4").unlink()
    assert read_pictures(predictions, tmp_path) == pictures
    (tmp_path / CACHE).unlink()
    with pytest.raises(UserError, match=r"drive\.mp4, which is missing"):
        read_pictures(predictions, tmp_path)
    with VideoWriter(tmp_path / "drive.mp4", 12.0) as writer:
        for frame in reversed(frames):
            writer.add(frame)
    with pytest.raises(UserError, match=r"drive\.mp4 has changed"):
        read_pictures(predictions, tmp_path)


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


def test_predictions_of_another_machine_continue_a_review_and_those_of_another_model_do_not(tmp_path):
    earlier, _ = toy_predictions(tmp_path)
    labels = earlier.labels.copy()
    labels[0, 0, 0, :3] ^= 1
    noisy = replace(earlier, labels=labels)
    assert (noisy.id != earlier.id, noisy.continuing(earlier).id) == (True, earlier.id)
    for other in (replace(noisy, models=earlier.models[::-1]), replace(earlier, labels=earlier.labels[::-1])):
        assert other.continuing(earlier).id == other.id != earlier.id
