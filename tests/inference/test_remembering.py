"""A network with a memory runs in full on key frames only: from files, live, exported and in an evaluation."""

import copy
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from unittest.mock import MagicMock

import numpy as np
import pytest
import torch
from helpers.toy_memory import SIZE, as_clip, remembering_model, squares
from helpers.toy_video import COLORS, SPACE

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.core.files import read_json, write_png
from crossfade.data.label_space import LabelSpace
from crossfade.inference.export import export
from crossfade.inference.remembering import RememberingStream
from crossfade.inference.stream import Segmenter, live_predictions, segment
from crossfade.inference.together import last_labels
from crossfade.media.video.live import LiveVideo
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import save_model
from crossfade.models.starting_weights import with_classes

pytestmark = pytest.mark.slow

FRAMES, CLASSES = squares(10)


@pytest.fixture(scope="module")
def model():
    return remembering_model()


@pytest.fixture(scope="module")
def place(model, tmp_path_factory):
    folder = tmp_path_factory.mktemp("memory")
    save_model(folder / "model", model.network, model.config, SPACE, SIZE)
    for k, (frame, classes) in enumerate(zip(FRAMES, CLASSES, strict=True)):
        write_png(folder / "frames" / f"{k}.png", frame)
        write_png(folder / "labels" / f"{k}.png", classes.astype(np.uint8))
    for name, rate in (("fast", 30.0), ("slow", 1.0)):
        with VideoWriter(folder / f"{name}.mp4", rate) as writer:
            for frame in FRAMES:
                writer.add(frame)
    (folder / "graphs").mkdir()
    export(copy.deepcopy(model), "onnx", folder / "graphs/g.onnx", int8=[folder / "frames"])
    return folder


def run(model, frames=FRAMES, **options):
    """Return the numbers of the key frames, and the labels."""
    found = list(segment(model, frames, "cpu", **options))
    return [k for k, each in enumerate(found) if not each.is_carried], np.array([each.labels.ravel() for each in found])


def test_the_frame_model_sees_only_key_frames_and_the_others_follow_the_video(model):
    calls, truth = [], CLASSES.reshape(10, -1)
    with model.network.frame.register_forward_hook(lambda *_: calls.append(1)):
        keys, labels = run(model)
    assert (keys, len(calls)) == ([0, 6], 2)
    assert np.array_equal(labels[keys], run(model.without_memory())[1][keys])
    assert (labels[5] == truth[5]).mean() > 0.85 > 0.7 > (labels[0] == truth[5]).mean()
    assert np.array_equal(last_labels(model, FRAMES[:4], "cpu").ravel(), labels[3])


def test_photos_are_all_key_frames_and_nothing_crosses_a_cut(model):
    photos = [squares(1, seed)[0][0] for seed in (1, 2, 3)]
    keys, _ = run(model, [np.ascontiguousarray(FRAMES[0].swapaxes(0, 1)), *photos, *FRAMES[:3]])
    assert keys == [0, 1, 2, 3, 4, 5, 6]  # among photos, even a burst
    assert np.array_equal(run(model, [photos[0], *FRAMES[:3]])[1][1:], run(model, FRAMES[:3])[1])


def test_something_new_starts_a_key_frame(model):
    scene = np.tile(FRAMES[0], (3, 3, 1))
    visited = scene.copy()
    visited[96:192, 128:224] = np.where(np.arange(96)[:, None] % 12 < 6, 255, 200)
    assert run(replace(model, size=scene.shape[:2]), [scene, scene, visited, visited])[0] == [0, 2]


@torch.inference_mode()
def test_a_late_key_frame_is_carried_to_the_present(model):
    release, frames, network = threading.Event(), as_clip(FRAMES, "").frames.unbind(1), model.network
    with ThreadPoolExecutor(1) as background:
        background.submit(release.wait, 60)
        live, waiting = (RememberingStream(network.stream(), network.memory, each) for each in (background, None))
        early = [torch.equal(live.step(frame, None), waiting.step(frame, None)) for frame in frames[:9]]
        release.set()
        background.submit(int).result()
        assert early == [True] * 6 + [False] * 3
        assert torch.allclose(live.step(frames[9], None), waiting.step(frames[9], None), atol=1e-4)


