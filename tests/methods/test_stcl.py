"""STCL: its options, labels over optical flow, and templates."""

import json
from functools import cache
from types import SimpleNamespace
from unittest.mock import patch

import numpy as np
import pytest
import torch
from helpers.toy_network import CLASSES, FineFrame, ToyFrame, decide, toy_clip, toy_video
from helpers.unchanged import NO_GEOMETRIC
from pydantic import ValidationError

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.transforms.photometric import NO_PHOTOMETRIC
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.methods.components.cross_domain_mixing import MixingConfig, Patches, Templates, choose_patches
from crossfade.methods.components.forward import run
from crossfade.methods.components.mixing import Layer
from crossfade.methods.components.pseudo_labels import (
    ClipLabels,
    LabelConfig,
    pseudo_labels,
)
from crossfade.models.losses.temporal_consistency import temporal_loss
from crossfade.models.weight_files import module_hash

pytestmark = pytest.mark.slow


def stcl(temporal="fusion", names=CLASSES, frame=ToyFrame, **raw):
    torch.manual_seed(0)
    return build_method("stcl", toy_video(temporal, kind=frame), names, **raw)


def steps(method, count=2, batch=2, total=10):
    for step in range(count):
        torch.manual_seed(step)
        source = toy_clip(method.source_needs, batch=batch, seed=2 * step)
        target = toy_clip(method.target_needs, batch=batch, seed=2 * step + 1)
        output = method.step(step, total, source, target, draw=True)
        torch.stack(list(output.terms.values())).sum().backward()
        assert all(torch.isfinite(p.grad).all() for p in method.network.parameters() if p.grad is not None)
        method.after_step(step)
    return output


SURE = {"target_threshold": 0.0}
ALWAYS = {"start": 0.0}
RARE = {"tail_classes": ["pole", "sign"]}


def test_fused_domains_take_turns_and_classes_are_aligned_where_the_source_is_read():
    options = {"self_training": 1.0, "source_weight": 0.0, "feature_blend": {"level": "off"}, "aux_weight": 0.0}
    terms = [set(steps(stcl(alternate=True, **options), count).terms) for count in (1, 2)]
    assert terms == [{"source_fused", "self_training", "alignment_mmd"}, {"target_fused", "self_training"}]
    with pytest.raises((UserError, ValidationError), match="feature blending needs both mixed domains"):
        stcl(alternate=True)


def test_the_dice_loss_adds_to_both_fused_domains():
    plain, more = (steps(stcl(dice_weight=weight), 1).terms for weight in (0.0, 1.0))
    assert all(0 < more[name] - plain[name] <= 1 for name in ("source_fused", "target_fused"))


@pytest.mark.parametrize("temporal", ["none", "fusion"])
def test_the_temporal_loss_compares_neighboring_target_frames(temporal):
    options = {"self_training": 1.0, "target_geometric": NO_GEOMETRIC, "mix_photometric": NO_PHOTOMETRIC}
    options |= {"alignment": {"kind": "off"}, "batch_norm": {"statistics": "source", "student": "fixed"}}
    method = stcl(temporal, temporal_weight=0.5, **options)
    assert method.target_needs.offsets[0] == -1 - method.network.past
    target = toy_clip(method.target_needs, seed=1)
    term = method.step(0, 1, toy_clip(method.source_needs), target).terms["target_temporal"]
    last, flow = target.length - 1, target.optical_flow
    now, before = (run(method.network, target.frames[:, :end], flow).logits for end in (last + 1, last))
    expected = temporal_loss(now, before, (target.now, target.frames[:, -2]), flow[last, last - 1])
    assert term.item() == pytest.approx(0.5 * expected.item(), rel=1e-4)
    with pytest.raises((UserError, ValidationError), match="set self_training above 0"):
        stcl(temporal_weight=0.5)


