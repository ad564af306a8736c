"""The second of video around a frame."""

import numpy as np
import pytest
from helpers.small_adaptation import write_pan
from helpers.toy_review import toy_predictions

from crossfade.data.video.reader import open_frames
from crossfade.data.video.writer import VideoWriter
from crossfade.errors import UserError
from crossfade.io.files import write_png
from crossfade.review.clips import Moment, read_clips, spread_moments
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
