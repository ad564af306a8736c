import errno
import os
import signal
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_video import COLORS, SPACE, scene

from crossfade.cli import labels as labels_verb
from crossfade.cli import stages
from crossfade.cli.main import main
from crossfade.core.errors import error_context
from crossfade.core.files import atomic_path
from crossfade.data import visualization
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig

pytestmark = pytest.mark.slow

SIZE = (32, 48)


@pytest.fixture(scope="module")
def models(tmp_path_factory) -> dict[str, Path]:
    """Model folders of a small untrained network without and with memory."""
    torch.manual_seed(0)
    folders = {}
    network = FrameModelConfig(kind="deeplab", encoder="tf_efficientnet_lite0", pretrained=False)
    for temporal in ("none", "fusion"):
        config = VideoNetworkConfig(frame=network, temporal=temporal)
        folders[temporal] = tmp_path_factory.mktemp(temporal)
        save_model(folders[temporal], build_video_network(config, 4), config, SPACE, SIZE)
    return folders


def mp4(path: Path, frames: int = 6) -> Path:
    with VideoWriter(path, 5.0) as writer:
        for k in range(frames):
            writer.add(COLORS[scene(k % 8)])
    return path


def folder_of_frames(folder: Path, frames: int = 4) -> Path:
    folder.mkdir()
    for k in range(frames):
        cv2.imwrite(str(folder / f"shot{k + 8}.png"), COLORS[scene(k)][..., ::-1])
    return folder


def run(*arguments: object) -> int:
    return main(["predict", *map(str, arguments), "--device", "cpu"])


@pytest.mark.parametrize("temporal", ["none", "fusion"])
def test_predict_writes_an_overlay_with_the_same_length_and_rate(models, temporal, tmp_path, capsys):
    video = mp4(tmp_path / "in.mp4")
    assert run(video, "--model", models[temporal], "--out", tmp_path / "out.mp4") == 0
    result = open_frames(tmp_path / "out.mp4")
    assert (len(list(result)), result.size, result.rate) == (6, SIZE, pytest.approx(5.0))
    message = capsys.readouterr()
    assert "6 frames in" in message.out
    assert "frames/s" in message.out


def test_predict_says_where_its_colors_are_explained(models, tmp_path, capsys):
    video, out = mp4(tmp_path / "in.mp4", 1), tmp_path / "out.mp4"
    assert run(video, "--model", "tiny-random", "--out", out) == 0
    assert "crossfade labels camvid11" in capsys.readouterr().out
    assert run(video, "--model", models["none"], "--out", out) == 0
    assert "crossfade labels" not in capsys.readouterr().out  # it has classes of its own


def test_predict_names_label_images_after_frames(models, tmp_path):
    frames = folder_of_frames(tmp_path / "in")
    out, labels = tmp_path / "out.mp4", tmp_path / "labels"
    assert run(frames, "--model", models["none"], "--out", out, "--labels", labels, "--rate", 7) == 0
    assert sorted(f.name for f in labels.iterdir()) == ["shot10.png", "shot11.png", "shot8.png", "shot9.png"]
    ids = cv2.imread(str(labels / "shot8.png"), cv2.IMREAD_UNCHANGED)
    assert ids.shape == SIZE
    assert ids.dtype == np.uint8
    assert set(np.unique(ids)) <= {0, 1, 2, 3}
    assert open_frames(out).rate == pytest.approx(7)


