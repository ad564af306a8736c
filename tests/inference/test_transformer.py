"""A head on a frozen vision transformer in every runtime and format, and in int8."""

import json
from dataclasses import replace

import cv2
import numpy as np
import pytest
import torch
import torch.nn.functional as F
from helpers.toy_video import SPACE

import crossfade as cf
from crossfade.cli.main import main
from crossfade.core.files import write_png
from crossfade.data.dataset import frame_to_tensor
from crossfade.inference.export import MIN_FRAMES_TO_TRACE, export, runner_for
from crossfade.inference.graphs import Graphs
from crossfade.inference.quantize import quantize
from crossfade.inference.quantize_tokens import quantize_by_token
from crossfade.inference.resizing import PlainAntialiasing
from crossfade.inference.runtimes import load_onnx
from crossfade.models.checkpoint_io import save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.merged_classes import ClassMerging

pytestmark = pytest.mark.slow

onnx = pytest.importorskip("onnx")
pytest.importorskip("onnxruntime")
SIZE = (72, 104)
"""No multiple of the patch size, so that the network resizes its input."""


def image(seed, shape=SIZE):
    colors = np.random.default_rng(seed).integers(0, 256, (6, 8, 3), np.uint8)
    return cv2.resize(colors, shape[::-1], interpolation=cv2.INTER_NEAREST)


def tensor(frame):
    return frame_to_tensor(frame, frame.shape[:2])[1].contiguous()


@pytest.fixture(params=["onnx", "openvino"])
def runtime(request):
    if request.param == "openvino":
        pytest.importorskip("openvino")
    return request.param


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """A smoothed model with merged classes, one of whose tokens is huge, and frames beside it."""
    torch.manual_seed(0)
    count = len(SPACE.classes)
    config = VideoNetworkConfig(
        frame=FrameModelConfig(kind="frozen_vit", encoder="test_vit", pretrained=False, channels=16),
        merging=ClassMerging(classes=2 * count, merged=tuple((k, k + count) for k in range(count))),
    )
    network = build_video_network(config, count)
    inner, batch = network.frame.inner, torch.cat([tensor(image(k)) for k in range(8)])
    with torch.no_grad():
        inner.encoder.cls_token[..., 0] = 1000
        features = inner.encode(batch)
        for _ in range(60):  # batch-norm statistics, without which the logits hardly depend on the image
            inner.decode(features)
        inner.classifier.bias -= inner.eval().decode(features).logits.mean((0, 2, 3))
    root = tmp_path_factory.mktemp("transformer")
    save_model(root / "model", network, config, SPACE, SIZE, steady=True)
    for k in range(6):
        write_png(root / f"frames/{k}.png", image(k))
    return root


@pytest.fixture
def model(folder):
    return cf.load_model(folder / "model")


@pytest.fixture(scope="module")
def int8(folder):
    file = folder / "int8.onnx"
    assert main(["export", str(folder / "model"), "--int8", str(folder / "frames"), "--out", str(file)]) == 0
    return file


def agreement(model, other, frames, runtime):
    expected = np.stack([result.labels for result in cf.predict(model, frames, device="cpu", runtime="torch")])
    found = np.stack([result.labels for result in cf.predict(other, frames, device="cpu", runtime=runtime)])
    assert len(np.unique(expected)) > 2
    return (found == expected).mean()


@pytest.mark.parametrize("mode", ["bilinear", "bicubic"])
@pytest.mark.parametrize("size", [(37, 37), (30, 40), (26, 46), (5, 90)])
def test_plain_antialiasing_equals_that_of_torch(mode, size):
    maps = torch.rand(2, 3, 37, 37, generator=torch.Generator().manual_seed(0))
    with PlainAntialiasing():
        found = F.interpolate(maps, size, mode=mode, antialias=True)
    torch.testing.assert_close(found, F.interpolate(maps, size, mode=mode, antialias=True), rtol=0, atol=1e-5)


def test_each_runtime_predicts_as_torch_does(runtime, model, folder):
    assert agreement(model, model, folder / "frames", runtime) > (0.9999 if runtime == "onnx" else 0.98)


def test_a_short_video_gets_onnx_runtime(model):
    assert isinstance(runner_for(model.network, SIZE, MIN_FRAMES_TO_TRACE, None), Graphs)


def test_labels_agree_with_predict_at_any_aspect_ratio(runtime, model, tmp_path):
    assert export(model, "onnx", tmp_path / "labels.onnx", labels=True).keeps_aspect
    run = load_onnx(tmp_path / "labels.onnx", ["frame"], runtime)
    for shape in (SIZE, (180, 320), (200, 200)):
        frame = image(0, shape)
        assert (run(tensor(frame))[0][0].numpy() == cf.predict(model, frame, device="cpu").labels).mean() > 0.97


