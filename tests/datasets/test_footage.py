"""Clips of the user's footage: within shots, without parts that do not move, with the times of the file."""

import re
from pathlib import Path

import cv2
import numpy as np
import pytest
from helpers.beside import DATA
from helpers.quick_adaptation import pan, write_video

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_png
from crossfade.data.dataset import Domain, frames_in_order
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.label_space import load_label_space
from crossfade.data.manifest import UNLABELED
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import find_videos, listing
from crossfade.datasets.footage.index import SELECTION, prepare
from crossfade.datasets.footage.survey import Survey, find_stretches, shot_starts, survey_video
from crossfade.evaluation.evaluator import evaluate
from crossfade.media.images import read_image
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.pipeline.config.schema import Pair
from crossfade.pipeline.index import index_pair
from crossfade.pipeline.workspace import Workspace

pytestmark = pytest.mark.slow

RATE = 12.0
SHARED = DATA / "footage"


def drive(path: Path, shots: list[tuple[int, int]], size: tuple[int, int] = (72, 96), rate: float = RATE) -> Path:
    """A video of shots (frames, pixels a frame): each a pan over a picture of its own."""
    with VideoWriter(path, rate) as writer:
        for k, (frames, speed) in enumerate(shots):
            wide = np.random.default_rng(k).integers(0, 255, (5, 24), np.uint8)
            wide = cv2.resize(wide, (size[1] * 6, size[0]), interpolation=cv2.INTER_CUBIC)
            for t in range(frames):
                writer.add(np.repeat(wide[:, speed * t : speed * t + size[1], None], 3, 2))
    return path


def look(path: Path, **options) -> tuple[Survey, FootageConfig]:
    config = FootageConfig(videos=str(path), clip_frames=6, **options)
    return survey_video(open_frames(path), config.rate), config


def test_clips_to_train_on_are_joined_within_a_shot_and_keep_their_frames(tmp_path):
    video = drive(tmp_path / "a.mp4", [(20, 2), (28, 3)])
    config = FootageConfig(videos=str(video), clip_frames=4, validation=0.1)
    short, joined = (prepare(config.model_copy(update={"joined_frames": n}), tmp_path / str(n)) for n in (0, 16))
    assert [len(clip.frames) for clip in joined.split("train")] == [16, 4, 16, 8]
    for split in ("train", "val"):
        first, second = ([f.time for clip in each.split(split) for f in clip.frames] for each in (short, joined))
        assert first == second


def test_shots_are_cut_where_the_picture_changes(tmp_path):
    seen, config = look(drive(tmp_path / "a.mp4", [(20, 2), (25, 3)]))
    assert len(seen.times) == 45
    assert np.flatnonzero(shot_starts(seen, config)).tolist() == [20]
    assert [(s.first, s.count) for s in find_stretches(0, seen, config)] == [
        *((0, 6), (6, 6), (12, 6)), *((20, 6), (26, 6), (32, 6), (38, 6))
    ]  # fmt: skip


def test_part_without_motion_is_left_out(tmp_path):
    frames = [*open_frames(drive(tmp_path / "a.mp4", [(60, 2)]))]
    with VideoWriter(tmp_path / "waiting.mp4", RATE) as writer:
        for frame in [*frames[:30], *[frames[29]] * 40, *frames[30:]]:
            writer.add(frame)
    seen, config = look(tmp_path / "waiting.mp4")
    found = [k for s in find_stretches(0, seen, config) for k in range(s.first, s.first + s.count)]
    assert found
    assert not [k for k in found if 38 <= k < 62]  # the edges are as blurred as the running median is wide
    assert len(found) >= 40


