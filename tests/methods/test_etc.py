"""ETC as a method: its domains, its clips, and its teacher."""

import copy
from dataclasses import replace

import pytest
import torch
from helpers.toy_network import CLASSES, toy_clip, toy_video
from helpers.unchanged import NO_GEOMETRIC

from crossfade.core.errors import UserError
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC
from crossfade.methods import build_method
from crossfade.methods.components.forward import run
from crossfade.models.losses.temporal_consistency import temporal_loss

pytestmark = pytest.mark.slow

ALL = {"classes": 1.0, "pair": 1.0, "own": 1.0, "sequence": 1.0}


def build(temporal="none", norm=True, **raw):
    torch.manual_seed(0)
    return build_method("etc", toy_video(temporal, norm), CLASSES, **raw)


def step(method, k=0):
    torch.manual_seed(k)
    clips = [toy_clip(n, seed=k) if n else None for n in (method.source_needs, method.target_needs)]
    return method.step(k, 10, *clips).terms


@pytest.mark.parametrize(
    ("clips", "sides"), [("source", {"source"}), ("target", {"target"}), ("both", {"source", "target"})]
)
def test_terms_exist_for_the_configured_domains(clips, sides):
    method = build(clips=clips)
    terms = step(method)
    assert {name.removesuffix("_temporal") for name in terms if name.endswith("_temporal")} == sides
    assert {"source", "source_aux"} <= set(terms)
    assert (method.target_needs is None) == (clips == "source")
    assert method.source_needs.offsets == ((0,) if clips == "target" else (-1, 0))
    assert method.source_needs.labels


@pytest.mark.parametrize("temporal", ["none", "fusion"])
def test_clip_needs_follow_span_and_distillation(temporal):
    method = build(temporal, span=2)
    more = method.network.past
    assert method.target_needs.offsets == (-3, -2, -1, 0)[1 - more :]
    own = {(1, 0), (2, 1), (3, 2)} if temporal == "fusion" else set()
    assert set(method.target_needs.optical_flow) == own | {(2 + more, more)}
    assert build(temporal, distillation=ALL).target_needs.offsets == (-3, -2, -1, 0)[1 - more :]
    assert all(torch.isfinite(term) for term in step(method).values())


def test_distillation_from_an_identical_teacher_is_zero():
    """Without batch norm, whose batches differ from its running statistics."""
    method = build(norm=False, distillation=ALL)
    terms = step(method)
    learned = {name: float(terms[f"{side}_{name}"].detach()) for name in ALL for side in ("source", "target")}
    assert max(learned.values()) < 1e-6
    with torch.no_grad():
        for parameter in method.network.parameters():
            parameter.add_(0.3 * torch.randn_like(parameter))
    terms = step(method)
    assert all(float(terms[f"target_{name}"].detach()) > 1e-6 for name in ALL)


def test_the_teacher_stays_the_source_model_and_resumes():
    method = build(distillation=ALL)
    before = copy.deepcopy(method.teacher.state_dict())
    with torch.no_grad():
        method.network.frame.classifier.bias.add_(1.0)
    method.after_step(0)
    moved = method.teacher.state_dict()["frame.classifier.bias"] - before["frame.classifier.bias"]
    assert method.teacher.past == 0
    torch.testing.assert_close(moved, torch.zeros(5))
    again = build(distillation=ALL)
    again.load_state_dict(copy.deepcopy(method.state_dict()))
    again.network.load_state_dict(method.network.state_dict())
    for name, value in step(method, 3).items():
        assert torch.equal(value, step(again, 3)[name]), name


def moved(method):
    """Away from its teacher and, with fusion, from the identity."""
    with torch.no_grad():
        for parameter in method.network.parameters():
            parameter.add_(0.1 * torch.randn_like(parameter))
    return method


@pytest.mark.parametrize("clips", ["target", "both"])
@pytest.mark.parametrize("temporal", ["fusion", "tmanet", "dtern"])
def test_terms_of_the_target_reach_all_of_the_temporal_module(temporal, clips):
    method = moved(build(temporal, norm=False, clips=clips, distillation=ALL))
    for name in ("temporal", *ALL):
        method.network.zero_grad()
        step(method)[f"target_{name}"].backward()
        unreached = {
            key
            for key, p in method.network.temporal.named_parameters()
            if p.grad is None or (p.ndim > 1 and not p.grad.abs().sum() > 0)  # some biases cancel out
        }
        if name in ("temporal", "classes"):
            assert not unreached, name
        elif temporal == "fusion":  # affinities are of features, and fusion works on logits
            assert unreached == {"sf_layer.weight"}
        else:
            assert unreached == {"classifier.weight", "classifier.bias"}, name
        assert all(p.grad is not None for p in method.network.frame.stem.parameters())


