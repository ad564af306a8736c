from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest

from crossfade.core.errors import UserError
from crossfade.core.files import read_json
from crossfade.data.checks import check_optical_flow
from crossfade.data.estimate_optical_flow import estimate_data_set, neighbors
from crossfade.data.manifest import Frame, Manifest, Video
from crossfade.media.optical_flow.archive import OpticalFlowArchive, OpticalFlowWriter
from crossfade.media.optical_flow.config import OpticalFlowConfig

pytestmark = pytest.mark.slow

SIZE = (48, 64)
STEP = 2
"""Pixels by which the picture moves to the right from frame to frame."""


def make_video(root: Path, name: str, frames: int = 4, split: str = "train", times: list[float] | None = None) -> Video:
    """A texture that moves by `STEP` pixels a frame, with its exact optical flow."""
    noise = np.random.default_rng(int(name)).random((SIZE[0], SIZE[1] + 40, 3)).astype(np.float32)
    texture = cv2.normalize(cv2.GaussianBlur(noise, (0, 0), 2), None, 0, 255, cv2.NORM_MINMAX).astype(np.uint8)
    (root / name).mkdir(parents=True)
    listed = []
    for index in range(frames):
        x = 40 - STEP * index
        cv2.imwrite(str(root / name / f"{index}.png"), texture[:, x : x + SIZE[1]])
        listed.append(Frame(f"{name}/{index}.png", None, (times or [k / 10 for k in range(frames)])[index]))
    truth = f"{name}.truth"
    with OpticalFlowWriter(root / truth, SIZE, name, frames) as writer:
        for i in range(frames):
            for j in range(frames):
                if 0 < abs(i - j) <= 2:
                    flow = np.zeros((2, *SIZE), np.float32)
                    flow[0] = STEP * (j - i)
                    x = np.arange(SIZE[1]) + STEP * (j - i)
                    writer.add(i, j, flow, np.broadcast_to((x >= 0) & (x < SIZE[1]), SIZE))
    return Video(name, split, SIZE, tuple(listed), truth)


@pytest.fixture
def manifest(tmp_path: Path) -> Manifest:
    root = tmp_path / "data"
    videos = (make_video(root, "001"), make_video(root, "002"), make_video(root, "003", split="val"))
    return Manifest("moving", "camvid11", root, videos)


def stamps(folder: Path) -> dict[str, int]:
    return {str(path.relative_to(folder)): path.stat().st_mtime_ns for path in folder.glob("*/*.optical_flow")}


def test_neighbors_are_near_in_time() -> None:
    assert neighbors([0.0, 0.1, 0.2], [1, 2], 0.25) == [(1, 0), (2, 1), (2, 0)]
    assert neighbors([0.0, 0.1, 0.2], [2, 1], 0.15) == [(1, 0), (2, 1)]
    assert neighbors([0.0, 1.0, 1.1], [1, 2], 0.25) == [(2, 1)]  # as CamVid's frames, one a second
    assert neighbors([0.0, 0.1 + 0.2], [1], 0.3) == [(1, 0)]  # 0.30000000000000004


def test_index_and_archives_of_a_data_set(manifest: Manifest, tmp_path: Path) -> None:
    config = OpticalFlowConfig(estimator="dis", preset="medium", spans=(1, 2))
    estimate_data_set(manifest, config, tmp_path / "optical_flow")
    index = read_json(tmp_path / "optical_flow" / "index.json")
    assert (index["data_set"], index["estimator"], index["spans"]) == ("moving", "dis", [1, 2])
    assert sorted(index["videos"]) == ["train/001", "train/002", "val/003"]
    assert index["videos"]["val/003"]["file"] == "val/003.optical_flow"
    with OpticalFlowArchive(tmp_path / "optical_flow/train/001.optical_flow") as archive:
        assert archive.pairs == {(i, j) for i in range(4) for j in range(4) if 0 < abs(i - j) <= 2}
        flow, valid = archive.read(2, 0)
        assert np.median(flow[0]) == pytest.approx(-2 * STEP, abs=0.3)
        back, _ = archive.read(0, 2)
        assert np.median(back[0]) == pytest.approx(2 * STEP, abs=0.3)
        assert valid[:, 8:].mean() > 0.9
        assert not valid[:, : 2 * STEP].any()  # what came in from the left was not in the frame before