@pytest.mark.parametrize(("deploy", "updated"), [("student", False), ("teacher", True)])
def test_the_ema_is_updated_only_if_it_is_used(deploy, updated):
    method = stcl(teacher={"kind": "pseudo_labels", "name": "any", "deploy": deploy})
    before = module_hash(method.teacher.network)
    torch.nn.init.normal_(method.network.frame.classifier.weight)
    method.after_step(0)
    assert (module_hash(method.teacher.network) != before) == updated


SWITCHES = [
    {"augment": "by_domain"},
    {"mixing": {"directions": ["S->S", "T->S"]}},
    {"mixing": {"directions": ["S->T", "T->T"]}},
    {"mixing": {"directions": ["S->S", "T->T"], **SURE}},
    {"mixing": {"directions": ["S->T", "T->S"], **SURE}},
    {"mixing": {"directions": ["S->S", "S->T"]}},
    {"mixing": {"directions": []}, "self_training": 1.0},
    {"mixing": {"templates": "previous", **SURE}},
    {"mixing": {"long_tail": 0, **RARE}},
    {"mixing": {"long_tail": 1, "tail_always": False, **RARE}},
    {"mixing": {"tail_mask": "sum", **RARE}},
    {"mixing": {"tail_min_pixels": 200, **RARE}},
    {"mixing": {"tail_class_pixels": {"pole": 500}, **RARE}},
    {"mixing": {"mix_optical_flow": False}},
    {"mixing": {"optical_flow_mask": "previous", "check_origin": False, "source_classes": 2}},
    {"feature_blend": {"mask": "current", **ALWAYS}},
    {"feature_blend": {"level": "last", "weight": 1.0, **ALWAYS}},
    {"feature_blend": {"level": "off"}},
    {"alignment": {"kind": "off"}},
    {"alignment": {"absent": "zeros", "centroid_weights": "entropy"}},
    {"alignment": {"spans": [1]}},
    {"alignment": {"kind": "prototype", "weight": 0.1}},
    {"alignment": {"kind": "prototype", "spans": [2]}},
    {"labels": {"labeler": "frozen"}},
    {"labels": {"labeler": "frozen_then_self", "switch": 0.1}},
    {"labels": {"labeler": "self", "over_optical_flow": "warped"}},
    {"labels": {"over_optical_flow": "agreement", "mirror": 1.0}},
    {"labels": {"over_optical_flow": "warped", "conf_previous": "raw_logit", "weighting": "threshold"}},
    {"labels": {"over_optical_flow": "warped", "fill": "ignore", "mirror": 1.0, "mirror_warp": "legacy"}},
    {"augment": "legacy_wrap"},
    {"self_training": 1.0, "target_weight": 0.2},
    {"source_weight": 0.0},
    {"clips_every": 2, "self_training": 1.0, "masked": {}, "feature_blend": ALWAYS, "mixing": RARE},
    {"color_transfer_probability": 0.0, "batch_norm": {"student": "fixed"}},
    {"teacher": {"deploy": "student", "ramp": True}},
    {"source_fused": 0.5, "target_fused": 0.5, "aux_weight": 0.7},
    {"batch_norm": {"statistics": "moving"}},
    {"masked": {}, "feature_distance": {}, "rare_classes": {}},
    {"masked": {}, "feature_distance": {"to": "start"}, "mixing": {"directions": []}},
]


@pytest.mark.parametrize("switch", SWITCHES, ids=str)
def test_every_option_runs_without_a_temporal_module(switch):
    steps(stcl("none", **switch))


