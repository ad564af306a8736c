"""With `labels_apart`, labels to train on leave the data set as it is without them."""

from pathlib import Path

import numpy as np
import pytest
from helpers.quick_adaptation import pan, write_video

from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.labels_apart import APART, labeled_elsewhere
from crossfade.data.manifest import Manifest
from crossfade.data.manifest_io import read_about
from crossfade.datasets import prepare_data_set

FOLDER, FRAMES = Path("data/target"), pan(0, 72)
NAMES = {"video": "a_{}.png", "frames": "{:03d}.png", "in place": "{:03d}.png"}


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def film(kind):
    write_video("footage/a.mp4" if kind == "video" else "footage/images", FRAMES)


def paint(folder, kind, *frames):
    for k in frames:
        write_png(Path(folder, NAMES[kind].format(k)), np.full(FRAMES[0].shape[:2], k % 5, np.uint8))


def prepare(kind, few=False, scored=False):
    section = {"kind": "folder", "root": str(Path("footage").absolute()), "score_all": True}
    section |= {"sequences": True} if kind == "in place" else {"clip_frames": 6}
    section |= {"train_labels": "../few", APART: True} if few else {}
    manifest = prepare_data_set(section | ({"labels": "../scored"} if scored else {}), FOLDER)
    return manifest, read_about(FOLDER)["content"]


def labeled_apart():
    clips = Manifest.load(FOLDER / APART)
    frames = (frame for clip in clips.split("train") for frame in clip.frames if frame.label)
    return [(clips.image(frame.image), int(clips.label(frame.label).max())) for frame in frames]


def number_of(image):
    return int(np.argmin([np.abs(image.astype(int) - each).mean() for each in FRAMES]))


@pytest.mark.parametrize("scored", [False, True])
@pytest.mark.parametrize("kind", NAMES)
def test_no_round_of_labels_changes_the_other_frames(kind, scored):
    film(kind)
    paint("scored", kind, 40, 70)
    _, without = prepare(kind, scored=scored)
    for new, every in ((3, [3]), (21, [3, 21])):
        paint("few", kind, new)
        manifest, content = prepare(kind, few=True, scored=scored)
        assert content == without
        assert [(number_of(image), label) for image, label in labeled_apart()] == [(k, k % 5) for k in every]
        same = labeled_elsewhere(FOLDER, manifest.videos)
        assert [number_of(manifest.image(clip.frames[k].image)) for clip, k in same] == every
    manifest, content = prepare(kind, scored=scored)
    assert (content, labeled_elsewhere(FOLDER, manifest.videos)) == (without, [])


def test_an_image_that_is_trained_on_is_not_scored():
    film("in place")
    paint("scored", "in place", 40, 70)
    paint("few", "in place", 40)
    manifest, _ = prepare("in place", few=True, scored=True)
    assert [Path(frame.image).stem for clip in manifest.videos for frame in clip.frames if frame.label] == ["070"]


def test_a_scored_picture_is_refused():
    film("video")
    paint("scored", "video", 40, 70)
    paint("few", "video", 40)
    with pytest.raises(UserError, match="is scored"):
        prepare("video", few=True, scored=True)