def test_a_small_car_before_a_fixed_camera_is_footage(tmp_path):
    """The mean change of the picture is below one gray level, as that of noise alone."""
    rng = np.random.default_rng(4)
    street = cv2.resize(rng.integers(40, 200, (12, 16, 3), np.uint8), (160, 120), interpolation=cv2.INTER_CUBIC)
    for name, car in (("car", 6), ("noise", 0)):
        with VideoWriter(tmp_path / f"{name}.mp4", RATE) as writer:
            for k in range(48):
                frame = (street + rng.normal(0, 2, street.shape)).clip(0, 255).astype(np.uint8)
                frame[60 : 60 + car, 2 * k : 2 * k + 2 * car] = 0, 0, 200
                writer.add(frame)
        seen, config = look(tmp_path / f"{name}.mp4")
        assert seen.change.max() < 1
        assert len(find_stretches(0, seen, config)) == (8 if car else 3)


def test_a_gap_in_time_ends_a_clip():
    times = np.concatenate([np.arange(10) / RATE, 5 + np.arange(10) / RATE])
    seen = Survey(np.arange(20), times, np.full(20, 8.0), np.full(20, 8.0))
    assert np.flatnonzero(shot_starts(seen, FootageConfig(videos="x"))).tolist() == [10]


def test_footage_faster_than_the_rate_is_thinned(tmp_path):
    seen, _ = look(drive(tmp_path / "a.mp4", [(60, 1)], rate=30.0))
    assert 23 <= len(seen.times) <= 25
    assert np.diff(seen.times).max() < 2 / RATE
    slow, _ = look(drive(tmp_path / "b.mp4", [(20, 1)], rate=5.0))
    assert len(slow.times) == 20  # no frame is given out twice


def test_low_frame_rate_is_not_taken_for_gaps(tmp_path):
    seen, config = look(drive(tmp_path / "a.mp4", [(30, 2)], rate=5.0))
    assert len(find_stretches(0, seen, config)) == 5


def test_video_of_one_frame_gives_no_clip(tmp_path):
    seen, config = look(drive(tmp_path / "a.mp4", [(1, 2)]))
    assert len(seen.times) == 1
    assert find_stretches(0, seen, config) == []


def test_clips_have_the_frames_and_times_of_the_footage(tmp_path):
    drive(tmp_path / "drives/b.mp4", [(24, 2)])
    drive(tmp_path / "drives/a.mp4", [(24, 3)])
    folder = tmp_path / "footage"
    config = FootageConfig(videos=str(tmp_path / "drives/*.mp4"), clip_frames=6, clips=6, height=36)
    manifest = prepare(config, folder)
    assert manifest.labels == UNLABELED
    assert [video.split for video in manifest.videos] == ["train"] * 5 + ["val"]
    assert {video.size for video in manifest.videos} == {(36, 48)}
    assert {video.name[:3] for video in manifest.videos} == {"000", "001"}
    last = manifest.videos[-1]
    first = int(last.name.split("-")[1])
    assert [frame.time for frame in last.frames] == pytest.approx([(first + k) / RATE for k in range(6)], abs=1e-3)
    frames = list(open_frames(tmp_path / "drives/b.mp4"))
    kept = read_image(manifest.root, last.frames[2].image)
    expected = cv2.resize(frames[first + 2], (48, 36), interpolation=cv2.INTER_AREA)
    assert np.abs(kept.astype(int) - expected).mean() < 3
    again = prepare(config, tmp_path / "again" / "footage")
    assert again.files == manifest.files


def test_two_seconds_of_video_make_shorter_clips(tmp_path):
    config = FootageConfig(videos=str(drive(tmp_path / "a.mp4", [(20, 2)])))
    videos = prepare(config, tmp_path / "footage").videos
    assert [len(video.frames) for video in videos] == [6, 6, 6]
    assert {video.split for video in videos} == {"train", "val"}


def test_a_folder_of_frames_is_footage(tmp_path):
    video = drive(tmp_path / "a.mp4", [(24, 2)])
    (tmp_path / "frames").mkdir()
    for k, frame in enumerate(open_frames(video)):
        cv2.imwrite(str(tmp_path / f"frames/{k}.png"), frame)
    manifest = prepare(FootageConfig(videos=str(tmp_path / "frames"), clip_frames=6), tmp_path / "footage")
    assert len(manifest.videos) == 4


