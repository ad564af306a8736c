"""The part of a large source that is used keeps what is scarce."""

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_video

from crossfade.core.files import write_png
from crossfade.datasets import prepare_data_set


def write_source(root, ids, suffix=""):
    write_video(root / f"film{suffix}", pan(0, 1) * len(ids))
    for k, each in enumerate(ids):
        write_png(root / f"labels/film{'_' if suffix else '/'}{k:03d}.png", np.full((72, 96), each, np.uint8))
    (root / "classes.txt").write_text("belt\ncrate\n")
    return str(root)


def used_ids(folder, **keys):
    found = prepare_data_set({"kind": "folder", "splits": {"train": 1.0}, "sequences": False, **keys}, folder / "out")
    return [found.label(clip.frames[0].label).max() for clip in found.videos]


@pytest.mark.parametrize("suffix", ["", ".mp4"])
def test_a_small_source_stays_whole(tmp_path, suffix, capsys):
    large, small = write_source(tmp_path / "large", [0] * 30, suffix), write_source(tmp_path / "small", [0] * 4, suffix)
    assert len(used_ids(tmp_path, root=large, more_roots=[small], frames=10)) == 10
    said = capsys.readouterr().out
    assert "6 of 30 in" in said
    assert "4 of 4 in" in said


def test_a_rare_class_keeps_several_images(tmp_path):
    assert sum(used_ids(tmp_path, root=write_source(tmp_path / "sim", [0] * 200 + [1] * 3), frames=75)) == 3