@cache
@patch("crossfade.methods.components.cross_domain_mixing.SHALLOW_STRIDE", 2)  # 4 is the toy network's last stage
def outcome(options):
    """The losses of three steps with some options in JSON, the deployed weights, and how the source is sampled."""
    method, losses = stcl(**json.loads(options)), []
    for module in (method.network, method.teacher.network, method.frozen):
        if module is not None:  # so that the pseudo-labels have all classes, and some of them are confident
            decide(module.frame, toy_clip(method.target_needs).now)
            module.frame.classifier.weight.data *= 3
            module.frame.classifier.bias.data *= 3
    optimizer = torch.optim.SGD(method.network.parameters(), lr=0.001)
    for step in range(3):
        torch.manual_seed(step)
        source, target = toy_clip(method.source_needs, seed=2 * step), toy_clip(method.target_needs, seed=2 * step + 1)
        loss = sum(method.step(step, 10, source, target, draw=step == 2).terms.values())
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        method.after_step(step)
        losses.append(loss.item())
    assert all(weights.isfinite().all() for weights in method.network.parameters())
    clips = SimpleNamespace(domain=SimpleNamespace(size=(24, 32)), class_counts=lambda: 100 * np.tri(5, dtype=int))
    return losses, module_hash(method.deployed()), str(method.sampling_weights(clips))


def with_one_left_out(options):
    """Yield the dotted name of each option, and all the other options."""
    for key, value in options.items():
        if isinstance(value, dict) and value:
            yield from ((f"{key}.{name}", options | {key: rest}) for name, rest in with_one_left_out(value))
        else:
            yield key, {other: options[other] for other in options if other != key}


@pytest.mark.parametrize("switch", SWITCHES, ids=str)
def test_every_option_changes_the_training(switch):
    found = outcome(json.dumps(switch))
    assert [name for name, rest in with_one_left_out(switch) if outcome(json.dumps(rest)) == found] == []


def test_summed_masks_run_in_steps_without_clips():
    steps(stcl(clips_every=2, mixing={"tail_mask": "sum", **RARE}))


def test_the_same_options_train_alike():
    assert outcome("{}") == outcome('{"augment": "mix"}')


MEMORY = [
    {"labels": {"over_optical_flow": "warped", "fill": "ignore"}},
    {"labels": {"over_optical_flow": "agreement", "mirror": 1.0}, "self_training": 1.0},
    {"alignment": {"kind": "prototype"}},
    {"mixing": {"templates": "previous", **SURE}, "masked": {}},
    {"alignment": {"spans": [2]}, "augment": "legacy_wrap"},
    {"clips_every": 2, "alignment": {"kind": "prototype", "spans": [2]}},
]


@pytest.mark.parametrize("temporal", ["tmanet", "dtern"])
@pytest.mark.parametrize("switch", MEMORY, ids=str)
def test_options_run_with_several_frames_of_memory(switch, temporal):
    steps(stcl(temporal, frame=FineFrame, **switch))


def test_steps_between_those_with_clips_have_the_same_terms_and_half_the_frames():
    method, read, found = stcl(clips_every=3), [], []
    for network in (method.network, method.teacher.network):
        network.frame.register_forward_pre_hook(lambda _, given: read.append(len(given[0])))
    for step in range(4):
        read.clear()
        method.network.zero_grad()
        terms = method.step(step, 4, toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)).terms
        torch.stack(list(terms.values())).sum().backward()
        found.append((sum(read), method.network.temporal.sf_layer.weight.grad is not None))
        assert set(terms) == {"source", "source_aux", "source_fused", "target_fused", "alignment_mmd"}
    assert found == [(20, True), (8, False), (8, False), (20, True)]


@pytest.mark.parametrize("other", [{"mixing": {"templates": "previous"}}, {"labels": {"over_optical_flow": "warped"}}])
def test_options_that_need_a_clip_in_every_step_are_refused_without(other):
    with pytest.raises((UserError, ValidationError), match="or clips_every: 1"):
        stcl(clips_every=2, **other)


def test_fusion_without_validity_is_refused_unless_patches_may_be_fused():
    network = toy_video("fusion")
    network.temporal.validity = False
    with pytest.raises(UserError, match=r"check_origin: false, tail_mask: sum"):
        build_method("stcl", network, CLASSES)
    build_method("stcl", network, CLASSES, **{"mixing": {"check_origin": False, "tail_mask": "sum"}})


