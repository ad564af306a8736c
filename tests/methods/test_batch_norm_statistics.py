"""Batch-norm statistics: estimated, followed, blended, and the `batch_norm` section of every method."""

import pytest
import torch
from helpers.shallow import shorten_encoders
from helpers.toy_network import CLASSES, toy_clip, toy_video
from torch import nn

from crossfade.core.errors import UserError
from crossfade.data.clip import ClipNeeds
from crossfade.methods import build_method
from crossfade.methods.components.batch_norm_policy import BatchNormConfig, BatchNormPolicy
from crossfade.models.batch_norm import (
    following_statistics,
    reestimate_statistics,
    statistics_of,
)
from crossfade.models.frame import FrameModelConfig, build_frame_model

pytestmark = pytest.mark.slow


def network():
    torch.manual_seed(0)
    return nn.Sequential(nn.BatchNorm2d(3, momentum=0.3), nn.Dropout(0.5), nn.Conv2d(3, 2, 1), nn.BatchNorm2d(2))


def test_reestimation_averages_over_batches_and_restores_modes_and_momentum():
    net = network().eval()
    before = [p.clone() for p in net.parameters()]
    batches = [torch.randn(4, 3, 5, 6) * 2 + 1 for _ in range(3)]
    assert reestimate_statistics(net, net, iter(batches)) == 3
    mean = torch.stack([b.mean((0, 2, 3)) for b in batches]).mean(0)
    variance = torch.stack([b.var((0, 2, 3)) for b in batches]).mean(0)
    torch.testing.assert_close(net[0].running_mean, mean)
    torch.testing.assert_close(net[0].running_var, variance)
    assert all(torch.equal(a, b) for a, b in zip(before, net.parameters(), strict=True))
    assert not any(m.training for m in net.modules())
    assert net[0].momentum == 0.3


def test_following_moves_statistics_but_not_the_prediction():
    net = network().eval()
    images = torch.randn(4, 3, 5, 6) + 2
    plain = net(images)
    with following_statistics(net, 0.5):
        net(images)
    torch.testing.assert_close(net[0].running_mean, images.mean((0, 2, 3)) / 2)
    assert not torch.equal(net(images), plain)
    moved = net[0].running_mean.clone()
    net(images)
    assert torch.equal(net[0].running_mean, moved)


def test_adabn_without_batch_norm_is_an_error():
    adabn = build_method("adabn", toy_video(norm=False), CLASSES)
    with pytest.raises(UserError, match="no BatchNorm"):
        adabn.prepare(None, iter([toy_clip(adabn.target_needs)]))


def test_adabn_changes_statistics_alone():
    net = toy_video()
    before = {k: v.clone() for k, v in net.state_dict().items()}
    adabn = build_method("adabn", net, CLASSES, batch_norm={"statistics": "target", "batches": 2})
    taken = [toy_clip(adabn.target_needs, seed=s) for s in range(5)]
    adabn.prepare(None, iter(taken))
    changed = {k for k, v in adabn.deployed().state_dict().items() if not torch.equal(v, before[k])}
    assert changed
    assert all("running" in k or "num_batches" in k for k in changed)


def test_fixed_student_keeps_its_statistics_in_train_mode():
    net = toy_video("none").eval()
    BatchNormPolicy(BatchNormConfig(student="fixed"), net).train_mode(net)
    net.frame(torch.rand(4, 3, 24, 32))
    assert torch.equal(net.frame.stem[1].running_mean, torch.zeros(8))
    assert net.frame.head.training


@pytest.mark.parametrize("passes", [1, 2])
def test_followed_statistics_converge_between_inputs_and_anchor(passes):
    net = network().eval()
    images = torch.randn(8, 3, 9, 9) * 3 + 2
    anchor = [(torch.full_like(m, -1.0), torch.full_like(v, 5.0)) for m, v in statistics_of(net)]
    for _ in range(200):
        with following_statistics(net, 0.1, anchor, 0.25):
            for _ in range(passes):
                net(images)
    torch.testing.assert_close(net[0].running_mean, 0.75 * images.mean((0, 2, 3)) - 0.25)
    torch.testing.assert_close(net[0].running_var, 0.75 * images.var((0, 2, 3)) + 1.25)


@pytest.mark.parametrize("name", ["adabn", "advent", "da_vsn", "etc", "self_training", "stcl", "tps"])
def test_blended_statistics_are_the_mean_of_both_domains(name):
    def final(statistics):
        torch.manual_seed(0)
        net = toy_video()
        method = build_method(name, net, CLASSES, batch_norm={"statistics": statistics})
        source = (toy_clip(ClipNeeds.of(1, labels=True), seed=s) for s in range(1000, 1200))
        target = [toy_clip(method.target_needs, seed=s) for s in range(60)]
        method.prepare(source, iter(target))
        started = statistics_of(method.network.frame)[0][0]
        method.finish(source, iter(target))
        return started, statistics_of(method.deployed().frame)[0][0]

    (none, none_end), (some, some_end) = final("target"), final("blend")
    origin = torch.zeros_like(none)  # of the untrained network
    torch.testing.assert_close(some, (none + origin) / 2)
    if name != "adabn":
        assert not torch.equal(some_end, none_end)


