"""CamVid in SegNet's layout: a tiny copy, and the real data if they are beside the project."""

import pytest
from helpers.beside import DATA
from helpers.tiny_layouts import camvid_segnet

from crossfade.core.errors import UserError
from crossfade.data.checks import check_files, check_videos, count_classes
from crossfade.data.label_space import load_label_space
from crossfade.datasets import prepare_data_set

REAL = DATA / "camvid"


def index(root, tmp_path):
    return prepare_data_set({"kind": "camvid", "root": str(root)}, tmp_path / "data" / "camvid")


def test_paths_of_another_machine_sequences_and_times(tmp_path):
    manifest = index(camvid_segnet(tmp_path / "raw"), tmp_path)
    assert [(v.split, v.name, len(v.frames)) for v in manifest.videos] == [
        ("train", "0001TP", 2),
        ("train", "0016E5", 1),
        ("val", "0016E5", 1),
    ]
    first, second = manifest.videos[0].frames
    assert second.time - first.time == pytest.approx(1.0)
    assert not list((tmp_path / "data").rglob("*.png"))  # indexed, not copied


@pytest.mark.parametrize("folder", ["/my data/SegNet Tutorial/CamVid/", "C:\\data sets\\CamVid\\", ""])
def test_lists_may_have_any_folder_before_the_last_one(tmp_path, folder):
    root = camvid_segnet(tmp_path / "raw")
    path = root / "train.txt"
    text = path.read_text().replace("/SegNet/CamVid/", folder)
    path.write_text(text.replace("/", "\\") if "\\" in folder else text)
    assert [len(video.frames) for video in index(root, tmp_path).split("train")] == [2, 1]


def test_parts_replace_the_published_splits(tmp_path):
    config = {"kind": "camvid", "root": str(camvid_segnet(tmp_path / "raw"))}
    parts = {"early": [["0001TP", 0, 6690]], "late": [["0001TP", 6691, 9999], ["0016E5", 0, 9999]]}
    manifest = prepare_data_set(config | {"parts": parts}, tmp_path / "data")
    found = [(video.split, *(frame.image for frame in video.frames)) for video in manifest.videos]
    assert found[:2] == [("early", "train/0001TP_006690.png"), ("late", "train/0001TP_006720.png")]
    assert [split for split, _ in found[2:]] == ["late", "late"]
    with pytest.raises(UserError, match=r"parts\.val: 0001TP has no still from 1 to 2"):
        prepare_data_set(config | {"parts": {"val": [["0001TP", 1, 2]]}}, tmp_path / "none")
    with pytest.raises(UserError, match=r"0001TP_006690\.png is in two parts"):
        prepare_data_set(config | {"parts": parts | {"val": [["0001TP", 0, 6700]]}}, tmp_path / "twice")


def test_user_errors(tmp_path):
    with pytest.raises(UserError, match="there is no folder"):
        index(tmp_path / "nowhere", tmp_path)
    (tmp_path / "empty").mkdir()
    with pytest.raises(UserError, match=r"no train\.txt"):
        index(tmp_path / "empty", tmp_path)
    root = camvid_segnet(tmp_path / "raw")
    (root / "train" / "0001TP_006720.png").unlink()
    with pytest.raises(UserError, match=r"line 2 of .*train\.txt refers to train/0001TP_006720\.png"):
        index(root, tmp_path)


@pytest.mark.skipif(not REAL.is_dir(), reason="real CamVid frames are not beside the project")
def test_real_camvid(tmp_path):
    manifest = index(REAL, tmp_path)
    assert sum(len(v.frames) for v in manifest.split("train")) == 266
    (clip,) = manifest.split("val")
    gaps = {round(b.time - a.time, 4) for a, b in zip(clip.frames, clip.frames[1:], strict=False)}
    assert gaps == {round(2 / 30, 4)}
    assert len(clip.frames) == 51
    check_files(manifest)
    check_videos(manifest, ("val",))
    counts = count_classes(manifest, ("val",), load_label_space("camvid11"))
    assert (counts > 0).sum() >= 9
