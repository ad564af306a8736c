"""A memory with patches keeps what moves before a fixed camera, and rests while the picture is still."""

import copy
import json
from dataclasses import replace

import numpy as np
import onnxruntime
import pytest
import torch
from helpers.toy_memory import remembering_model, squares
from helpers.toy_video import COLORS, SPACE

import crossfade as cf
from crossfade.core.errors import UserError
from crossfade.core.files import write_png
from crossfade.data.label_space import LabelSpace
from crossfade.inference import patches
from crossfade.inference.export import export
from crossfade.inference.stream import Segmenter, segment
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.patchwise import Patchwise
from crossfade.models.frozen.precision import Precision
from crossfade.models.starting_weights import with_classes

SIDE, ARRIVAL = 16, 5


def visit():
    """A still red hall, which a small green thing crosses by more than its width in each frame; and where that is."""
    frames, classes = squares(1)
    hall = np.where(classes[0, ..., None] == 0, frames[0], frames[0].min(2, keepdims=True) + np.uint8([160, 0, 0]))
    frames, masks = np.stack([hall] * 11), np.zeros((11, *hall.shape[:2]), bool)
    for k in range(ARRIVAL, 11):
        masks[k, 32 : 32 + 2 * SIDE, 18 * (k - ARRIVAL) :][:, :SIDE] = True
    frames[masks] = frames[masks][:, [1, 0, 2]]
    return [*frames], masks


FRAMES, VISITOR = visit()


@pytest.fixture(scope="module")
def model():
    return remembering_model(patches=True, steps=60).with_interval(100)


@pytest.fixture(autouse=True)
def few_patches(monkeypatch):
    monkeypatch.setattr(patches, "MIN_PATCHES", 12)  # of the 48 that a frame has


def run(model, frames=FRAMES, **options):
    found = [*segment(model, frames, "cpu", **options)]
    return [each.read for each in found], np.stack([each.labels for each in found])


def iou(labels):
    return ((labels == 1) & VISITOR).sum() / ((labels == 1) | VISITOR).sum()


def test_what_enters_is_read_at_once_and_followed(model):
    read, labels = run(model)
    assert read[: ARRIVAL + 1] == [1, 0, 0, 0, 0, 0.25]
    assert [share > 0 for share in read[ARRIVAL + 1 :]] == [False, False, False, True, False]
    key_frames_alone = model.with_interval(100)
    key_frames_alone.network.memory.patches = False
    assert iou(labels) > iou(run(model.without_memory())[1]) - 0.05 > iou(run(key_frames_alone)[1])


def test_a_still_and_noisy_picture_needs_no_network(model):
    noise, calls = np.random.default_rng(0).normal(0, 4, (20, *FRAMES[0].shape)), []
    with model.network.memory.branch.register_forward_hook(lambda *_: calls.append(1)):
        read, labels = run(model, [*(FRAMES[0] + noise).clip(0, 255).astype(np.uint8)])
    assert (sum(read), len(calls)) == (1, 1)
    assert (labels[-1] == labels[0]).mean() > 0.99


def test_a_faint_change_is_read_too_but_later(model):
    faint = FRAMES[0].copy()
    faint[32:64, 32:64, 1] += 70
    read = run(model, [FRAMES[0], *[faint] * 30])[0]
    assert patches.PAUSE < np.flatnonzero(read)[1] < 30


def test_the_interval_and_a_cut_start_key_frames(model):
    assert [k for k, share in enumerate(run(model.with_interval(4))[0]) if share == 1] == [0, 4, 8]
    assert run(model, [*FRAMES[:2], squares(1, 3)[0][0]])[0] == [1, 0, 1]
    with pytest.raises(UserError, match="for a model with a memory"):
        model.without_memory().with_interval(4)