def test_frames_before_the_newest_get_their_own_predictions():
    method = stcl("dtern")  # reads three frames and one frame before now
    network, clip = method.network.eval(), toy_clip(method.target_needs)
    plain = LabelConfig(mirror=0.0)
    found = pseudo_labels(network, clip, plain, 4)
    for place, offset in ((0, -3), (2, -1)):
        logits = network.frame(clip.frames[:, offset - 1]).logits
        own = torch.nn.functional.interpolate(logits, (24, 32), mode="bilinear", align_corners=False)
        assert torch.equal(found.labels[:, place], own.argmax(1))
        torch.testing.assert_close(found.confidence[:, place], own.softmax(1).amax(1))
    assert (found.labels[:, 1] == 255).all()
    assert (found.confidence[:, 1] == 0).all()
    assert torch.equal(found.labels[:, 3], pseudo_labels(network, clip, plain, 1).labels[:, 0])


def test_terms_follow_the_options():
    assert set(steps(stcl()).terms) == {"source", "source_aux", "source_fused", "target_fused", "alignment_mmd"}
    one_domain = steps(stcl(mixing={"directions": ["S->S"]}, alignment={"kind": "off"}))
    assert set(one_domain.terms) == {"source", "source_aux", "source_fused"}
    parts = steps(stcl(masked={}, feature_distance={}))
    assert {"masked", "masked_aux", "feature_distance"} <= set(parts.terms)
    many = steps(stcl(self_training=1.0, alignment={"kind": "prototype"}))
    assert {"self_training", "alignment_attraction", "alignment_separation"} <= set(many.terms)
    assert steps(stcl()).figures["mixed"].shape == (4 * 24, 2 * 2 * 32, 3)


def test_without_a_source_term_the_student_runs_once_on_each_fused_domain():
    method = stcl(source_weight=0.0, alignment={"spans": [1]}, feature_blend={"level": "off"})
    passes = []
    method.network.frame.register_forward_hook(lambda _, inputs, output: passes.append(output.logits.requires_grad))
    assert steps(method, 1).terms.keys() == {"source_fused", "target_fused", "alignment_mmd"}
    assert passes.count(True) == 2


@pytest.mark.parametrize(
    "other", [{"source_fused": 0.0}, {"mixing": {"templates": "previous"}}, {"feature_distance": {"to": "start"}}]
)
def test_a_recipe_that_never_reads_true_labels_is_an_error(other):
    with pytest.raises(ValidationError, match="with source_weight: 0"):
        stcl(source_weight=0.0, **other)


def test_clip_needs_follow_the_options():
    assert stcl().target_needs.offsets == (-2, -1, 0)
    assert set(stcl().target_needs.optical_flow) == {(1, 0), (2, 1), (2, 0)}
    assert stcl().source_needs.offsets == (-1, 0)
    cheap = stcl("none", labels={"over_optical_flow": "now"})
    assert cheap.target_needs.offsets == (0,)
    assert cheap.target_needs.optical_flow == ()


def test_alignment_reaches_the_student_alone():
    method = stcl(source_fused=0.0, alignment={"kind": "mmd", "weight": 1.0, "absent": "zeros"})
    source, target = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    method.step(0, 10, source, target).terms["alignment_mmd"].backward()
    assert any(p.grad is not None and p.grad.abs().sum() > 0 for p in method.network.frame.parameters())
    assert all(p.grad is None for p in method.teacher.network.parameters())


def test_first_step_with_previous_templates_has_no_fused_terms():
    method = stcl(mixing={"templates": "previous", **SURE}, alignment={"kind": "off"})
    assert set(steps(method, 1, batch=1).terms) == {"source", "source_aux"}
    assert "target_fused" in steps(method, 2, batch=1).terms


def test_previous_templates_are_restored_on_resume():
    options = {"mixing": {"templates": "previous", "tail_classes": ["pole"], "tail_min_pixels": 1, **SURE}}
    one, other = stcl(**options), stcl(**options)
    steps(one, 2)
    other.network.load_state_dict(one.network.state_dict())
    other.load_state_dict(one.state_dict())
    values = []
    for method in (one, other):
        torch.manual_seed(9)
        output = method.step(2, 10, toy_clip(method.source_needs, seed=8), toy_clip(method.target_needs, seed=9))
        values.append({name: float(term.detach()) for name, term in output.terms.items()})
    assert values[0] == values[1]


