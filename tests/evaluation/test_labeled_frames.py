"""`crossfade evaluate A --beside B --frames DIR --labels DIR`: which model is better on a few labeled frames?"""

import json

import cv2
import numpy as np
import pytest
import torch

from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.data.label_space import LabelSpace, load_label_space
from crossfade.evaluation.labeled_frames import MAX_CONTEXT_FRAMES, find_labeled_frames
from crossfade.inference.stream import stream
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig

pytestmark = pytest.mark.slow

SIZE, COUNT = (48, 64), 8


def model(folder, seed, temporal="none"):
    """A tiny model with random weights, which sees several classes."""
    torch.manual_seed(seed)
    network = FrameModelConfig(kind="deeplab", pretrained=False, channels=16, skip_channels=8)
    config, space = VideoNetworkConfig(frame=network, temporal=temporal), load_label_space("camvid11")
    built = build_video_network(config, len(space.classes))
    torch.nn.init.normal_(built.frame.classifier.weight, std=20)
    save_model(folder, built, config, space, SIZE)
    return load_model(folder)


@pytest.fixture(scope="module")
def frames(tmp_path_factory):
    """A folder of unlike pictures, two models, and labels that are what the first one sees."""
    root = tmp_path_factory.mktemp("frames")
    first = model(root / "first", 0)
    model(root / "second", 1)
    rng = np.random.default_rng(0)
    pictures = [cv2.resize(rng.integers(0, 255, (6, 8, 3), np.uint8), SIZE[::-1]) for _ in range(COUNT)]
    for k, (picture, seen) in enumerate(zip(pictures, stream(first.network, pictures, SIZE), strict=True)):
        write_png(root / f"photos/p{k}.png", picture)
        write_png(root / f"labels/p{k}.png", seen.labels)
    return root


def evaluate(*words):
    return main(["evaluate", *map(str, words), "--device", "cpu"])


