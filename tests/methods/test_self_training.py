"""Self-training: its source term, fixed batch norm, the teacher's ramp and flip, and per-class thresholds."""

import pytest
import torch
from helpers.toy_network import CLASSES, toy_clip, toy_video

from crossfade.data.transforms.geometric import transform
from crossfade.methods import build_method
from crossfade.methods.components.ema_teacher import TeacherConfig

FIXED = {"batch_norm": {"statistics": "source", "student": "fixed"}, "source_weight": 0.0}


def build(temporal="none", **options):
    torch.manual_seed(0)
    return build_method("self_training", toy_video(temporal), CLASSES, **options)


def one_step(method, step=0):
    torch.manual_seed(step)
    source, target = toy_clip(method.source_needs, seed=step), toy_clip(method.target_needs, seed=step + 1)
    return method.step(step, 10, source, target)


def test_mixed_frames_alone_need_one_student_forward():
    forwards = []
    for source_weight, expected in ((1.0, 2), (0.0, 1)):
        method = build(source_weight=source_weight)
        forwards.clear()
        method.network.frame.register_forward_hook(lambda *_: forwards.append(1))
        terms = one_step(method).terms
        assert len(forwards) == expected
        assert ("source" in terms) == (source_weight > 0)
        assert "mixed" in terms


def test_whole_target_frames_alone_need_no_source():
    method = build(
        classes=0, source_weight=0.0, mix_photometric={"probability": 0, "grayscale": 0, "blur": 0, "noise": 0}
    )
    assert method.source_needs is None
    assert build(classes=0).source_needs is not None
    target, shown = toy_clip(method.target_needs), []
    method.network.frame.register_forward_pre_hook(lambda _, inputs: shown.append(inputs[0]))
    output = method.step(0, 10, None, target, draw=True)
    assert set(output.terms) == {"target", "target_aux"}
    assert set(output.figures) == {"target"}
    record = output.pseudo_label_record
    torch.testing.assert_close(shown[-1], transform(target, *record.placement).now)


def test_source_weight_scales_the_source_terms_alone():
    whole, half = (one_step(build(source_weight=weight)).terms for weight in (1.0, 0.5))
    torch.testing.assert_close(half["source"], 0.5 * whole["source"])
    torch.testing.assert_close(half["source_aux"], 0.5 * whole["source_aux"])
    torch.testing.assert_close(half["mixed"], whole["mixed"])


def test_fixed_source_statistics_stay_bit_identical_in_student_and_teacher():
    method = build(**FIXED)
    before = {name: value.clone() for name, value in method.network.named_buffers()}
    method.prepare(iter([]), iter([]))  # no estimate, so no clips are read
    optimizer = torch.optim.SGD(method.network.parameters(), lr=0.05)
    for step in range(3):
        torch.stack(list(one_step(method, step).terms.values())).sum().backward()
        optimizer.step()
        method.after_step(step)
    method.finish(iter([]), iter([]))
    for network in (method.network, method.deployed()):
        assert all(torch.equal(value, before[name]) for name, value in network.named_buffers())
    assert not torch.equal(method.network.frame.stem[0].weight, method.teacher.network.frame.stem[0].weight)


def test_ramp_follows_the_student_closely_at_first():
    config = TeacherConfig(decay=0.99, ramp=True)
    assert [config.decay_at(step) for step in (0, 1, 8)] == pytest.approx([1 / 2, 2 / 3, 9 / 10])
    assert config.decay_at(10_000) == 0.99
    assert TeacherConfig(decay=0.99).decay_at(0) == 0.99