def test_a_run_that_is_resumed_with_a_smaller_batch_cuts_no_patches_from_the_former_one():
    one, other = (stcl(mixing={"templates": "previous", **SURE}, alignment={"kind": "off"}) for _ in range(2))
    steps(one, 1, batch=2)
    other.load_state_dict(one.state_dict())
    assert set(steps(other, 1, batch=1).terms) == {"source", "source_aux"}
    assert "target_fused" in steps(other, 2, batch=1).terms


def test_batch_of_one_with_batch_templates_is_an_error():
    with pytest.raises(UserError, match="templates: previous"):
        stcl().config.check_training(1, keep_aspect=False)


def test_unknown_tail_class_is_an_error():
    with pytest.raises(UserError, match="did you mean 'pole'"):
        stcl(mixing={"tail_classes": ["poles"]})


def test_feature_blend_changes_the_target_fused_term_alone():
    terms = []
    for level in ("off", "last"):
        method = stcl(feature_blend={"level": level, "weight": 1.0, **ALWAYS}, alignment={"kind": "off"})
        terms.append({k: float(v.detach()) for k, v in steps(method, 1).terms.items()})
    assert terms[0]["source_fused"] == terms[1]["source_fused"]
    assert terms[0]["target_fused"] != terms[1]["target_fused"]


def union_of(directions, mask="prev", still=()):
    """The union of hand-made patches: each a row of its own, the target's of the present clip another."""

    def layer(row):
        mask = torch.zeros(1, 1, 5, 4, dtype=torch.bool)
        mask[..., row, :] = True
        return Layer(torch.zeros(1, 1, 3, 5, 4), torch.zeros(1, 1, 5, 4).long(), mask, None)

    labels = torch.zeros(1, 1, 5, 4).long()
    labels[..., 4, :] = 1
    only_one = torch.tensor([[False, True, False, False, False]])
    config = MixingConfig(directions=directions)
    patches = Patches(config, layer(0), [layer(row) for row in still], layer(3), only_one)
    union = patches.shared(ClipLabels(labels, torch.ones(1, 1, 5, 4)) if mask == "current" else None)
    assert union.shape == (1, 1, 5, 4)
    return [row for row in range(5) if union[0, 0, row].all()]


EVERYWHERE = ["S->S", "S->T", "T->S", "T->T"]


@pytest.mark.parametrize(
    ("directions", "mask", "rows"),
    [
        (EVERYWHERE, "prev", [0, 1, 2, 3]),
        (EVERYWHERE, "current", [0, 1, 2, 4]),
        (["S->S", "T->T"], "prev", [1, 2]),
        (["S->S", "T->T"], "current", [1, 2]),
        (["S->T", "T->S"], "prev", [1, 2]),
        (["S->S", "S->T", "T->S"], "current", [0, 1, 2]),
        (["S->S", "T->S", "T->T"], "current", [1, 2, 4]),
        (["S->S", "T->S", "T->T"], "prev", [1, 2, 3]),
    ],
)
def test_blend_mask_is_the_union_of_shared_patches(directions, mask, rows):
    assert union_of(directions, mask, still=(1, 2)) == rows
    assert union_of(directions, mask) == [row for row in rows if row not in (1, 2)]


def test_target_patches_exclude_the_classes_drawn_for_the_source():
    labels = torch.tensor([0, 1, 2]).repeat(6, 8)[None, None]
    clip = Clip(torch.rand(1, 1, 3, 6, 24), labels, {}, ("a",))
    templates = Templates(clip, clip, torch.ones_like(labels, dtype=torch.float32))
    rare = torch.tensor([False, False, True])
    config = MixingConfig(source_classes=1, **SURE)
    for seed in range(8):
        torch.manual_seed(seed)
        patches = choose_patches(templates, config, rare, [])
        shown = set(labels[patches.source.mask].tolist())
        theirs = set(labels[patches.target.mask].tolist())
        assert shown >= {2}
        (left_out,) = {0, 1, 2} - theirs
        assert left_out in shown


