"""The cameras of a ROS bag in every command that takes a video."""

import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.recordings import compressed, write_bag
from helpers.small_adaptation import make_small

from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.datasets import input_states
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import find_videos, listing, open_videos
from crossfade.media.video.identity import content_id, find_video
from crossfade.media.video.tracks import split_track, with_track
from crossfade.pipeline.config import copies

pytestmark = pytest.mark.slow

WIDE = [cv2.resize(np.random.default_rng(seed).integers(0, 255, (5, 24, 3), np.uint8), (576, 72)) for seed in (0, 1)]
PANS = {
    name: [wide[:, 3 * t : 3 * t + 96] for t in range(30)] for name, wide in zip(("front", "rear"), WIDE, strict=True)
}
TOPICS = {f"/{name}/image": [compressed(frame[..., ::-1]) for frame in pan] for name, pan in PANS.items()}
VIDEOS = [f"drive#{topic}" for topic in TOPICS]


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """The current folder, with the folder of a ROS 2 bag and an adaptation to both of its cameras."""
    folder = tmp_path_factory.mktemp("place")
    write_bag(folder / "drive", TOPICS, "sqlite3")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        make_small(patch)
        assert main(["adapt", *VIDEOS, "--out", "adapted", "--steps", "1", "--workers", "0", "--force"]) == 0
        yield folder


def test_picked_frames_are_named_after_their_camera_and_find_it_again(place, capsys):
    assert main(["pick", "adapted", "--frames", "4", "--out", "picked"]) == 0
    assert "drive#rear.image" in capsys.readouterr().out
    Path("labels").mkdir()
    for file in Path("picked/images").iterdir():
        bag, camera, _, index = file.stem.split("_")
        assert bag == "drive"
        assert np.abs(cv2.imread(str(file))[..., ::-1] - PANS[camera][int(index)].astype(int)).mean() < 3
        cv2.imwrite(f"labels/{file.stem}.png", np.full((72, 96), 7, np.uint8))
    assert main(["evaluate", "adapted", "--frames", *VIDEOS, "--labels", "labels", "--table", "cityscapes_ids"]) == 0
    assert "2 videos; 4 labels in labels" in capsys.readouterr().out


def test_a_bag_of_one_camera_is_evaluated_and_predicted_by_its_folder(place, tmp_path, capsys):
    bag = write_bag(tmp_path / "one", {"/front/image": TOPICS["/front/image"][:3]}, "mcap")
    ids, out = str(tmp_path / "ids"), str(tmp_path / "out.mp4")
    assert main(["predict", str(bag), "--model", "adapted", "--out", out, "--labels", ids, "--no-steady"]) == 0
    assert main(["evaluate", "adapted", "--frames", str(bag), "--labels", ids, "--no-steady"]) == 0
    assert "1 video; 3 labels in " in capsys.readouterr().out


def test_a_topic_applies_to_every_bag_of_a_pattern_or_folder(tmp_path):
    shutil.copy(write_bag(tmp_path / "a.bag", TOPICS), tmp_path / "b.bag")
    expected = [tmp_path / f"{name}.bag#rear.image" for name in "ab"]
    for pattern in (f"{tmp_path}/*.bag#/rear/image", f"{tmp_path}#/rear/image", f"{tmp_path}/#/rear/image"):
        assert [*open_videos([pattern])[0]] == expected
    with pytest.raises(UserError, match="has no image topic"):
        open_videos([f"{tmp_path}/a.bag#/rear/image", f"{tmp_path}/b.bag#/raer/image"])
    cv2.imwrite(str(tmp_path / "0.png"), WIDE[0])
    assert find_videos([str(tmp_path)]) == [tmp_path]  # frames beside a bag are what was taken out of it


@pytest.mark.parametrize(("kind", "pattern"), [("ros1", "a.bag"), ("ros1", "*.bag"), ("sqlite3", "a.bag")])
def test_a_project_notices_that_its_bag_has_changed(kind, pattern, tmp_path):
    raw, seen = {"videos": f"{tmp_path}/{pattern}#/front/image"}, []
    for count in (2, 3):
        write_bag(tmp_path / "a.bag", {"/front/image": TOPICS["/front/image"][:count]}, kind)
        seen.append((listing(raw), input_states(FootageConfig(**raw))))
        (tmp_path / "a.bag").rename(tmp_path / f"old{count}")
    assert all(before != after for before, after in zip(*seen, strict=True))


@pytest.mark.parametrize("name", ["a.bag#/front/image", "*.bag#/front/image"])
def test_a_copy_of_a_project_finds_the_bag_of_the_original(name, tmp_path, monkeypatch):
    (tmp_path / "a.bag").touch()
    monkeypatch.setattr(copies, "originals", lambda _: [tmp_path])
    assert copies.in_original(name, tmp_path / "copy") == tmp_path / name


def test_the_cameras_of_a_moved_bag_are_found_and_told_apart(place, tmp_path):
    former = [with_track(*split_track(place / video)) for video in VIDEOS]
    ids = [*map(content_id, former)]
    assert len({*ids}) == 2
    moved = shutil.copytree(place / "drive", tmp_path / "renamed")
    gone = [Path("/nowhere") / video.name.replace("drive", "first") for video in former]
    found = [find_video(*video, tmp_path / "adapted", lambda _: False) for video in zip(gone, ids, strict=True)]
    assert found == [Path(f"{moved}#front.image"), Path(f"{moved}#rear.image")]
