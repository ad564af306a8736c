"""The README's picture shows frames that no training has seen, and that no mask has chosen."""

import numpy as np

from benchmarks.showcase import VIDEOS, busiest, halve
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter


def write_video(file, frames):
    with VideoWriter(file, 10) as video:
        for frame in frames:
            video.add(frame)
    return file


def test_the_halves_share_no_frame(tmp_path):
    for name in VIDEOS:
        write_video(tmp_path / name, [np.full((64, 96, 3), 40 * k, np.uint8) for k in range(6)])
    halve(tmp_path, tmp_path / "halves")
    for half, expected in (("first", [0, 1, 2]), ("second", [3, 4, 5])):
        assert [round(frame.mean() / 40) for frame in open_frames(tmp_path / "halves" / half / VIDEOS[0])] == expected


def test_the_chosen_frame_has_an_object_and_not_just_another_exposure(tmp_path):
    frames = np.full((5, 64, 96, 3), 60, np.uint8)
    frames[1], frames[3, :32, :32] = 200, 160
    chosen = busiest(write_video(tmp_path / "video.mp4", frames))
    assert chosen[:32, :32].mean() - chosen[32:].mean() > 80