def test_feature_blend_without_shared_patches_changes_nothing():
    terms = []
    for level in ("off", "last"):
        raw = {"mixing": {"directions": ["S->S", "T->T"], "long_tail": 0, **SURE}, "alignment": {"kind": "off"}}
        method = stcl(feature_blend={"level": level, "weight": 1.0, **ALWAYS}, **raw)
        terms.append({k: float(v.detach()) for k, v in steps(method, 2).terms.items()})
    assert terms[0] == terms[1]


def moving_clip():
    """Three frames that move one pixel of the stride-4 grid to the left each, with their exact optical flow."""
    picture = torch.nn.functional.interpolate(torch.rand(2, 3, 6, 12), scale_factor=4, mode="nearest")
    frames = torch.stack([picture[..., 4 * k : 4 * k + 32] for k in range(3)], 1)
    flow = torch.zeros(2, 2, 24, 32)
    flow[:, 0] = 4.0
    optical_flow = {
        (1, 0): OpticalFlow(flow, torch.ones(2, 1, 24, 32) > 0),
        (2, 1): OpticalFlow(flow, torch.ones(2, 1, 24, 32) > 0),
    }
    return Clip(frames, None, optical_flow, ("a", "b"))


def test_labels_of_now_are_the_networks_predictions():
    network, clip = toy_video().eval(), toy_clip(stcl().target_needs)
    plain = LabelConfig(over_optical_flow="now", mirror=0.0)
    labels = pseudo_labels(network, clip, plain, 2)
    logits = run(network, clip.frames, clip.optical_flow).logits
    up = torch.nn.functional.interpolate(logits, (24, 32), mode="bilinear", align_corners=False)
    assert torch.equal(labels.labels[:, 1], up.argmax(1))
    before = network.frame(clip.frames[:, 1]).logits
    up = torch.nn.functional.interpolate(before, (24, 32), mode="bilinear", align_corners=False)
    assert torch.equal(labels.labels[:, 0], up.argmax(1))


def test_warped_labels_match_with_exact_optical_flow_except_for_the_legacy_mirror():
    torch.manual_seed(1)
    network, clip = toy_video().eval(), moving_clip()
    decide(network.frame, clip.now)
    inner = (slice(None), -1, slice(8, 16), slice(8, 20))

    def labels(**options):
        return pseudo_labels(network, clip, LabelConfig(**options), 2).labels[inner]

    own = labels(over_optical_flow="now", mirror=0.0)
    assert len(own.unique()) >= 2
    assert float((labels(over_optical_flow="warped", mirror=0.0) == own).float().mean()) > 0.97
    correct = labels(over_optical_flow="warped", mirror=1.0, mirror_warp="correct")
    legacy = labels(over_optical_flow="warped", mirror=1.0, mirror_warp="legacy")
    flipped_own = labels(over_optical_flow="now", mirror=1.0)
    assert float((correct == flipped_own).float().mean()) > 0.97
    assert float((legacy == flipped_own).float().mean()) < 0.9


def test_target_labels_are_never_read():
    method = stcl(source_geometric=NO_GEOMETRIC.model_dump(), target_geometric=NO_GEOMETRIC.model_dump())
    source, target = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    poisoned = Clip(target.frames, torch.full((2, 3, 24, 32), 3), target.optical_flow, target.names)
    values = []
    for clip in (target, poisoned):
        torch.manual_seed(4)
        method = stcl(source_geometric=NO_GEOMETRIC.model_dump(), target_geometric=NO_GEOMETRIC.model_dump())
        torch.manual_seed(5)
        values.append({k: float(v.detach()) for k, v in method.step(0, 10, source, clip).terms.items()})
    assert values[0] == values[1]