@pytest.mark.parametrize("kind", ["psp", "deeplab_xception", "hrda"])
def test_networks_that_pool_a_frame_need_two_clips_per_batch(kind, monkeypatch):
    shorten_encoders(monkeypatch)
    inner = {"inner": {"kind": "psp", "encoder": "resnet18"}} if kind == "hrda" else {}
    net = build_frame_model(FrameModelConfig(kind=kind, pretrained=False, **inner), 3).eval()
    image = torch.rand(1, 3, 64, 64)
    with pytest.raises(UserError, match="raise `batch`"), following_statistics(net, 0.1):
        net(image)
    with pytest.raises(UserError, match="raise `batch`"):
        reestimate_statistics(net, net, [image])
    with pytest.raises(UserError, match="raise `batch`"):
        net.train()(image)
    assert torch.isfinite(net.eval()(image).logits).all()
    assert reestimate_statistics(net, net, [image.expand(2, -1, -1, -1)]) == 1


def test_pooled_maps_of_several_values_are_normalized_with_one_clip():
    arguments = {"encoder": "resnet18", "pretrained": False, "channels": 8, "bins": [2, 3]}
    net = build_frame_model(FrameModelConfig(kind="psp", **arguments), 3).train()
    assert torch.isfinite(net(torch.rand(1, 3, 64, 64)).logits).all()


def test_layers_that_run_in_training_only_keep_their_statistics():
    arguments = {"encoder": "resnet18", "pretrained": False, "channels": 8}
    net = build_frame_model(FrameModelConfig(kind="psp", **arguments), 3)
    torch.nn.init.normal_(net.aux[1].running_mean)
    known, other = net.aux[1].running_mean.clone(), net.project[1].running_mean.clone()
    reestimate_statistics(net, net, [torch.rand(2, 3, 64, 64)])
    assert torch.equal(net.aux[1].running_mean, known)
    assert not torch.equal(net.project[1].running_mean, other)


def student(name, **batch_norm):
    torch.manual_seed(0)
    return build_method(name, toy_video(), CLASSES, batch_norm=batch_norm)


def ran(method):
    """The method after `prepare`, a few steps and `finish`; the statistics are those of the first layer's means."""
    source, target = ([toy_clip(n, seed=s) for s in range(80)] for n in (method.source_needs, method.target_needs))
    method.prepare(iter(source), iter(target))
    for k in range(3):
        method.step(k, 3, source[k], target[k])
        method.after_step(k)
    method.finish(iter(source), iter(target))
    return statistics_of(method.network.frame)[0][0], statistics_of(method.deployed().frame)[0][0]


@pytest.mark.parametrize("name", ["self_training", "tps", "advent", "etc"])
def test_source_statistics_are_deployed_unchanged(name):
    _, deployed = ran(student(name, statistics="source"))
    assert torch.equal(deployed, torch.zeros(8))


@pytest.mark.parametrize("name", ["self_training", "mic", "advent"])
def test_fixed_source_statistics_never_move(name):
    trained, deployed = ran(student(name, statistics="source", student="fixed"))
    assert torch.equal(trained, torch.zeros(8))
    assert torch.equal(deployed, torch.zeros(8))


def test_moving_statistics_are_those_that_training_leaves():
    trained, deployed = ran(student("advent", statistics="moving"))
    assert torch.equal(trained, deployed)
    assert not torch.equal(trained, torch.zeros(8))
    trained, averaged = ran(student("self_training", statistics="moving"))
    assert 0 < averaged.norm() < trained.norm()  # the teacher's, a moving average


def test_supervised_and_adabn_accept_only_the_statistics_that_they_can_have():
    with pytest.raises(ValueError, match="estimate statistics of the target with the method adabn"):
        student("supervised", statistics="target")
    with pytest.raises(ValueError, match="set statistics to target or blend"):
        student("adabn", statistics="moving")


def test_a_section_in_part_keeps_the_methods_own_defaults():
    config = build_method("tps", toy_video(), CLASSES, labels={"mirror": 0.0}, teacher={"decay": 0.9}).config
    assert (config.labels.mirror, config.labels.over_optical_flow, config.labels.weighting) == (0.0, "warped", "none")
    assert (config.teacher.decay, config.teacher.deploy) == (0.9, "student")
    adabn = build_method("adabn", toy_video(), CLASSES, batch_norm={"batches": 3})
    assert adabn.config.batch_norm.statistics == "target"