def test_labels_are_the_same_in_opencv(model, tmp_path):
    export(model, "onnx", tmp_path / "labels.onnx", labels=True)
    network = cv2.dnn.readNetFromONNX(str(tmp_path / "labels.onnx"))
    for frame in (image(0, shape) for shape in (SIZE, (180, 320))):
        network.setInput(tensor(frame).numpy())
        assert (network.forward()[0] == cf.predict(model, frame, device="cpu").labels).mean() > 0.97


def test_torch_export_equals_the_network(model, tmp_path):
    export(model, "torch-export", tmp_path / "graph.pt2")
    frame = tensor(image(0))
    with torch.no_grad():
        (found,) = torch.export.load(tmp_path / "graph.pt2").module()(frame)
        torch.testing.assert_close(found, model.network.stream().step(frame, None), rtol=0, atol=1e-4)


def test_int8_predicts_as_the_network_does(runtime, model, int8, folder):
    graph = cf.load_model(int8)
    assert graph.steady
    assert json.loads(int8.with_suffix(".json").read_text())["precision"] == "int8"
    matrices = [tensor for tensor in onnx.load(int8).graph.initializer if len(tensor.dims) == 2]
    assert sum(tensor.data_type == onnx.TensorProto.INT8 for tensor in matrices) == 4 * 6
    assert agreement(model, graph, folder / "frames", runtime) > 0.97


def test_int8_with_labels_takes_larger_frames(runtime, model, folder, tmp_path):
    export(model, "onnx", tmp_path / "labels.onnx", labels=True, int8=[folder / "frames"])
    frame = image(0, (144, 208))
    (found,) = load_onnx(tmp_path / "labels.onnx", ["frame"], runtime)(tensor(frame))
    assert (found[0].numpy() == cf.predict(model, frame, device="cpu").labels).mean() > 0.95


def test_a_decoder_on_a_plain_transformer_is_quantized_by_token_too(model, folder, tmp_path):
    torch.manual_seed(0)
    frame = FrameModelConfig(kind="segformer", encoder="test_vit", pretrained=False, channels=8)
    network = build_video_network(VideoNetworkConfig(frame=frame), len(model.classes)).eval()
    exported = export(replace(model, network=network), "onnx", tmp_path / "int8.onnx", int8=[folder / "frames"])
    assert sum(node.op_type == "ReduceMax" for node in onnx.load(tmp_path / "int8.onnx").graph.node) >= 4 * 6
    assert exported.agreement.pixels > 0.95


def test_one_scale_for_a_tensor_would_ruin_this_network(model, folder, tmp_path, monkeypatch):
    monkeypatch.setattr("crossfade.inference.export.quantize_by_token", quantize)
    assert export(model, "onnx", tmp_path / "int8.onnx", int8=[folder / "frames"]).agreement.pixels < 0.7


@pytest.mark.parametrize(
    ("classes", "ids"),
    [("Red\nGreen\nBlue\nNever", [0, 1, 2, 3]), ("Cool = Green, Blue\nWarm = Red, Never", [1, 0, 0, 1])],
)
def test_int8_is_evaluated(classes, ids, model, int8, folder, tmp_path):
    for k, result in enumerate(cf.predict(model, folder / "frames", device="cpu")):
        write_png(tmp_path / f"labels/{k}.png", np.array(ids, np.uint8)[result.labels])
    (tmp_path / "classes.txt").write_text(classes)
    data = ["--frames", folder / "frames", "--labels", tmp_path / "labels", "--table", tmp_path / "classes.txt"]
    assert (
        main(["evaluate", *map(str, [int8, "--beside", folder / "model", *data, "--json", tmp_path / "all.json"])]) == 0
    )
    scores = json.loads((tmp_path / "all.json").read_text())
    assert scores["beside"]["miou"] > 0.6  # merged classes add probabilities, so they differ from merged labels
    assert scores["miou"] == pytest.approx(scores["beside"]["miou"], abs=0.05)


def test_a_linear_layer_keeps_small_tokens_and_channels_beside_huge_ones(runtime, tmp_path):
    random = np.random.default_rng(0)
    tokens, weight = random.normal(size=(1, 20, 64)).astype(np.float32), random.normal(size=(64, 32)).astype(np.float32)
    tokens[:, 0] *= 1000
    tokens[:, 1] = 0
    tokens[..., 0] *= 100
    weight[0] /= 100
    helper, file = onnx.helper, tmp_path / "linear.onnx"
    ends = [
        [helper.make_tensor_value_info(name, onnx.TensorProto.FLOAT, (1, 20, n))] for name, n in (("x", 64), ("y", 32))
    ]
    product = helper.make_node("MatMul", ["x", "w"], ["y"])
    graph = helper.make_graph([product], "linear", *ends, [onnx.numpy_helper.from_array(weight, "w")])
    onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 20)], ir_version=9), file)
    quantize_by_token(file, file, [tokens])
    found, expected = load_onnx(file, ["x"], runtime)(torch.from_numpy(tokens))[0].numpy(), tokens @ weight
    assert (np.linalg.norm(found - expected, axis=-1) <= 0.05 * np.linalg.norm(expected, axis=-1)).all()