def test_footage_is_the_same_if_other_files_appear_beside_its_frames(tmp_path):
    """Such as the result, which a user may want to have there."""
    (tmp_path / "0.png").touch()
    known = listing({"kind": "footage", "videos": str(tmp_path)})
    (tmp_path / "adapted").mkdir()
    (tmp_path / ".DS_Store").touch()
    assert listing({"kind": "footage", "videos": str(tmp_path)}) == known
    (tmp_path / "1.png").touch()
    assert listing({"kind": "footage", "videos": str(tmp_path)}) != known


def test_video_named_twice_is_read_once_and_training_clips_remain(tmp_path):
    path = drive(tmp_path / "drives" / "a.mp4", [(40, 2)])
    assert find_videos([str(path), f"{path.parent}/*.mp4", str(path.parent)]) == [path]
    videos = prepare(FootageConfig(videos=str(path), clip_frames=6, validation=0.9), tmp_path / "footage").videos
    assert {video.split for video in videos} == {"train", "val"}


def test_videos_are_found_by_suffix_and_hidden_files_are_not(tmp_path, capsys):
    folder = tmp_path / "[2023] drives"
    path = drive(folder / "a.mp4", [(40, 2)])
    for name in ("b.MTS", "c.wmv", "d.3gp", "e.m2ts", "f.flv", "notes.txt", "._a.mp4", ".b.mkv"):
        (folder / name).write_bytes(path.read_bytes())
    names = ["a.mp4", "b.MTS", "c.wmv", "d.3gp", "e.m2ts", "f.flv"]
    assert [video.name for video in find_videos([str(folder)])] == names
    assert [video.name for video in find_videos([f"{folder}/*.mp4"])] == ["a.mp4"]
    assert [video.name for video in find_videos([f"{tmp_path}/[[]2023] dri*/?.mp*"])] == ["a.mp4"]
    prepare(FootageConfig(videos=str(folder), clip_frames=6), tmp_path / "footage")
    printed = capsys.readouterr().out
    assert f"left out 1 file that is not known as a video, first {folder / 'notes.txt'}" in printed
    assert f"left out 2 hidden files, first {folder / '._a.mp4'}" in printed


def test_link_to_itself_is_refused(tmp_path):
    (tmp_path / "a.mp4").symlink_to("a.mp4")
    with pytest.raises(UserError, match=r"a\.mp4 does not exist, or is a broken link"):
        prepare(FootageConfig(videos=str(tmp_path)), tmp_path / "footage")


def test_masks_beside_the_photos_are_no_footage(tmp_path):
    for k, frame in enumerate(open_frames(drive(tmp_path / "a.mp4", [(24, 2)]))):
        write_png(tmp_path / f"photos/{k}.png", frame)
        write_png(tmp_path / f"photos/{k}_mask.png", np.zeros_like(frame))
    manifest = prepare(FootageConfig(videos=str(tmp_path / "photos"), clip_frames=6), tmp_path / "footage")
    assert sum(len(video.frames) for video in manifest.videos) == 24
    (_, sentence) = read_json(tmp_path / "footage" / SELECTION)["sentences"]
    assert re.match(r"left out 24 other pictures of the same frames, first .*/0_mask\.png", sentence)


def test_every_video_is_trained_on_or_named(tmp_path, capsys):
    for name, shot in {"a": (120, 2), "b_still": (60, 0), "c_brief": (4, 2), "d_tiny": (3, 2), "e": (120, 2)}.items():
        drive(tmp_path / f"{name}.mp4", [shot])
    config = FootageConfig(videos=str(tmp_path / "*.mp4"), clip_frames=4, clips=6, validation_of_each=True)
    clips = prepare(config, tmp_path / "footage").videos
    assert [clip.split for clip in clips].count("val") == 1
    assert len(clips) == 6
    assert {clip.name[:3] for clip in clips if clip.split == "train"} == {"000", "001", "002", "004"}
    assert re.search("left out 1 video without 4 frames between two cuts, first .*d_tiny", capsys.readouterr().out)


