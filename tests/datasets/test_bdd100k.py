"""BDD100K in a tiny copy of its layout: stills with labels, and videos around frame 307."""

import re

import cv2
import numpy as np
import pytest
from helpers.tiny_layouts import SIZE, bdd, bdd_frame, index, refusal, write

from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest_io import read_about
from crossfade.media.video.writer import VideoWriter


def shown(manifest, ref) -> int:
    return 300 + round(float(manifest.image(ref)[8:-8, 8:24].mean()) / 20)


TURNS = [None, cv2.ROTATE_180, cv2.ROTATE_90_CLOCKWISE, cv2.ROTATE_90_COUNTERCLOCKWISE]


@pytest.mark.parametrize("turn", TURNS)
def test_neighbors_come_from_the_video_and_are_rotated_like_the_still(tmp_path, turn, capsys):
    manifest = index(bdd(tmp_path / "raw", turn=turn), tmp_path)
    assert "indexed 2 stills with their videos, left out 1 stills without" in capsys.readouterr().out
    assert [(v.split, v.name, v.size) for v in manifest.videos] == [
        ("train", "0004a4c0-d4dff0ad", SIZE),
        ("val", "7d06fefd-f7be05a6", SIZE),
    ]
    frames = manifest.videos[0].frames
    assert [f.label is not None for f in frames] == [False, False, True]
    assert [shown(manifest, f.image) for f in frames[:2]] == [305, 306]
    assert [round(f.time * 30) for f in frames] == [305, 306, 307]
    still = cv2.cvtColor(cv2.imread(str(tmp_path / "raw/images/10k/train/0004a4c0-d4dff0ad.jpg")), cv2.COLOR_BGR2RGB)
    assert np.array_equal(manifest.image(frames[2].image), still)
    domain = Domain(manifest, None, load_label_space("cityscapes19"), SIZE, ("val",))
    label = domain.label(str(domain.videos[0].frames[2].label))
    assert label[0, ::8].tolist() == [0, 1, 10, 11, 13, 18, 255, 2]
    viper = Domain(manifest, None, load_label_space("viper15"), SIZE, ("val",))
    assert viper.label(str(domain.videos[0].frames[2].label))[0, ::8].tolist() == [0, 1, 8, 9, 10, 14, 255, 2]
    assert len(ClipDataset(domain, (-2, -1, 0), labels=True)) == 1


def test_frames_extracted_by_the_user_are_used(tmp_path):
    raw = bdd(tmp_path / "raw", videos=())
    for k in (305, 306):
        write(tmp_path / f"raw/frames/00054602-3bf57337_{k}.jpg", bdd_frame(k)[..., ::-1])
    raw |= {"videos": "frames"}
    manifest = index(raw, tmp_path)
    assert [(v.split, v.name) for v in manifest.videos] == [("train", "00054602-3bf57337")]
    assert [shown(manifest, f.image) for f in manifest.videos[0].frames[:2]] == [305, 306]
    (tmp_path / "raw/frames/00054602-3bf57337_306.jpg").unlink()
    assert "_306.jpg is missing: extract it from the video" in refusal(raw, tmp_path)


@pytest.mark.parametrize("videos", [True, False])
def test_content_does_not_depend_on_the_place_of_the_data(tmp_path, videos):
    contents = []
    for place in (tmp_path / "A", tmp_path / "B"):
        raw = bdd(place / "raw", videos=("7d06fefd-f7be05a6",) if videos else ())
        if not videos:
            for k in (305, 306):
                write(place / f"frames/7d06fefd-f7be05a6_{k}.jpg", bdd_frame(k)[..., ::-1])
            raw["videos"] = str(place / "frames")
        index(raw, place)
        contents.append(read_about(place / "data/data_set")["content"])
    assert contents[0] == contents[1]


def test_labels_of_the_first_release_end_in_train_id(tmp_path):
    raw = bdd(tmp_path / "raw")
    expected = index(raw, tmp_path / "a")
    for label in (tmp_path / "raw/labels/sem_seg/masks").rglob("*.png"):
        label.rename(label.with_stem(f"{label.stem}_train_id"))
    manifest = index(raw, tmp_path / "b")
    assert [video.name for video in manifest.videos] == [video.name for video in expected.videos]
    labels = [frame.label for video in manifest.videos for frame in video.frames if frame.label]
    assert labels
    assert all(label.endswith("_train_id.png") for label in labels)


def test_images_and_labels_that_do_not_match_are_counted(tmp_path, caplog):
    raw = bdd(tmp_path / "raw")
    masks = tmp_path / "raw/labels/sem_seg/masks/train"
    first, *others = sorted(masks.iterdir())
    first.rename(masks / "other.png")
    index(raw, tmp_path)
    assert re.search(rf"left out 1 image without a label in .*train, first {first.stem}\.jpg", caplog.text)
    assert re.search(r"left out 1 label without an image in .*train, first other\.png", caplog.text)
    for k, label in enumerate(others):
        label.rename(masks / f"other{k}.png")
    assert re.search(r"none of \d images has a label of its name in .*train", refusal(raw, tmp_path))


def test_user_errors(tmp_path):
    raw = bdd(tmp_path / "raw", length=5)
    assert "ends before frame 306" in refusal(raw, tmp_path)
    assert not list((tmp_path / "data").rglob("*.zip"))
    assert "there is no folder" in refusal(raw | {"videos": "nowhere"}, tmp_path)
    (tmp_path / "empty").mkdir()
    assert "none of 3 stills has a video" in refusal(raw | {"videos": str(tmp_path / "empty")}, tmp_path)
    with VideoWriter(tmp_path / "raw/videos/train/0004a4c0-d4dff0ad.mp4", 30) as writer:
        writer.add(np.zeros((20, 20, 3), np.uint8))
    assert "is 20x20, but its still is 64x40: use the original video" in refusal(raw, tmp_path)