def test_temporal_loss_compares_deployed_outputs():
    """The network's output for either frame, as if it were the last of a clip."""
    plain = {"geometric": NO_GEOMETRIC.model_dump(), "photometric": NO_PHOTOMETRIC.model_dump()}
    method = moved(build("fusion", norm=False, clips="target", span=2, **plain))
    clip = toy_clip(method.target_needs)
    found = method.step(0, 10, toy_clip(method.source_needs), clip).terms["target_temporal"]
    now, before = (run(method.network, clip.frames[:, : k + 1], clip.optical_flow).logits for k in (3, 1))
    images, optical_flow = (clip.frames[:, 3], clip.frames[:, 1]), clip.optical_flow[3, 1]
    torch.testing.assert_close(found, 0.1 * temporal_loss(now, before, images, optical_flow))
    own = [method.network.frame(image).logits for image in images]
    assert not torch.isclose(found, 0.1 * temporal_loss(*own, images, optical_flow), rtol=1e-3)


@pytest.mark.parametrize(("temporal", "frames"), [("none", 1 + 2), ("fusion", 2 + 3), ("tmanet", 3 + 4)])
def test_each_frame_is_encoded_once(temporal, frames):
    method = build(temporal, clips="target")
    calls = []
    method.network.frame.register_forward_hook(lambda *_: calls.append(1))
    step(method)
    assert len(calls) == frames


def test_deployed_network_has_no_further_parameters():
    method = build()
    method.network.eval()
    keys = set(method.network.state_dict())
    step(method)
    assert set(method.deployed().state_dict()) == keys
    assert method.deployed().past == 0


OFFLINE = {"teacher": {"kind": "recipe", "offline": {}}}


@pytest.mark.parametrize(("weight", "offsets", "more"), [(0.0, (0,), set()), (0.1, (-1, 0), {"target_temporal"})])
def test_the_masks_of_an_offline_teacher_are_learned_without_a_source(weight, offsets, more):
    method = build(clips="target", source_weight=0.0, weight=weight, dice_weight=1.0, distillation=OFFLINE)
    assert (method.source_needs, method.target_needs.offsets) == (None, offsets)
    terms = method.step(0, 1, None, toy_clip(replace(method.target_needs, labels=True))).terms
    assert {*terms} == {"target", "target_aux", "target_dice", *more}
    with pytest.raises(UserError, match="teacher of kind 'recipe' is missing"):
        step(method)


def distilling(temporal="none", classes=(*CLASSES[:-1], "background"), **options):
    options = {"clips": "target", "source_weight": 0.0, "weight": 0.0, "distillation": OFFLINE} | options
    return build_method("etc", toy_video(temporal), classes, **options)


@pytest.mark.parametrize(("label", "changes"), [(0, False), (4, True)])
def test_shapes_are_painted_over_the_class_that_is_named_background(label, changes):
    method, shown = distilling(shapes=1.0, geometric=NO_GEOMETRIC, photometric=NO_PHOTOMETRIC), []
    method.network.frame.register_forward_pre_hook(lambda _, inputs: shown.append(inputs[0]))
    clip = toy_clip(replace(method.target_needs, labels=True))
    method.step(0, 1, None, replace(clip, labels=torch.full_like(clip.labels, label)))
    assert shown[0].allclose(clip.now, atol=1e-5) != changes


@pytest.mark.parametrize("options", [{"classes": CLASSES}, {"weight": 0.1}, {"temporal": "fusion"}])
def test_shapes_are_refused_without_a_background_and_on_clips(options):
    with pytest.raises(UserError, match="set shapes to 0"):
        distilling(shapes=0.5, **options)


def test_in_the_end_only_the_encoder_goes_part_of_the_way_back():
    method = distilling(start_share=0.25, batch_norm={"statistics": "moving"})
    start = {weights: weights.detach().clone() for weights in method.network.parameters()}
    for weights in start:
        weights.detach().add_(1)
    method.finish(None, None)
    encoder = {*method.network.frame.parameter_groups()["encoder"]}
    assert 0 < len(encoder) < len(start)
    for weights, before in start.items():
        assert weights.allclose(before + (0.75 if weights in encoder else 1), atol=1e-6)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"source_weight": 0.0}, "nothing teaches"),
        ({"clips": "source", "distillation": OFFLINE}, "labels the target"),
        ({"distillation": OFFLINE | {"classes": 1.0}}, "only the masks"),
        ({"distillation": {"teacher": {"kind": "recipe", "offline": {"class_balance": 0.5}}}}, "does not weight"),
        ({"batch_norm": {"statistics": "source", "student": "head"}}, "running averages"),
    ],
)
def test_options_that_contradict_each_other_are_refused(options, message):
    with pytest.raises(ValueError, match=message):
        build(**options)