def test_spans_longer_than_every_video_are_refused(manifest: Manifest, tmp_path: Path) -> None:
    """Methods would learn from pairs of equal frames."""
    with pytest.raises(UserError, match=r"moving.spans: the smallest is 9, and no video there has more than 4"):
        estimate_data_set(manifest, OpticalFlowConfig(spans=(9,)), tmp_path)


def test_frames_far_apart_have_no_optical_flow(tmp_path: Path) -> None:
    video = make_video(tmp_path / "data", "001", times=[0.0, 1.0, 2.0, 2.1])
    estimate_data_set(
        Manifest("slow", "camvid11", tmp_path / "data", (video,)), OpticalFlowConfig(), tmp_path / "optical_flow"
    )
    assert OpticalFlowArchive(tmp_path / "optical_flow/train/001.optical_flow").pairs == {(3, 2), (2, 3)}


def test_processes_change_no_result(manifest: Manifest, tmp_path: Path) -> None:
    estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "one", workers=1)
    estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "two", workers=2)
    assert read_json(tmp_path / "one" / "index.json") == read_json(tmp_path / "two" / "index.json")


def test_an_error_in_a_process_reaches_the_user(manifest: Manifest, tmp_path: Path) -> None:
    (manifest.root / "002/1.png").unlink()
    with pytest.raises(UserError, match=r"002/1.png .*is missing"):
        estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "optical_flow", workers=2)
    assert not (tmp_path / "optical_flow/index.json").exists()


def test_finished_videos_are_kept(manifest: Manifest, tmp_path: Path) -> None:
    folder = tmp_path / "optical_flow"
    estimate_data_set(manifest, OpticalFlowConfig(), folder)
    index, before = read_json(folder / "index.json"), stamps(folder)
    (folder / "train/001.optical_flow").unlink()  # never begun
    whole = (folder / "train/002.optical_flow").read_bytes()
    (folder / "train/002.optical_flow").write_bytes(whole[:-100])  # truncated
    estimate_data_set(manifest, OpticalFlowConfig(), folder)
    after = stamps(folder)
    assert after["val/003.optical_flow"] == before["val/003.optical_flow"]
    assert after["train/002.optical_flow"] != before["train/002.optical_flow"]
    assert read_json(folder / "index.json") == index


@pytest.mark.parametrize("changed", [{"preset": "fast"}, {"spans": (1,)}, {"absolute_tolerance": 0.1}])
def test_other_parameters_make_it_anew(manifest: Manifest, tmp_path: Path, changed: dict[str, object]) -> None:
    folder = tmp_path / "optical_flow"
    estimate_data_set(manifest, OpticalFlowConfig(), folder)
    before = stamps(folder)
    estimate_data_set(manifest, OpticalFlowConfig(**changed), folder)
    assert all(after != before[name] for name, after in stamps(folder).items())


def test_other_frames_make_it_anew(manifest: Manifest, tmp_path: Path) -> None:
    folder = tmp_path / "optical_flow"
    estimate_data_set(manifest, OpticalFlowConfig(), folder)
    before = stamps(folder)
    path = str(manifest.root / "002/1.png")
    cv2.imwrite(path, 255 - cv2.imread(path))
    estimate_data_set(manifest, OpticalFlowConfig(), folder)
    assert {name for name, after in stamps(folder).items() if after != before[name]} == {"train/002.optical_flow"}


def test_archive_of_a_removed_video_is_deleted(manifest: Manifest, tmp_path: Path) -> None:
    estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "optical_flow")
    estimate_data_set(replace(manifest, videos=manifest.videos[1:]), OpticalFlowConfig(), tmp_path / "optical_flow")
    assert sorted(stamps(tmp_path / "optical_flow")) == ["train/002.optical_flow", "val/003.optical_flow"]


