"""The network that `--distill` trains gives the same masks in every way in which it is run."""

import copy
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import torch
from helpers.quick_adaptation import pan
from helpers.toy_video import SPACE
from PIL import Image
from torch import nn

from crossfade.cli import predict_steps
from crossfade.cli.main import main
from crossfade.core.files import read_json
from crossfade.data.dataset import frame_to_tensor
from crossfade.inference import stream
from crossfade.inference.export import export
from crossfade.inference.folding import folded, is_foldable
from crossfade.inference.stream import MIN_FRAMES_IF_FOLDED, Segmenter, segment
from crossfade.media.video.reader import open_frames
from crossfade.media.video.writer import VideoWriter
from crossfade.models.checkpoint_io import load_model, save_model
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.merged_classes import ClassMerging, MergedClasses
from crossfade.pipeline.config.presets import read_presets

SIZE = (64, 96)


@pytest.fixture(scope="module")
def video(tmp_path_factory):
    file = tmp_path_factory.mktemp("distilled") / "pan.mp4"
    with VideoWriter(file, 30) as writer:
        for frame in pan(1, MIN_FRAMES_IF_FOLDED):
            writer.add(frame)
    return file


@pytest.fixture(scope="module")
def model(video):
    """Its weights are random, and its BatchNorm has the statistics of the video, so that its masks vary."""
    torch.manual_seed(0)
    config = VideoNetworkConfig(frame=read_presets()["networks"]["mobilenet"]).untrained()
    network, folder = build_video_network(config, len(SPACE.classes)), video.with_name("model")
    frames = torch.cat([frame_to_tensor(each, SIZE)[1] for each in open_frames(video)])
    torch.optim.swa_utils.update_bn([torch.cat([frames[::4], torch.rand(4, 3, *SIZE)])], network.frame)
    save_model(folder, network, config, SPACE, SIZE, steady=True)
    return replace(load_model(folder), folder=folder)


@pytest.fixture(scope="module")
def agreement(model, video):
    """Gives the share of the pixels in a folder of masks that are those of the unchanged network in PyTorch."""
    expected = np.stack([each.labels for each in segment(model, open_frames(video), "cpu")])
    assert np.bincount(expected.ravel()).max() < 0.8 * expected.size
    return lambda folder: (np.stack([Image.open(file) for file in sorted(folder.glob("*.png"))]) == expected).mean()


def words(video, model, masks):
    return [*map(str, (video, "--model", model, "--masks", masks, "--device", "cpu"))]


def has_batch_norm(network):
    return any(isinstance(each, nn.BatchNorm2d) for each in network.modules())


def test_a_copy_is_folded_and_no_random_number_is_used_up(model):
    state = torch.get_rng_state()
    assert not has_batch_norm(folded(model.network))
    assert has_batch_norm(model.network)
    assert torch.equal(torch.get_rng_state(), state)


def test_a_street_model_whose_classes_are_merged_is_folded_too(model):
    network = copy.deepcopy(model.network)
    network.frame = MergedClasses(network.frame, ClassMerging(classes=len(SPACE.classes), merged=((0, 1), (), ())))
    assert is_foldable(network)
    assert not has_batch_norm(folded(network))


def test_layers_that_run_in_another_order_are_not_folded(model):
    class Reversed(nn.Sequential):
        def forward(self, x):
            return self[0](self[1](x))

    network = copy.deepcopy(model.network)
    norm = copy.deepcopy(network.frame.project[1])
    network.frame.dropout = Reversed(nn.Conv2d(norm.num_features, norm.num_features, 1), norm).eval()
    assert folded(network) is network


@pytest.mark.parametrize(
    ("device", "runtime", "folds"), [("cpu", None, 1), ("cpu", "torch", 0), ("meta", None, 0)], ids=str
)
def test_only_a_cpu_folds_and_once_for_all_sizes(model, device, runtime, folds, monkeypatch):
    calls = []
    monkeypatch.setattr(stream, "choose_device", torch.device)
    monkeypatch.setattr(stream, "folded", lambda network: calls.append(network) or network)
    segmenter = Segmenter(copy.deepcopy(model), device, runtime=runtime)
    for shape in (SIZE, SIZE[::-1]):
        segmenter.start(False, shape, 1)
    assert len(calls) == folds


@pytest.mark.parametrize("is_installed", [True, False])
def test_a_clip_runs_in_onnx_runtime_if_that_is_installed(
    model, video, agreement, is_installed, tmp_path, capsys, monkeypatch, two_threads
):
    if not is_installed:
        monkeypatch.setitem(sys.modules, "onnxruntime", None)
    assert main(["predict", *words(video, model.folder, tmp_path / "masks")]) == 0
    assert ("with ONNX Runtime" in capsys.readouterr().out) == is_installed
    assert agreement(tmp_path / "masks") > 0.999


def test_a_few_frames_wait_for_no_export(model, video, tmp_path, capsys):
    assert main(["predict", *words(video, model.folder, tmp_path / "masks"), "--every", "10"]) == 0
    assert "ONNX Runtime" not in capsys.readouterr().out


def test_live_video(model, video, agreement, tmp_path, monkeypatch):
    with video.open() as piped:
        monkeypatch.setattr(sys, "stdin", piped)
        assert main(["predict", *words("-", model.folder, tmp_path / "masks"), "--no-drop-frames"]) == 0
    assert agreement(tmp_path / "masks") > 0.999


def test_the_steps_of_the_flow(model, video, agreement, tmp_path):
    predict_steps.plan(tmp_path, *words(video, model.folder, tmp_path / "masks"))
    (key,) = read_json(tmp_path / predict_steps.PLAN)["inputs"]
    predict_steps.segment(tmp_path, key)
    predict_steps.finish(tmp_path)
    assert agreement(tmp_path / "masks") > 0.999


@pytest.mark.slow
def test_its_exported_graph_starts_without_the_slow_imports(model, video, agreement, tmp_path):
    export(copy.deepcopy(model), "onnx", tmp_path / "small.onnx")
    command = [sys.executable, "-X", "importtime", "-m", "crossfade.cli.main", "predict"]
    command += words(video, tmp_path / "small.onnx", tmp_path / "masks")
    done = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=True)
    assert {"torch", "timm", "torchvision", "transformers", "scipy"} & {*done.stderr.split()} == {"torch"}
    assert agreement(tmp_path / "masks") > 0.999
