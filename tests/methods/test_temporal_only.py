"""A temporal module learns on cached outputs of a frozen head."""

import copy

import pytest
import torch
from helpers.exact_resume import assert_resumes_exactly
from helpers.toy_network import CLASSES, TOY, toy_clip, toy_video

from crossfade.core.errors import UserError
from crossfade.methods import build_method
from crossfade.methods.temporal_only import CachedOutputs
from crossfade.models.factory import VideoNetworkConfig, build_video_network
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frozen.precision import Precision
from crossfade.models.weight_files import module_hash

pytestmark = pytest.mark.slow

FRAME = {"kind": "frozen_vit", "encoder": "test_vit", "pretrained": False, "channels": 16}
MODULES = {kind: {"kind": "residual", "inner": {"kind": kind, **TOY[kind]}} for kind in ("tmanet", "dtern")}
MODULES["fusion"] = "fusion"


def build(temporal):
    torch.manual_seed(0)
    network = build_video_network(VideoNetworkConfig(frame=FRAME, temporal=temporal), len(CLASSES))
    return build_method("temporal_only", network, CLASSES)


def optimizer_of(method):
    return torch.optim.Adam(method.network.temporal.parameters(), lr=0.02)


def train(method, optimizer, first, last):
    losses, clip = [], toy_clip(method.source_needs, size=(64, 96))
    for step in range(first, last):
        torch.manual_seed(step)
        loss = method.step(step, last, clip, None).terms["source"]
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return losses


@pytest.mark.parametrize("kind", MODULES)
def test_each_frame_is_encoded_once_and_only_the_module_learns(monkeypatch, kind):
    calls, encode = [], FrozenViT.encode
    monkeypatch.setattr(FrozenViT, "encode", lambda *given: calls.append(1) or encode(*given))
    method = build(MODULES[kind])
    frame, module = module_hash(method.network.frame), copy.deepcopy(method.network.temporal)
    losses = train(method, optimizer_of(method), 0, 12)
    assert losses[-1] < 0.97 * losses[0]
    assert len(calls) == 2 * (1 + len(method.network.offsets))
    assert module_hash(method.network.frame) == frame
    pairs = zip(module.parameters(), method.network.temporal.parameters(), strict=True)
    assert all(not torch.equal(before, after) for before, after in pairs)


def test_resume_is_bit_identical():
    assert_resumes_exactly(build(MODULES["dtern"]), build(MODULES["dtern"]), train, optimizer_of)


def test_cached_outputs_are_those_of_the_network(monkeypatch):
    monkeypatch.setattr(Precision, "fastest", lambda device: Precision())
    network = build("fusion").network.eval()
    frames = torch.randint(0, 256, (2, 3, 64, 96)) / 255
    cached, computed = CachedOutputs(network)(frames), network.frame(frames)
    torch.testing.assert_close(cached.logits, computed.logits, atol=2e-3, rtol=2e-3)
    torch.testing.assert_close(cached.embedding, computed.embedding, atol=2e-3, rtol=2e-3)


@pytest.mark.parametrize("temporal", ["none", {"kind": "tmanet", **TOY["tmanet"]}])
def test_a_module_that_needs_more_than_the_outputs_is_refused(temporal):
    with pytest.raises(UserError, match="set the recipe's `temporal` to fusion or"):
        build(temporal)


def test_another_network_is_refused():
    with pytest.raises(UserError, match="network of the kind frozen_vit"):
        build_method("temporal_only", toy_video("fusion"), CLASSES)
