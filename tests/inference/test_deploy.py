"""Graphs for deployment: any aspect ratio, int8, OpenVINO, and an exported graph as the model of `predict`."""

import json
import os
import re
import subprocess
import sys

import cv2
import numpy as np
import pytest
import torch
from helpers.toy_network import ToyFrame
from helpers.toy_video import SPACE
from timm.layers import Conv2dSame

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.errors import UserError
from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.inference.export import export
from crossfade.inference.resizing import fitted_size_in_graph, resize_in_graph
from crossfade.inference.runtimes import int8_runtime, load_onnx
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import Model
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.slow

onnx = pytest.importorskip("onnx")
SIZE = (96, 128)
SHAPES = [(96, 128), (180, 320), (320, 180), (70, 100), (60, 250), (300, 420)]


def image(shape, seed=0):
    colors = np.random.default_rng(seed).integers(0, 256, (6, 8, 3), np.uint8)
    return cv2.resize(colors, shape[::-1], interpolation=cv2.INTER_NEAREST)


def tensor(frame):
    return frame_to_tensor(frame, frame.shape[:2])[1]


@pytest.fixture
def model(monkeypatch):
    """A toy model whose classes are about equally frequent, which the commands load by the name "toy"."""
    torch.manual_seed(0)
    frame = ToyFrame(len(SPACE.classes))
    with torch.no_grad():
        for k in range(30):  # batch-norm statistics, without which the logits hardly depend on the image
            frame(tensor(image(SIZE, k)))
        frame.classifier.bias -= frame.eval()(tensor(image(SIZE))).logits.mean((0, 2, 3))
    toy = Model(VideoNetwork(frame, NoMemory()).eval(), SIZE, SPACE.name, SPACE.classes, SPACE.colors, {})
    monkeypatch.setattr("crossfade.cli.export.read_models", lambda *_: [toy])
    return toy


@pytest.fixture
def video(tmp_path):
    with VideoWriter(tmp_path / "drive.mp4", 10) as writer:
        for k in range(6):
            writer.add(image((180, 320), k))
    return tmp_path / "drive.mp4"


def needs(runtime):
    pytest.importorskip("onnxruntime" if runtime == "onnx" else runtime)


@pytest.mark.parametrize("shape", SHAPES)
def test_resizing_in_a_graph_equals_that_of_predict(shape):
    frame, size = np.random.default_rng(0).integers(0, 256, (*shape, 3), np.uint8), fitted_size(shape, SIZE)
    assert fitted_size_in_graph(tensor(frame), SIZE) == size
    assert (resize_in_graph(tensor(frame), size) - frame_to_tensor(frame, size)[1]).abs().max() < 1.01 / 255


@pytest.mark.parametrize(("runtime", "least"), [("onnx", 0.995), ("openvino", 0.9)])
def test_labels_agree_with_predict_at_any_aspect_ratio(runtime, least, model, tmp_path, capsys):
    needs(runtime)
    assert main(["export", "toy", "--labels", "--out", str(tmp_path / "graph.onnx")]) == 0
    assert "any aspect ratio" in capsys.readouterr().out
    run = load_onnx(tmp_path / "graph.onnx", ["frame"], runtime)
    for frame in map(image, SHAPES):
        expected = cf.predict(model, frame, device="cpu").labels
        assert len(np.unique(expected)) > 2
        assert (run(tensor(frame))[0][0].numpy() == expected).mean() > least


