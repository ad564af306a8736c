"""Pictures without times are video only if their content shows it."""

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_video
from helpers.toy_photos import photo

from crossfade.media.video.reader import open_frames


def before_a_fixed_camera(places, lights=None):
    frames = [photo(0) // 2 for _ in places]
    for frame, x in zip(frames, places, strict=True):
        frame[30:42, x : x + 12] = 200
    return [frame + np.uint8(light) for frame, light in zip(frames, lights or [0] * len(frames), strict=True)]


HOURLY = (60, 5, 80, 30, 70, 15, 45, 0, 65, 25)
FOLDERS = {
    "a pan": (pan(0), True),
    "a thing that moves": (before_a_fixed_camera(range(0, 36, 3)), True),
    "unrelated photos": ([photo(k) for k in range(12)], False),
    "a photo an hour": (before_a_fixed_camera(HOURLY), False),
    "the same while the sun rises": (before_a_fixed_camera(HOURLY, range(0, 50, 5)), False),
}


@pytest.mark.parametrize("name", FOLDERS)
def test_a_folder_is_video_if_neighbors_are_more_alike_than_distant_pictures(name, tmp_path):
    pictures, is_video = FOLDERS[name]
    write_video(tmp_path / "pictures", pictures)
    assert open_frames(tmp_path / "pictures").is_video == is_video
