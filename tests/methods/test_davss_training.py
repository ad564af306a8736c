"""DAVSS's stages: each trains its own networks, and none changes the key-frame network."""

import copy

import pytest
import torch
from helpers.toy_network import CLASSES, TOY, ToyFrame, toy_clip
from helpers.unchanged import NO_GEOMETRIC

from crossfade.data.clip import Clip
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.models.temporal.davss import DAVSS, DAVSSModuleConfig
from crossfade.models.video_network import VideoNetwork

pytestmark = pytest.mark.slow

OPTICAL_FLOW = {"optical_flow_share": 1.0}
DISTORTION = {"optical_flow_share": 0.0, "distortion_share": 1.0}
CORRECTION = {"optical_flow_share": 0.0, "distortion_share": 0.0}


def build(raw=None, **arguments):
    torch.manual_seed(0)
    frame = ToyFrame()
    network = VideoNetwork(frame, DAVSS(DAVSSModuleConfig(**TOY["davss"] | arguments), frame, 5))
    return build_method("davss", network, CLASSES, **(raw or {}))


def clips(method, seed):
    return [toy_clip(n, seed=seed) if n else None for n in (method.source_needs, method.target_needs)]


def train(method, steps, data=None, lr=1e-3):
    optimizer, values = torch.optim.Adam(method.network.parameters(), lr=lr), []
    for step in range(steps):
        torch.manual_seed(step)
        output = method.step(step, steps, *(data or clips(method, step)))
        optimizer.zero_grad()
        torch.stack(list(output.terms.values())).sum().backward()
        optimizer.step()
        values.append({name: float(value.detach()) for name, value in output.terms.items()})
    return values


def changed(before, after):
    return {key.split(".")[1] for key in before if not torch.equal(before[key], after[key])}


@pytest.mark.parametrize(
    ("shares", "trained"),
    [
        (OPTICAL_FLOW, {"optical_flow"}),
        (DISTORTION, {"distortion"}),
        (CORRECTION, {"optical_flow", "correction"}),
        ({}, {"optical_flow", "correction", "distortion"}),
    ],
)
def test_each_stage_trains_its_own_networks(shares, trained):
    """Weights and batch-norm statistics of all others, those of the per-frame network too, stay bit-identical."""
    method = build(shares)
    before = copy.deepcopy(method.network.state_dict())
    train(method, 8)
    after = method.network.state_dict()
    assert all(torch.equal(before[key], after[key]) for key in before if key.startswith("frame."))
    assert changed(before, after) == trained


@pytest.mark.parametrize("interval", [1, 5])
def test_supervised_does_not_change_the_key_frame_network(interval):
    """Weights and statistics alike, unless every frame is a key frame."""
    method = build_method("supervised", build(interval=interval).network, CLASSES)
    before = copy.deepcopy(method.network.state_dict())
    train(method, 2)
    assert method.network.temporal.correction.training
    after = method.network.state_dict()
    still = [key for key in before if key.startswith("frame.") or ".optical_flow." in key]
    assert all(torch.equal(before[key], after[key]) for key in still) == (interval == 5)
    assert changed(before, after) >= ({"correction", "distortion"} if interval == 5 else {"classifier"})


def test_stages_follow_their_shares_of_the_steps():
    method = build({"optical_flow_share": 0.5, "distortion_share": 0.25})
    assert [method.stage_at(k, 8) for k in (0, 3, 4, 5, 6, 7)] == [
        *["optical_flow"] * 2,
        *["distortion"] * 2,
        *["correction"] * 2,
    ]
    method = build({"optical_flow_share": 0.0, "distortion_share": 0.25})
    assert [method.stage_at(k, 8) for k in (0, 1, 2, 7)] == ["distortion", "distortion", "correction", "correction"]
    clipped = build({}, optical_flow="clip")
    assert clipped.stage_at(0, 10) == "distortion"


def test_labels_are_read_on_the_source_alone():
    assert build().source_needs is None
    assert not build().target_needs.labels
    method = build({"domain": "source", **CORRECTION, "geometric": {"flip": 0.0, "scale": [1.0, 1.0]}})
    assert method.target_needs is None
    source = toy_clip(method.source_needs)
    other = Clip(source.frames, (source.labels + 1) % 5, source.optical_flow, source.names)
    terms = []
    for clip in (source, other):
        torch.manual_seed(0)
        terms.append(method.step(0, 1, clip, None).terms["semantic"])
    assert not torch.equal(*terms)