def test_a_still_shot_gives_a_few_clips(tmp_path):
    seen, config = look(drive(tmp_path / "a.mp4", [(12, 2), (60, 0)]))
    assert [stretch.first for stretch in find_stretches(0, seen, config)] == [0, 6, 18, 42, 60]


def test_user_errors(tmp_path):
    with pytest.raises(UserError, match="there is nothing at"):
        prepare(FootageConfig(videos=str(tmp_path / "*.mp4")), tmp_path / "footage")
    (tmp_path / "empty").mkdir()
    with pytest.raises(UserError, match="contains neither videos"):
        find_videos([str(tmp_path / "empty")])
    drive(tmp_path / "short.mp4", [(5, 2)])
    with pytest.raises(UserError, match=r"short.mp4 is too short: 6 frames .* longest video has 5: add footage"):
        prepare(FootageConfig(videos=str(tmp_path / "short.mp4")), tmp_path / "footage")
    broken = tmp_path / "broken.mp4"
    broken.write_bytes(drive(tmp_path / "parked.mp4", [(60, 0)]).read_bytes()[:-200])
    with pytest.raises(UserError, match="truncated"):
        prepare(FootageConfig(videos=str(broken)), tmp_path / "footage")
    assert not (tmp_path / "footage" / "manifest.parquet").exists()


def test_footage_goes_through_optical_flow_index_and_evaluation(tmp_path):
    """A pair whose target has no labels, from the footage to the metrics that need none."""
    place = Workspace(tmp_path)
    target = prepare(FootageConfig(videos=str(drive(tmp_path / "a.mp4", [(24, 2)])), clip_frames=6), place.data("mine"))
    source = Workspace(tmp_path).data("street")
    from crossfade.datasets import prepare_data_set

    look = {"kind": "street", "look": "plain", "size": [48, 64], "splits": {"train": {"videos": 1, "frames": 3}}}
    street = prepare_data_set(look, source)
    estimate_data_set(street, OpticalFlowConfig(estimator="exact"), place.optical_flow("street"), 1)
    estimate_data_set(target, OpticalFlowConfig(preset="fast"), place.optical_flow("mine"), 1)
    pair = Pair(source="street", target="mine", label_space="camvid11", size=(48, 64))
    assert "checked" in index_pair(place, "pair", pair)[-1]
    domain = Domain(target, place.optical_flow("mine"), load_label_space("camvid11"), (48, 64), ("val",))
    assert len(list(frames_in_order(domain, domain.videos[0]))) == 6
    network = build_video_network(
        VideoNetworkConfig(
            frame=FrameModelConfig(kind="deeplab", encoder="test_efficientnet", pretrained=False, channels=16)
        ),
        11,
    ).eval()
    result = evaluate(network, domain, checkpoint={"which": "first", "rule": "none"})
    assert result.metrics["miou"] is None
    assert set(result.metrics["iou"].values()) == {None}
    assert result.metrics["temporal_consistency"]["pixels"] > 0
    assert 0 <= result.metrics["label_free"]["entropy"] <= 1
    assert result.metrics["frames"] == 0
    assert list(result.strips[0].panels) == ["frame", "prediction"]
    result.save(tmp_path / "out")
    assert (tmp_path / "out" / "side_by_side.mp4").is_file()


@pytest.mark.skipif(not SHARED.is_dir(), reason="the sample footage is not beside the project")
def test_real_footage_is_divided(tmp_path):
    manifest = prepare(FootageConfig(videos=str(SHARED / "*.mp4")), tmp_path / "footage")
    assert len(manifest.videos) >= 8
    assert {len(video.frames) for video in manifest.videos} == {12}
    assert all(video.size[0] == 480 for video in manifest.videos)


def test_short_footage_is_kept_whole(tmp_path):
    for name, frames in (("a", pan(0, 23)), ("b", pan(1, 3)), ("still", pan(2, 1) * 30)):
        write_video(tmp_path / f"{name}.mp4", frames)
    config = FootageConfig(videos=str(tmp_path / "*.mp4"), clip_frames=4, joined_frames=48)
    assert sum(len(video.frames) for video in prepare(config, tmp_path / "footage").videos) == 56