def test_two_models_share_the_overlay_along_a_diagonal(models, tmp_path):
    """Each half is that of the model's own overlay."""
    frames, shown = folder_of_frames(tmp_path / "in"), {}
    one, two = (["--model", models[name]] for name in ("none", "fusion"))
    for name, chosen in (("one", one), ("two", two), ("both", [*one, "--beside", models["fusion"]])):
        assert run(frames, *chosen, "--out", tmp_path / f"{name}.mp4") == 0
        shown[name] = [frame.astype(int) for frame in open_frames(tmp_path / f"{name}.mp4")]
    for one_frame, two_frame, both in zip(*shown.values(), strict=True):
        upper_left, lower_right = (slice(0, 10), slice(0, 20)), (slice(-10, None), slice(-20, None))
        assert np.abs(both[upper_left] - one_frame[upper_left]).mean() < 5  # the video is compressed
        assert np.abs(both[lower_right] - two_frame[lower_right]).mean() < 5
        assert np.abs(both[lower_right] - one_frame[lower_right]).mean() > 10
        assert both[SIZE[0] // 2, SIZE[1] // 2].min() > 200  # the white line


def test_predict_notes_frames_of_another_aspect_ratio(models, tmp_path, capsys):
    frames = folder_of_frames(tmp_path / "in")
    for path in frames.iterdir():
        cv2.imwrite(str(path), np.zeros((20, 200, 3), np.uint8))
    assert run(frames, "--model", models["none"], "--out", tmp_path / "out.mp4") == 0
    assert "and these have 200 by 20: adapt it to them" in capsys.readouterr().err


def test_optical_flow_changes_the_result_of_score_fusion(models, tmp_path, capsys):
    torch.manual_seed(1)
    network = FrameModelConfig(kind="deeplab", encoder="tf_efficientnet_lite0", pretrained=False)
    config = VideoNetworkConfig(frame=network, temporal="fusion")
    built = build_video_network(config, 4)
    with torch.no_grad():
        weight = built.temporal.sf_layer.weight  # now minus before: all zero, so class 0, where nothing is known before
        weight[:, 4:] = -weight[:, :4]
    save_model(tmp_path / "model", built, config, SPACE, SIZE)
    results = {}
    capsys.readouterr()
    for optical_flow in ("dis", "none"):
        labels = tmp_path / optical_flow
        video = mp4(tmp_path / "in.mp4", 4)
        out = tmp_path / f"{optical_flow}.mp4"
        assert (
            run(video, "--model", tmp_path / "model", "--out", out, "--labels", labels, "--optical-flow", optical_flow)
            == 0
        )
        assert ("uses optical flow between frames" in capsys.readouterr().err) == (optical_flow == "none")
        results[optical_flow] = [cv2.imread(str(labels / f"{k:06d}.png"), cv2.IMREAD_UNCHANGED) for k in range(4)]
    assert np.array_equal(results["dis"][0], results["none"][0])  # nothing comes before the first frame
    assert not any(labels.any() for labels in results["none"][1:])
    assert all(labels.any() for labels in results["dis"][1:])


@pytest.mark.parametrize(
    "name, words",
    [
        ("missing.mp4", "there is nothing at"),
        ("empty", "contains neither videos"),
        ("cut.mp4", "is truncated"),
        ("words.mp4", "no video that can be read"),
    ],
)
def test_unreadable_videos_are_one_sentence(models, tmp_path, capsys, name, words):
    (tmp_path / "empty").mkdir()
    (tmp_path / "words.mp4").write_text("these are only words " * 100)
    (tmp_path / "cut.mp4").write_bytes(mp4(tmp_path / "in.mp4").read_bytes()[:-200])
    out = tmp_path / "out.mp4"
    assert run(tmp_path / name, "--model", models["none"], "--out", out, "--labels", tmp_path / "labels") == 2
    message = capsys.readouterr().err.strip()
    assert message.startswith("crossfade: ")
    assert words in message
    assert "\n" not in message
    assert not out.exists()
    assert not (tmp_path / "labels").exists()


def test_invalid_options_are_one_sentence(models, tmp_path, capsys):
    video, out = mp4(tmp_path / "in.mp4"), tmp_path / "out.mp4"
    model = models["none"]
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "thesis.txt").write_text("do not delete")
    for arguments, words in (
        (["--model", tmp_path, "--out", out], "is not a model folder"),
        (["--model", model, "--out", tmp_path / "out.avi"], "must end in .mp4"),
        (["--model", model, "--out", video], "is the input video"),
        (["--model", model, "--out", out, "--labels", tmp_path / "mine"], "not an empty folder"),
        (["--model", model, "--out", out, "--rate", "0"], "rate must be above 0"),
    ):
        assert run(video, *arguments) == 2
        message = capsys.readouterr().err.strip()
        assert words in message
        assert "\n" not in message
    for device in ("tpu9", "meta"):
        assert main(["predict", str(video), "--model", str(model), "--out", str(out), "--device", device]) == 2
        assert f"torch finds no device '{device}'" in capsys.readouterr().err
    assert run(video, "--model", model, "--out", video / "out.mp4") == 2
    assert "cannot write" in capsys.readouterr().err
    assert not out.exists()
    assert (tmp_path / "mine" / "thesis.txt").exists()


def test_places_that_cannot_be_replaced_are_refused_before_the_first_frame(models, tmp_path, monkeypatch, capsys):
    video, out = mp4(tmp_path / "in.mp4"), tmp_path / "out.mp4"
    for name in ("empty", "here", "x.mp4"):
        (tmp_path / name).mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "empty")
    monkeypatch.chdir(tmp_path / "here")
    monkeypatch.setattr("crossfade.inference.stream.Segmenter.__call__", None)  # fails at the first frame
    for target, labels, words in (
        (out, tmp_path / "link", "is a link"),
        (out, ".", "is the current folder"),
        (tmp_path / "x.mp4", "new", "x.mp4 is a folder"),
        ("new/out.mp4", "new", "is the folder for the labels, or inside it"),
        ("new.mp4", "new.mp4", "is the folder for the labels, or inside it"),
    ):
        assert run(video, "--model", models["none"], "--out", target, "--labels", labels) == 2
        message = capsys.readouterr().err.strip()
        assert words in message
        assert "\n" not in message