@pytest.mark.parametrize("shape", [(SIZE[0], SIZE[1] // 3), (SIZE[0] // 2, SIZE[1])])
def test_a_graph_of_one_size_pads_frames_of_another_shape(shape, model, tmp_path):
    needs("onnx")
    assert main(["export", "toy", "--out", str(tmp_path / "graph.onnx")]) == 0
    frame, padded = image(shape), np.full((*SIZE, 3), 128, np.uint8)
    padded[: shape[0], : shape[1]] = frame
    graph = cf.load_model(tmp_path / "graph.onnx").network.frame
    found = graph(tensor(frame)).logits.argmax(1)[0].numpy()
    assert (found == cf.predict(model, padded, device="cpu").labels[: shape[0], : shape[1]]).mean() > 0.97


@pytest.mark.parametrize(("size", "is_int8"), [(None, False), (SIZE, False), (SIZE, True)])
def test_labels_are_the_same_in_opencv(size, is_int8, model, video, tmp_path):
    padded = next(layer for layer in model.network.modules() if isinstance(layer, torch.nn.Conv2d))
    padded.__class__, padded.padding = Conv2dSame, (0, 0)  # computes with the size of its input, as in street-lite0
    exported = export(model, "onnx", tmp_path / "graph.onnx", True, size, [video] * is_int8)
    assert exported.keeps_aspect == (size is None)
    run, network = load_onnx(tmp_path / "graph.onnx", ["frame"]), cv2.dnn.readNetFromONNX(str(tmp_path / "graph.onnx"))
    for frame in (tensor(image(shape)).contiguous() for shape in SHAPES):
        network.setInput(frame.numpy())
        found, expected = network.forward(), run(frame)[0].numpy()
        assert (found.shape, len(np.unique(expected)) > 2) == ((1, *frame.shape[2:]), True)
        assert (found == expected).mean() > (0.9 if is_int8 else 0.999)


@pytest.mark.parametrize(("machine", "runtime"), [("x86_64", "openvino"), ("aarch64", "onnx"), ("arm64", "onnx")])
def test_int8_is_measured_in_the_runtime_that_predicts(machine, runtime, model, video, tmp_path, monkeypatch):
    needs("openvino")
    monkeypatch.setattr("platform.machine", lambda: machine)
    agreement = export(model, "onnx", tmp_path / "int8.onnx", int8=[video]).agreement
    assert agreement.runtime == cf.load_model(tmp_path / "int8.onnx").network.frame.runtime == runtime


def test_a_graph_of_one_size_says_which_size_suits_wide_video(model, tmp_path, capsys):
    assert main(["export", "toy", "--out", str(tmp_path / "graph.pt2")]) == 0
    assert "1920x1080 video, export with --size 96 160" in capsys.readouterr().out


@pytest.mark.parametrize("labels", [[], ["--labels"]])
def test_int8_prints_its_agreement_with_the_original(labels, model, video, tmp_path, capfd, caplog):
    out = tmp_path / "int8.onnx"
    assert main(["export", "toy", "--int8", str(video), "--out", str(out), *labels]) == 0
    printed = re.search(r"on 3 others, int8 agrees with the original on ([\d.]+)% ", capfd.readouterr().out)
    assert not caplog.text
    description = json.loads(out.with_suffix(".json").read_text())
    assert (description["precision"], description["size"]) == ("int8", [96, 160])
    weights = [tensor for tensor in onnx.load(out).graph.initializer if len(tensor.dims) == 4]
    assert sum(tensor.data_type == onnx.TensorProto.INT8 for tensor in weights) == 3
    expected = [*cf.predict(model, video, device="cpu")][1::2]
    if labels:
        run = load_onnx(out, ["frame"], int8_runtime())
        found = [run(tensor(result.frame))[0][0].numpy() for result in expected]
    else:
        found = [cf.predict(cf.load_model(out), result.frame).labels for result in expected]
    agreement = 100 * np.mean([labels == result.labels for labels, result in zip(found, expected, strict=True)])
    assert 85 < agreement < 100
    assert float(printed[1]) == pytest.approx(agreement, abs=1)


@pytest.mark.parametrize(("runtime", "name"), [("onnx", "ONNX Runtime"), ("openvino", "OpenVINO")])
def test_predict_runs_a_network_and_its_graph_in_each_runtime(runtime, name, model, video, tmp_path, capsys):
    needs(runtime)
    export(model, "onnx", tmp_path / "int8.onnx", int8=[video])
    frames = [image((180, 320))] * 2
    expected = cf.predict(model, frames[0], device="cpu").labels
    for each in (model, cf.load_model(tmp_path / "int8.onnx")):
        results = [*cf.predict(each, iter(frames), device="cpu", runtime=runtime)]
        assert [(result.labels == expected).mean() > 0.85 for result in results] == [True, True]
    options = ["--model", str(tmp_path / "int8.onnx"), "--runtime", runtime, "--steady", "--quiet"]
    assert main(["predict", str(video), "--out", str(tmp_path / "out.mp4"), *options]) == 0
    assert f"with {name}" in capsys.readouterr().out


def test_graphs_that_cannot_be_used_are_refused(model, video, tmp_path):
    export(model, "onnx", tmp_path / "labels.onnx", labels=True)
    export(model, "onnx", tmp_path / "int8.onnx", int8=[video])
    graph = cf.load_model(tmp_path / "int8.onnx")
    (tmp_path / "int8.onnx").write_bytes(b"damaged")
    for call, words in (
        (lambda: cf.load_model(tmp_path / "labels.onnx"), "export it without --labels"),
        (lambda: cf.load_model(tmp_path / "other.onnx"), "does not exist"),
        (lambda: cf.predict(graph, image(SIZE)), "cannot load the graph int8.onnx"),
        (lambda: graph.config, "can only predict"),
        (lambda: export(graph, "onnx", tmp_path / "again.onnx"), "is already an exported graph"),
    ):
        with pytest.raises(UserError, match=words):
            call()


def test_a_signal_is_handled_after_graphs_of_openvino_were_freed(model, tmp_path):
    """It runs in a process of its own, because a failure is a segmentation fault."""
    needs("openvino")
    export(model, "onnx", tmp_path / "toy.onnx")
    program = (
        "import pathlib, signal; from crossfade.inference.runtimes import load_onnx; "
        "signal.signal(signal.SIGTERM, lambda *_: print('handled')); "
        "first, second = (load_onnx(pathlib.Path('toy.onnx'), [], 'openvino') for _ in range(2)); "
        "del first, second; signal.raise_signal(signal.SIGTERM)"
    )
    assert subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True) == "handled\n"


def test_the_runtimes_start_without_telemetry(tmp_path):
    """With telemetry, each of them would store an id for this machine in the home folder."""
    needs("openvino")
    environment = {name: os.environ[name] for name in ("PATH", "PYTHONPATH") if name in os.environ}
    program = (
        "import os, crossfade; "
        "assert os.environ['ORT_DISABLE_TELEMETRY'] == os.environ['OPENVINO_TELEMETRY_OPTOUT'] == '1'; "
        "import onnxruntime, openvino"
    )
    subprocess.run([sys.executable, "-c", program], env=environment | {"HOME": str(tmp_path)}, check=True)
    assert not [*tmp_path.iterdir()]