def test_the_better_of_two_models_is_named(frames, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(frames)
    given = ["--frames", "photos", "--labels", "labels"]
    assert (
        evaluate("first", "--beside", "second", *given, "--json", tmp_path / "all.json", "--out", tmp_path / "o") == 0
    )
    printed = capsys.readouterr().out
    found = json.loads((tmp_path / "all.json").read_text())
    gain = 100 * (found["miou"] - found["beside"]["miou"])
    assert found["miou"] == 1.0
    assert found["difference"]["gain"] == pytest.approx(gain)
    assert found["difference"]["answer"] == "better"
    margin = found["difference"]["margin"]
    assert f"first is better than second: {gain:+.1f} ± {margin:.1f} points of mIoU, from {COUNT} frames\n" in printed
    assert f"\nmIoU                     100.0 %    {100 * found['beside']['miou']:6.1f} %\n" in printed
    assert "8 images in photos; 8 labels in labels\nassumed: the label mapping is 'camvid11'," in printed
    assert (tmp_path / "o/labels_preview.png").is_file()
    strip = json.loads((tmp_path / "o/index.json").read_text())["strips"][0]
    assert list(strip["panels"]) == ["frame", "truth", "prediction", "beside"]
    assert evaluate("second", "--beside", "first", *given) == 0
    assert "second is worse than first: -" in capsys.readouterr().out
    assert evaluate("first", "--beside", "first", *given) == 0
    assert "first is not clearly better or worse than first: +0.0 ± 0.0 points" in capsys.readouterr().out
    assert evaluate("first", *given) == 0
    assert "first on labels: 8 labeled frames\n" in capsys.readouterr().out


def test_what_the_ids_mean_is_found_by_what_the_model_sees(frames, tmp_path, monkeypatch, capsys):
    """The same labels in the ids of Cityscapes' files, where 7 is the road and 11 a building."""
    monkeypatch.chdir(frames)
    ids = {known: raw for raw, known in load_label_space("camvid11").tables["cityscapes_ids"].items()} | {255: 0}
    for path in (frames / "labels").iterdir():
        label = cv2.imread(str(path), cv2.IMREAD_UNCHANGED)
        write_png(tmp_path / "raw" / path.name, np.vectorize(ids.get)(label).astype(np.uint8))
        write_png(tmp_path / "odd" / path.name, (label + 100).astype(np.uint8))
    assert evaluate("first", "--frames", "photos", "--labels", tmp_path / "raw") == 0
    printed = capsys.readouterr().out
    assert "the label mapping is 'cityscapes_ids'" in printed
    assert "mIoU                     100.0 %\n" in printed
    assert evaluate("first", "--frames", "photos", "--labels", tmp_path / "odd") == 2
    assert "say what the ids mean, with --table" in capsys.readouterr().err
    meant = {str(k + 100): name for k, name in enumerate(load_label_space("camvid11").classes)}
    (tmp_path / "ids.json").write_text(json.dumps(meant))
    assert evaluate("first", "--frames", "photos", "--labels", tmp_path / "odd", "--table", tmp_path / "ids.json") == 0
    assert "mIoU                     100.0 %\n" in capsys.readouterr().out


def test_a_model_is_scored_in_classes_of_its_own(frames, tmp_path, monkeypatch, capsys):
    """By their names, in labels that have other names for some, and none for one."""
    monkeypatch.chdir(frames)
    first, space = load_model(frames / "first"), load_label_space("camvid11")
    names = [{"pedestrian": "Person", "bicyclist": "lane marking"}.get(name, name.title()) for name in space.classes]
    own = LabelSpace("own", tuple(names), space.colors, {})
    save_model(tmp_path / "own", first.network, first.config, own, SIZE)
    given = ["--frames", "photos", "--labels", "labels"]
    assert evaluate(tmp_path / "own", *given) == 0  # labels as the model itself writes them
    assert "assumed: the label mapping is the model's own class list" in capsys.readouterr().out
    assert evaluate(tmp_path / "own", *given, "--table", "camvid11") == 0
    lines = capsys.readouterr().out.splitlines()
    assert {"the label mapping is 'camvid11'", "scored in the 11 classes of 'own'"} <= {*lines}
    assert "mIoU                     100.0 %" in lines
    assert "IoU Person               100.0 %" in lines
    assert "IoU lane marking             –" in lines


def test_a_network_with_a_memory_sees_the_frames_before(tmp_path):
    """But none before a cut."""
    wide = cv2.resize(np.random.default_rng(0).integers(0, 255, (5, 24), np.uint8), (400, 48))
    with VideoWriter(tmp_path / "drive.mp4", 12.0) as writer:
        for k in range(40):
            picture = wide[:, 2 * k : 2 * k + 64] if k < 30 else 255 - wide[:, 300:364]
            writer.add(np.repeat(picture[..., None], 3, 2))
    for k in (3, 25, 27, 32):
        write_png(tmp_path / f"labels/drive_{k}.png", np.zeros(SIZE, np.uint8))
    videos = {}
    for temporal in ("none", "fusion"):
        one = model(tmp_path / temporal, 0, temporal)
        found = find_labeled_frames([str(tmp_path / "drive.mp4")], tmp_path / "labels", "camvid11", [one])
        (tmp_path / f"frames-{temporal}").mkdir()
        domain = found.domain(one, tmp_path / f"frames-{temporal}", "cpu")
        videos[temporal] = [[int(f.image[4:10]) for f in video.frames] for video in domain.videos]
    assert videos["none"] == [[3], [25], [27], [32]]
    assert videos["fusion"] == [[0, 1, 2, 3], [*range(25 - MAX_CONTEXT_FRAMES, 30)], [30, 31, 32]]
    assert domain.archive(domain.videos[0]).pairs


def test_two_models_need_two_labeled_frames(frames, tmp_path, monkeypatch, capsys):
    """Which is said before anything is scored."""
    monkeypatch.chdir(frames)
    write_png(tmp_path / "p0.png", cv2.imread("labels/p0.png", cv2.IMREAD_UNCHANGED))
    assert evaluate("first", "--beside", "second", "--frames", "photos", "--labels", tmp_path) == 2
    captured = capsys.readouterr()
    assert "has one label image, too few to compare two models: label more frames" in captured.err
    assert "mIoU" not in captured.out


def test_options_that_do_not_fit_are_one_sentence(frames, monkeypatch, capsys):
    monkeypatch.chdir(frames)
    for words, sentence in (
        ([], "choose the evaluation data: either --frames DIR --labels DIR, or --pair"),
        (["--frames", "photos", "--pair", "street"], "choose the evaluation data"),
        (["--frames", "photos"], "there are no labels in photos: give their folder or export file with --labels"),
        (["--pair", "street", "--table", "camvid11"], "belong together"),
        (["--frames", "photos", "--labels", "photoz"], "no folder"),
        (
            ["--frames", "photos", "--labels", "labels", "--table", "camvid"],
            "unknown label mapping 'camvid'; did you mean",
        ),
    ):
        assert evaluate("first", *words) == 2
        message = capsys.readouterr().err.strip()
        assert sentence in message
        assert "\n" not in message