def test_a_request_to_end_leaves_no_temporary_files(models, tmp_path, monkeypatch):
    video, labels = mp4(tmp_path / "in.mp4"), tmp_path / "labels"
    monkeypatch.setattr("crossfade.data.visualization.overlay", lambda *_, **__: os.kill(os.getpid(), signal.SIGTERM))
    with pytest.raises(SystemExit) as end:
        run(video, "--model", models["none"], "--out", tmp_path / "out.mp4", "--labels", labels)
    assert end.value.code == 143
    assert [file.name for file in tmp_path.iterdir()] == ["in.mp4"]


def test_a_file_that_appears_among_the_labels_meanwhile_is_kept(models, tmp_path, monkeypatch):
    video, labels = mp4(tmp_path / "in.mp4"), tmp_path / "labels"
    overlay = visualization.overlay

    def meanwhile(*arguments, **options):
        labels.mkdir(exist_ok=True)
        (labels / "000001.png").write_text("mine")
        return overlay(*arguments, **options)

    monkeypatch.setattr("crossfade.data.visualization.overlay", meanwhile)
    assert run(video, "--model", models["none"], "--out", tmp_path / "out.mp4", "--labels", labels) == 0
    assert (len(list(labels.iterdir())), (labels / "000001.png").read_text()) == (6, "mine")
    assert len(list(open_frames(tmp_path / "out.mp4"))) == 6


def test_a_failing_frame_leaves_no_output(models, tmp_path, capsys):
    video = mp4(tmp_path / "in.mp4", 12)
    content = bytearray(video.read_bytes())
    middle, end = (content.index(b"mdat") + content.index(b"moov")) // 2, content.index(b"moov") - 4
    content[middle:end] = b"x" * (end - middle)
    video.write_bytes(content)
    out, labels = tmp_path / "out.mp4", tmp_path / "labels"
    assert run(video, "--model", models["none"], "--out", out, "--labels", labels) == 2
    assert "in.mp4 ends after " in capsys.readouterr().err
    assert [f.name for f in tmp_path.iterdir()] == ["in.mp4"]


def test_errors_of_the_system_are_one_sentence_and_the_flow_retries_those_that_may_pass(monkeypatch, capsys, tmp_path):
    def refused(number):
        def work(*_):
            raise OSError(number, os.strerror(number), "frames/0.png")

        return work

    monkeypatch.setattr(labels_verb, "main", refused(errno.EACCES))
    assert main(["labels"]) == 2
    assert capsys.readouterr().err.startswith("crossfade: frames/0.png: Permission denied; check that")
    with pytest.raises(SystemExit, match="2"):
        stages.run(refused(errno.EACCES))
    assert capsys.readouterr().err.startswith("error: frames/0.png: Permission denied")
    monkeypatch.setattr(labels_verb, "main", refused(errno.EIO))  # the flow retries such a stage
    assert main(["labels"]) == 1
    with pytest.raises(SystemExit, match="1"):
        stages.run(refused(errno.EIO))
    assert capsys.readouterr().err.count("frames/0.png: Input/output error; the disk") == 2

    def write():
        with error_context("data set 'a'"), atomic_path(Path("a")):
            refused(errno.EIO)()

    monkeypatch.chdir(tmp_path)
    with pytest.raises(SystemExit, match="1"):
        stages.run(write)


def test_labels_shows_label_spaces(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "120")
    assert main(["labels"]) == 0
    assert {"camvid11", "synthia12", "viper15", "cityscapes19"} <= set(capsys.readouterr().out.split())
    assert main(["labels", "synthia12"]) == 0
    shown = capsys.readouterr().out
    assert "fence (not scored)" in shown
    (rider,) = [line.split() for line in shown.splitlines() if " rider " in line]
    assert rider == ["10", "rider", "10", "11", "25", "12"]
    assert main(["labels", "synthia_12"]) == 2
    assert "did you mean 'synthia12'" in capsys.readouterr().err


def test_labels_shows_names_as_they_are(tmp_path, capsys):
    (tmp_path / "classes.txt").write_text("road\ncar [moving]\n")
    assert main(["labels", str(tmp_path / "classes.txt")]) == 0
    shown = capsys.readouterr().out
    assert " car [moving] " in shown
    assert "other ids are errors" in shown
