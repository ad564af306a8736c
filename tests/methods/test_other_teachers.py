"""Every self-training method, and ETC, learns from another model if its options name one."""

import pytest
import torch
from helpers.toy_network import CLASSES, toy_clip, toy_video
from pydantic import ValidationError

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE
from crossfade.methods import build_method

METHODS = ["self_training", "mic", "quadmix", "stcl", "tps", "pixmatch"]
COLORS = {"probability": 0.0, "grayscale": 0.0, "blur": 0.0, "noise": 0.0}
UNCHANGED = {"target_geometric": {"flip": 0.0, "scale": [1.0, 1.0]}, "mix_photometric": COLORS}
EVERY_TERM = {"classes": 1.0, "pair": 1.0, "own": 1.0, "sequence": 1.0}


def build(name, temporal="none", **options):
    torch.manual_seed(0)
    return build_method(name, toy_video(temporal), CLASSES, **options)


def says(label, temporal="none"):
    """A network that predicts one class everywhere."""
    network = toy_video(temporal).eval()
    with torch.no_grad():
        network.frame.classifier.bias[label] = 100.0
    return network


def pseudo_labels(method, step=0, total=10):
    clips = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    return method.step(step, total, *clips).pseudo_label_record.labels


@pytest.mark.parametrize("name", METHODS)
def test_another_model_labels_the_target_and_stays_as_it_is(name):
    """Also one that reads more frames than the student."""
    for temporal in ("none", "fusion"):
        method, teacher = build(name, teacher={"kind": "model", "folder": "x"}), says(3, temporal)
        with pytest.raises(UserError, match="the teacher of kind 'model' is missing"):
            pseudo_labels(method)
        method.set_teacher(teacher)
        before = {key: value.clone() for key, value in teacher.state_dict().items()}
        assert (pseudo_labels(method) == 3).all()
        method.after_step(0)
        assert all(torch.equal(value, before[key]) for key, value in method.teacher.other.state_dict().items())
        assert not any("other" in key for key in method.state_dict())
        assert method.deployed() is not method.teacher.other


def test_another_model_labels_the_first_steps_of_stcl():
    """As published for the transformer: a trained TPS until the student is good enough."""
    labels = {"labeler": "frozen_then_self", "switch": 0.5}
    method = build("stcl", teacher={"kind": "model", "folder": "x"}, labels=labels)
    method.set_teacher(says(3))
    assert (pseudo_labels(method, step=4) == 3).all()
    assert not (pseudo_labels(method, step=5) == 3).all()


@pytest.mark.parametrize("name", METHODS)
def test_labels_of_a_clip_are_learned_as_they_are(name):
    """Those of the folder that `kind: labels` names; where there are none, nothing is learned."""
    method = build(name, target_geometric={"flip": 0.0, "scale": [1.0, 1.0]}, teacher={"kind": "labels", "folder": "x"})
    source, target = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    labels = torch.full((2, target.length, *target.frames.shape[-2:]), 2)
    labels[..., :8] = IGNORE
    output = method.step(0, 10, source, type(target)(target.frames, labels, target.optical_flow, target.names))
    record = output.pseudo_label_record
    assert torch.equal(record.labels, labels[:, -1])
    assert torch.equal(record.confidence, (labels[:, -1] == 2).float())
    assert all(torch.isfinite(term) for term in output.terms.values())


def test_rare_classes_of_labels_by_another_model_weigh_more():
    """By the square root of their frequency, so that what covers a hundredth weighs ten times as much as all."""
    terms = []
    for balance in (0.0, 0.5):
        teacher = {"kind": "model", "folder": "x", "offline": {"class_balance": balance}}
        method = build("self_training", classes=0, source_weight=0.0, teacher=teacher, **UNCHANGED)
        method.set_label_pixels([1_000, 80_000, 1_000, 9_000, 9_000])
        target = toy_clip(method.target_needs, seed=1)
        labels = torch.full((2, target.length, *target.frames.shape[-2:]), 2)
        clip = type(target)(target.frames, labels, target.optical_flow, target.names)
        terms.append(method.step(0, 10, None, clip).terms["target"].item())
    average = sum(share**0.5 for share in (0.01, 0.8, 0.01, 0.09, 0.09))
    assert terms[1] / terms[0] == pytest.approx(0.01**-0.5 / average, rel=1e-4)


def test_etc_distills_another_model_which_sees_clean_frames():
    """Of another architecture, so that its features have another size."""
    from crossfade.models.factory import VideoNetworkConfig, build_video_network

    distillation = {"teacher": {"kind": "model", "folder": "x"}, **EVERY_TERM}
    method = build("etc", distillation=distillation, geometric={"flip": 0.0, "scale": [1.0, 1.0]})
    clips = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    with pytest.raises(UserError, match="the teacher of kind 'model' is missing"):
        method.step(0, 1, *clips)
    frame = {"kind": "segformer", "encoder": "resnet18", "pretrained": False, "channels": 8}
    teacher = build_video_network(VideoNetworkConfig.model_validate({"frame": frame, "temporal": "none"}), 5)
    method.set_teacher(teacher)
    seen = []
    method.teacher.frame.register_forward_pre_hook(lambda _, inputs: seen.append(inputs[0]))
    terms = method.step(0, 1, *clips).terms
    assert {f"{side}_{name}" for side in ("source", "target") for name in EVERY_TERM} <= set(terms)
    torch.stack(list(terms.values())).sum().backward()
    assert method.state_dict() == {}
    clean = [frames for clip in clips for frames in clip.frames.unbind(1)]
    assert seen
    assert all(any(torch.equal(frames, known) for known in clean) for frames in seen)


def test_a_teacher_that_is_named_by_its_kind_keeps_the_other_defaults():
    teacher = build("quadmix", teacher="recipe").config.teacher
    assert (teacher.kind, teacher.decay, teacher.ramp) == ("recipe", 0.999, True)


@pytest.mark.parametrize(
    "teacher, problem",
    [
        ({"kind": "model"}, "`folder` belongs to"),
        ({"kind": "ema", "folder": "x"}, "`folder` belongs to"),
        ({"kind": "model", "folder": "x", "table": "viper"}, "`table` belongs to"),
        ({"kind": "frozen"}, "to `teachers`"),
        ({"offline": {}}, "not for `kind: ema`"),
    ],
)
def test_options_that_contradict_each_other_are_refused(teacher, problem):
    with pytest.raises(ValidationError, match=problem):
        build("self_training", teacher=teacher)