@pytest.mark.parametrize("drops", [True, False])
def test_only_live_video_that_drops_frames_has_its_key_frames_in_the_background(model, place, monkeypatch, drops):
    threads = set()
    hook = model.network.frame.register_forward_hook(lambda *_: threads.add(threading.current_thread()))
    with hook, (place / "fast.mp4").open() as file:
        monkeypatch.setattr("sys.stdin", file)
        with LiveVideo("-", drop_frames=False) as video:
            camera = MagicMock(size=SIZE, drops=drops, __iter__=lambda _: iter(video))
            assert list(live_predictions([Segmenter(model, "cpu")], camera))
    assert {each is not threading.current_thread() for each in threads} == {False, drops}


@pytest.mark.parametrize(
    "words, note",
    [
        (["frames", "--steady"], "the full network segmented 2 of the 10 frames"),
        (["frames", "--flip"], "because of test-time augmentation"),
        (["slow.mp4"], "because of the time between"),
    ],
)
def test_predict_says_how_the_memory_was_used(place, monkeypatch, capsys, words, note):
    monkeypatch.chdir(place)
    for more in ([], ["--no-memory"]):
        assert main(["predict", *words, "--model", "model", "--out", "out.mp4", *more]) == 0
        assert (note in capsys.readouterr().err) == (not more)


@pytest.mark.parametrize("more", [[], ["--no-memory"]])
def test_evaluate_scores_what_predict_gives(model, place, monkeypatch, more):
    monkeypatch.chdir(place)
    words = ["model", "--frames", "frames", "--labels", "labels", "--table", "own", "--json", "scores.json"]
    assert main(["evaluate", *words, *more]) == 0
    right = (run(model.without_memory() if more else model)[1] == CLASSES.reshape(10, -1)).mean()
    assert read_json(place / "scores.json")["pixel_accuracy"] == pytest.approx(right, abs=1e-4)


@pytest.mark.parametrize("name, runtime", [("model", "onnx"), ("graphs/g.onnx", "onnx"), ("graphs/g.onnx", "openvino")])
def test_graphs_agree_with_the_network(model, place, name, runtime):
    keys, labels = run(cf.load_model(place / name), runtime=runtime)
    assert keys == [0, 6]
    assert (labels == run(model)[1]).mean() > 0.97


@pytest.mark.parametrize("name", ["model", "graphs/g.onnx"])
def test_classes_can_be_converted(place, name):
    given, space = cf.load_model(place / name), LabelSpace("own", SPACE.classes[2::-1], COLORS[:3], {})
    keys, labels = run(replace(given, network=with_classes(given, space)))
    assert keys == [0, 6]
    assert (labels == 2 - run(given)[1]).mean() > 0.97


def test_the_main_graph_works_alone_and_not_beside_another_memory(place, tmp_path, caplog):
    folder = shutil.copytree(place / "graphs", tmp_path / "graphs")
    (folder / "g-recall.onnx").write_bytes(b"another")
    with pytest.raises(UserError, match="not of the same export"):
        cf.load_model(folder / "g.onnx")
    (folder / "g-recall.onnx").unlink()
    assert run(cf.load_model(folder / "g.onnx"))[0] == list(range(10))
    assert "put g-recall.onnx beside it" in caplog.text


def test_an_export_without_the_memory_removes_its_graphs(model, tmp_path):
    for labels, names in ((False, ["g-recall.pt2", "g-remember.pt2"]), (True, [])):
        export(copy.deepcopy(model), "torch-export", tmp_path / "g.pt2", labels)
        assert sorted(file.name for file in tmp_path.glob("g*")) == [*names, "g.json", "g.pt2"]