def test_exact_optical_flow_is_the_truth(manifest: Manifest, tmp_path: Path) -> None:
    estimate_data_set(manifest, OpticalFlowConfig(estimator="exact", spans=(1,)), tmp_path / "optical_flow")
    with (
        OpticalFlowArchive(tmp_path / "optical_flow/val/003.optical_flow") as archive,
        OpticalFlowArchive(manifest.root / "003.truth") as truth,
    ):
        assert archive.pairs == {(1, 0), (0, 1), (2, 1), (1, 2), (3, 2), (2, 3)}
        for pair in archive.pairs:
            for own, true in zip(archive.read(*pair), truth.read(*pair), strict=True):
                assert np.array_equal(own, true)


def test_estimated_optical_flow_is_near_the_truth(manifest: Manifest, tmp_path: Path) -> None:
    estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "optical_flow")
    with (
        OpticalFlowArchive(tmp_path / "optical_flow/val/003.optical_flow") as archive,
        OpticalFlowArchive(manifest.root / "003.truth") as truth,
    ):
        (flow, marked), (true_flow, visible) = archive.read(1, 0), truth.read(1, 0)
    assert 0 < np.hypot(*(flow - true_flow))[visible].mean() < 0.6
    assert visible[marked].mean() > 0.97
    assert marked[visible].mean() > 0.85


def test_truth_without_a_span(manifest: Manifest, tmp_path: Path) -> None:
    config = OpticalFlowConfig(estimator="exact", spans=(1, 3), max_gap=10.0)
    with pytest.raises(UserError, match=r"has no span 3: add it to the data set's `spans`"):
        estimate_data_set(manifest, config, tmp_path / "optical_flow", 1)


def test_no_truth(manifest: Manifest, tmp_path: Path) -> None:
    blind = replace(manifest, videos=tuple(replace(video, truth=None) for video in manifest.videos))
    with pytest.raises(UserError, match="no exact optical flow: choose"):
        estimate_data_set(blind, OpticalFlowConfig(estimator="exact"), tmp_path / "optical_flow")


def test_truth_of_another_video(manifest: Manifest, tmp_path: Path) -> None:
    swapped = replace(manifest.videos[0], truth=manifest.videos[1].truth)
    with pytest.raises(UserError, match="does not fit video 001"):
        estimate_data_set(
            replace(manifest, videos=(swapped,)), OpticalFlowConfig(estimator="exact"), tmp_path / "optical_flow"
        )


def test_frames_of_different_sizes(manifest: Manifest, tmp_path: Path) -> None:
    cv2.imwrite(str(manifest.root / "002/2.png"), np.zeros((30, 64, 3), np.uint8))
    with pytest.raises(UserError, match=r"002/2.png is 64x30, but .* are 64x48"):
        estimate_data_set(manifest, OpticalFlowConfig(), tmp_path / "optical_flow")
    assert not (tmp_path / "optical_flow/train/002.optical_flow").exists()


def test_none_finds_no_optical_flow_in_any_video(manifest: Manifest, tmp_path: Path) -> None:
    estimate_data_set(manifest, OpticalFlowConfig(estimator="none"), tmp_path / "flow")
    index = read_json(tmp_path / "flow/index.json")
    assert [video["pairs"] for video in index["videos"].values()] == [0, 0, 0]
    with OpticalFlowArchive(tmp_path / "flow/train/001.optical_flow") as archive:
        assert archive.pairs == set()


@pytest.mark.parametrize(("size", "stored"), [((32, 32), (32, 32)), ((96, 128), SIZE)])
def test_optical_flow_of_shrunk_frames_is_read_in_pixels_of_any_size(manifest, tmp_path, size, stored):
    folder = tmp_path / "flow"
    for config in (OpticalFlowConfig(), OpticalFlowConfig(size=size)):
        estimate_data_set(manifest, config, folder)
    with OpticalFlowArchive(folder / "train/001.optical_flow") as archive:
        assert archive.size == stored
        assert archive.read_tensors(1, 0, SIZE).flow[0, 0].median() == pytest.approx(-STEP, abs=0.1)
    before = stamps(folder)
    estimate_data_set(manifest, config, folder)
    assert stamps(folder) == before
    with pytest.raises(UserError, match="does not fit"):
        check_optical_flow(replace(manifest, videos=(replace(manifest.videos[0], size=size),)), ("train",), folder)


def test_copied_optical_flow_has_no_other_size():
    with pytest.raises(UserError, match="remove the key 'size'"):
        OpticalFlowConfig(estimator="exact", size=SIZE)