def test_correction_gradients_reach_the_optical_flow_through_the_distortion():
    """The distortion network is fixed, but not detached, as published."""
    method = build(CORRECTION)
    torch.manual_seed(1)
    for parameter in method.temporal.distortion.parameters():
        torch.nn.init.normal_(parameter)
    method.step(0, 1, *clips(method, 0)).terms["correction"].backward()
    assert method.temporal.optical_flow.predict_flow2.weight.grad.abs().sum() > 0
    assert all(p.grad is None for p in method.temporal.distortion.parameters())


def test_light_weight_adds_a_loss_on_every_pixel():
    gradients = []
    for weight in (0.0, 2.0):
        method = build({**CORRECTION, "light_weight": weight})
        torch.manual_seed(0)
        terms = method.step(0, 1, *clips(method, 0)).terms
        assert ("light" in terms) == (weight > 0)
        sum(terms.values()).backward()
        gradients.append(method.temporal.correction.predict_cc.bias.grad.abs().sum())
    assert gradients[1] > gradients[0]


def panning(method, shift=4, size=(64, 64), seed=0):
    """A textured plane that moves to the left: now(x) = past(x + shift)."""
    needs = method.target_needs
    torch.manual_seed(seed)
    wide = torch.rand(4, 3, size[0] // 8, size[1] // 8 + 8)
    wide = torch.nn.functional.interpolate(wide, scale_factor=8, mode="bilinear")
    frames = torch.stack([wide[..., shift * t : shift * t + size[1]] for t in range(len(needs.offsets))], 1)
    flow = torch.zeros(4, 2, *size)
    flow[:, 0] = -shift
    optical_flow = {pair: OpticalFlow(flow, torch.ones(4, 1, *size, dtype=torch.bool)) for pair in needs.optical_flow}
    return None, Clip(frames, None, optical_flow, ("a", "b", "c", "d"))


def test_the_optical_flow_network_learns_optical_flow():
    method = build({**OPTICAL_FLOW, "geometric": NO_GEOMETRIC.model_dump()})
    values = [v["optical_flow"] for v in train(method, 30, panning(method), lr=2e-3)]
    assert values[0] > 3
    assert values[-1] < values[0] / 2


def test_the_corrected_frame_comes_closer_to_the_heavy_network():
    method = build({"optical_flow_share": 0.0, "geometric": NO_GEOMETRIC.model_dump(), "distortion_share": 0.3})
    values = train(method, 50, panning(method), lr=5e-3)
    semantic = [v["semantic"] for v in values if "semantic" in v]
    distortion = [v["distortion"] for v in values if "distortion" in v]
    assert distortion[-1] < distortion[0]
    assert sum(semantic[-5:]) < 0.8 * sum(semantic[:5])


def test_a_module_without_a_flow_network_trains_the_other_stages():
    assert [*map(set, train(build(optical_flow="clip"), 2))] == [{"distortion"}, {"semantic", "correction"}]


def test_only_optical_flow_that_is_used_is_read():
    assert build({}).target_needs.optical_flow == ((4, 3),)  # the newest step, for its own optical flow network
    assert build({"optical_flow_share": 0.0}).target_needs.optical_flow == ()
    assert build({"optical_flow_share": 0.0}, optical_flow="clip").target_needs.optical_flow == (
        (1, 0),
        (2, 1),
        (3, 2),
        (4, 3),
    )


def test_the_frame_in_between_is_between_key_frame_and_newest(monkeypatch):
    method, run_at = build({**DISTORTION, "distance": 4}), set()
    clip = next(clip for clip in clips(method, 0) if clip is not None)
    clip.frames[:] = torch.arange(clip.length)[None, :, None, None, None]

    def record(network, frames):
        run_at.add(tuple(int(images.mean()) for images in frames))
        raise StopIteration

    monkeypatch.setattr("crossfade.methods.davss.run_frames", record)
    for _ in range(80):
        with pytest.raises(StopIteration):
            method._propagation_terms(clip, "distortion", draw=False)
    pairs = {(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)}
    assert run_at == {(key, between, 4) for key, between in pairs}