def test_a_gpu_uses_the_memory_only_if_an_interval_is_set(model):
    temporal = {"kind": "memory", "patches": True}
    plain = replace(model, description={"model": model.description["model"] | {"temporal": temporal}})
    assert [each.remembers_on(torch.device("cuda")) for each in (plain, plain.with_interval(8))] == [False, True]
    assert plain.remembers_on(torch.device("cpu"))


@pytest.mark.parametrize("encoder", ["test_vit", "test_vit2"])
@pytest.mark.parametrize("more", [{"kind": "frozen_vit"}, {"kind": "detailed_vit", "shrink": 1.5}])
@torch.no_grad()
def test_all_patches_together_are_the_frame(encoder, more):
    config = VideoNetworkConfig(frame={"encoder": encoder, "pretrained": False, "channels": 16} | more)
    network, frame = build_video_network(config, 3).eval(), torch.rand(1, 3, 90, 140)
    reader = patches.TorchReader(network.frame, (90, 140))
    small = torch.nn.functional.interpolate(frame, reader.size, mode="bilinear", antialias=True)
    order = torch.randperm(reader.grid[0] * reader.grid[1])
    found = Patchwise(network.frame, (90, 140))(small, order)[order.argsort()]
    logits = torch.nn.functional.pixel_shuffle(found.flatten(1).T.reshape(1, -1, *reader.grid), 2)
    torch.testing.assert_close(reader.finish(frame, logits), network.frame(frame).logits, atol=1e-4, rtol=1e-3)


@pytest.fixture(scope="module")
def graph(model, tmp_path_factory):
    folder = tmp_path_factory.mktemp("graphs")
    for k, frame in enumerate(FRAMES):
        write_png(folder / f"frames/{k}.png", frame)
    export(copy.deepcopy(model), "onnx", folder / "g.onnx", int8=[folder / "frames"])
    return folder / "g.onnx"


@pytest.mark.parametrize("exported, runtime", [(False, None), (False, "onnx"), (True, "onnx"), (True, "openvino")])
def test_int8_and_graphs_agree_with_the_network(model, graph, exported, runtime):
    read, labels = run(cf.load_model(graph) if exported else model, runtime=runtime)
    assert read == run(model)[0]
    assert (labels == run(model)[1]).mean() > 0.99


@pytest.mark.parametrize("exported", [False, True])
def test_classes_can_be_converted(model, graph, exported):
    given, space = cf.load_model(graph) if exported else model, LabelSpace("own", SPACE.classes[2::-1], COLORS[:3], {})
    assert (run(replace(given, network=with_classes(given, space)))[1] == 2 - run(given)[1]).mean() > 0.99


def test_each_graph_has_the_inputs_and_outputs_that_its_json_lists(graph):
    described = json.loads(graph.with_suffix(".json").read_text())
    listed = described["graphs"] | described["memory"]["graphs"]
    assert [*listed] == ["step", "remember", "recall", "patches"]
    for entry in listed.values():
        session = onnxruntime.InferenceSession(graph.with_name(entry["file"]))
        assert [each.name for each in session.get_inputs()] == entry["inputs"]
        assert [each.name for each in session.get_outputs()] == entry["outputs"]


def test_a_torch_program_takes_any_patches_and_says_how_it_is_moved(model, tmp_path):
    assert export(copy.deepcopy(model), "torch-export", tmp_path / "g.pt2").difference < 1e-4
    program = torch.export.load(tmp_path / "g-patches.pt2").module()
    assert program(torch.rand(1, 3, *model.size), torch.arange(20))[0].shape == (20, 4, 2, 2)
    assert "move_to_device_pass" in json.loads((tmp_path / "g.json").read_text())["other_device"]


def test_the_default_runtime_converts_nothing_and_leaves_the_model_as_it_is(model):
    segmenter = Segmenter(model, "cpu", runtime=None)
    assert {each.runtime for each in segmenter(FRAMES)} == {"torch"}
    assert bool(segmenter.notes) == Precision.fastest(segmenter.device).int8
    assert type(model.network.frame.encoder.blocks[0].mlp.fc1) is torch.nn.Linear
