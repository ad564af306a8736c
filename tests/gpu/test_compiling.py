"""Each phase of the default recipe is one graph, and a long training on CUDA is compiled without being asked."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest
import torch
from helpers.toy_video import CLASSES, video_on_disk
from torch._dynamo.backends.common import aot_autograd
from torch._functorch.compilers import nop

from crossfade.methods import build_method, method_config
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.pipeline.config.presets import preset
from crossfade.training import compiling
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains
from crossfade.training.tracking.base import NoTracker
from crossfade.training.trainer import Trainer

RECIPE = preset("recipes", "tuned_mean_teacher")


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_each_phase_of_the_default_recipe_is_one_graph_with_the_losses_of_plain_steps(tmp_path):
    domain, graphs, losses = video_on_disk(tmp_path), [], []

    class Losses(NoTracker):
        def metrics(self, values, step=0):
            losses.append(values["loss/total"])

    frame = {"kind": "detailed_vit", "encoder": "test_vit", "pretrained": False, "channels": 16, "trained_blocks": 6}
    training = TrainingConfig(**RECIPE["training"] | {"steps": 10, "crop": [32, 32], "precision": "fp32"})
    for is_compiled in (False, True):
        torch.manual_seed(0)
        network = build_video_network(VideoNetworkConfig(frame=frame), len(CLASSES))
        method = build_method(method_config(RECIPE["method"] | {"anchor": 0.2}), network, CLASSES)
        if is_compiled:
            torch.compiler.reset()
            method.compile(fullgraph=True, backend=lambda graph, _: graphs.append(graph) or graph.forward)
        trainer = Trainer(training, Runtime(device="cpu", log_every=1), Losses())
        trainer.fit(method, Domains(domain, replace(domain, taught=True), (9, 9, 1, 0)))
    assert len(graphs) == 3
    assert losses[10:] == pytest.approx(losses[:10], rel=1e-3)


def is_compiled(device="cuda", wanted=None, one_graph=True, **training):
    calls = []
    method = SimpleNamespace(one_graph=one_graph, compile=lambda: calls.append(1))
    config = TrainingConfig(**{"steps": compiling.LONG_TRAINING} | training)
    with compiling.compiled(method, config, torch.device(device), wanted):
        return bool(calls)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, True),
        ({"steps": 240}, False),
        ({"device": "cpu"}, False),
        ({"one_graph": False}, False),
        ({"deterministic": True}, False),
        ({"wanted": False}, False),
        ({"wanted": True, "device": "cpu", "steps": 1, "one_graph": False}, True),
    ],
)
def test_only_a_long_training_on_cuda_is_compiled_unasked(monkeypatch, options, expected):
    monkeypatch.setattr(compiling, "_works", lambda _: True)
    assert is_compiled(**options) == expected


def test_a_machine_without_a_compiler_trains_all_the_same_and_says_why(monkeypatch, caplog):
    def broken(_):
        raise RuntimeError("Failed to find C compiler")

    monkeypatch.setattr(torch, "compile", broken)
    monkeypatch.setattr(compiling, "_works", compiling._works.__wrapped__)
    assert not is_compiled()
    assert "Failed to find C compiler" in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize("wanted", [None, True])
def test_a_backward_graph_that_fails_to_compile_stops_only_who_has_asked_for_it(monkeypatch, wanted):
    def broken(*_):
        raise RuntimeError("no kernel")

    monkeypatch.setattr(compiling, "_works", lambda _: True)
    step = torch.compile(lambda x: x.square().sum(), backend=aot_autograd(fw_compiler=nop, bw_compiler=broken))
    method, weights = SimpleNamespace(one_graph=True, compile=lambda: None), torch.ones(2, requires_grad=True)
    with (
        compiling.compiled(method, TrainingConfig(steps=compiling.LONG_TRAINING), torch.device("cuda"), wanted),
        pytest.raises(RuntimeError, match="no kernel") if wanted else nullcontext(),
    ):
        step(weights).backward()
    assert wanted or weights.grad.tolist() == [2, 2]
