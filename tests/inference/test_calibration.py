"""Which frames of the videos an int8 graph is calibrated and compared on."""

import numpy as np
import pytest

from crossfade.core.errors import UserError
from crossfade.inference.calibration import sample_videos
from crossfade.media.video.reader import FileFrames
from crossfade.media.video.writer import VideoWriter

SIZE = (32, 48)


def write_clips(folder, count, blank=1):
    """Write clips of 12 frames, of which the first are black; the others show their clip and their position."""
    for clip in range(count):
        with VideoWriter(folder / f"{clip:02d}.mp4", 10) as writer:
            for k in range(12):
                frame = np.zeros((*SIZE, 3), np.uint8)
                frame[:, :16], frame[:, 16:32], frame[:, 32:] = 12 * clip, 20 * k, 255
                writer.add(frame * (k >= blank))
    return sorted(folder.iterdir())


def shown(images):
    return [(round(image[:, 4:12].mean() / 12), round(image[:, 20:28].mean() / 20)) for image in images]


@pytest.mark.parametrize("count", [11, 20])
def test_many_clips_are_all_used_and_not_at_their_ends(count, tmp_path):
    clips = write_clips(tmp_path, count)
    for given in (clips, [tmp_path]):
        samples = sample_videos(given, SIZE, None)
        assert shown(samples.calibration) == [(clip, 9 if clip % 2 else 3) for clip in range(count)]
        assert shown(samples.held_out) == [(clip, 3 if clip % 2 else 9) for clip in range(count)]


def test_blank_frames_and_unreadable_videos_of_a_folder_are_left_out_with_a_note(tmp_path, caplog):
    write_clips(tmp_path, 1, blank=8)
    (tmp_path / "broken.mp4").write_bytes(b"no video")
    assert shown(sample_videos([tmp_path], SIZE, None).calibration) == [(0, 8), (0, 10)]
    assert "left out 8 of 12 frames" in caplog.text
    assert "broken.mp4 holds no video" in caplog.text


def test_a_video_that_shows_nothing_is_refused(tmp_path):
    with pytest.raises(UserError, match="needs several frames that are not blank, and found 0"):
        sample_videos(write_clips(tmp_path, 1, blank=12), SIZE, None)


@pytest.mark.parametrize("stated", [None, 1000])
def test_a_video_that_states_no_length_or_a_wrong_one_is_counted(stated, tmp_path, monkeypatch):
    clips = write_clips(tmp_path, 1, blank=0)
    monkeypatch.setattr(FileFrames, "count", property(lambda _: stated, lambda *_: None), raising=False)
    assert shown(sample_videos(clips, SIZE, None).calibration) == [(0, k) for k in range(0, 12, 2)]
