"""The collapse monitor: what it compares, when it goes back, and exact resume with every self-training method."""

import copy

import pytest
import torch
from helpers.exact_resume import assert_resumes_exactly
from helpers.toy_network import CLASSES, decide, toy_clip, toy_video

from crossfade.data.clip import ClipNeeds
from crossfade.methods import build_method
from crossfade.methods.components import collapse_monitor
from crossfade.methods.components.collapse_monitor import CollapseMonitor

SELF_TRAINING = ["self_training", "stcl", "tps", "pixmatch", "mic", "quadmix"]
WATCHED = {"collapse": {}}


@pytest.fixture(autouse=True)
def frequent_checks(monkeypatch):
    monkeypatch.setattr(collapse_monitor, "EVERY", 2)


def build(name="self_training", temporal="none", **options):
    torch.manual_seed(0)
    return build_method(name, toy_video(temporal), CLASSES, batch_norm={"batches": 2}, **options)


def endless(method, side):
    seed = side
    while True:
        seed += 2
        yield toy_clip((method.source_needs, method.target_needs)[side], seed=seed)


def prepared(method):
    torch.manual_seed(1)
    method.prepare(endless(method, 0), endless(method, 1))
    return method


def train(method, optimizer, first, last):
    losses = []
    for step in range(first, last):
        torch.manual_seed(step)
        source, target = toy_clip(method.source_needs, seed=2 * step), toy_clip(method.target_needs, seed=2 * step + 1)
        loss = torch.stack(list(method.step(step, 6, source, target).terms.values())).sum()
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        method.after_step(step)
        losses.append(float(loss.detach()))
    return losses


def optimizer_of(method, lr=0.05):
    return torch.optim.SGD(method.network.parameters(), lr=lr, momentum=0.9)


def test_reference_is_the_share_of_predicted_pixels_in_all_processes(monkeypatch):
    """Each process sees other clips, but all of them have to end the run at the same step."""
    torch.manual_seed(0)
    student, teacher = toy_video("none"), toy_video("none").eval()
    decide(teacher.frame, toy_clip(ClipNeeds()).now)
    clips = [toy_clip(ClipNeeds(), seed=s) for s in range(3)]
    here = torch.bincount(torch.cat([teacher.frame(c.now).logits.argmax(1) for c in clips]).flatten(), minlength=5)
    there = torch.tensor([0, 0, 0, 0, 500])
    monkeypatch.setattr(collapse_monitor, "summed_over_processes", lambda counts: counts + there)
    watched = CollapseMonitor(CLASSES)
    watched.start(student, teacher, iter(clips))
    torch.testing.assert_close(watched.reference, (here + there) / (here.sum() + 500))
    assert len(here.nonzero()) > 1


def monitor():
    student, teacher = toy_video("none"), toy_video("none").eval()
    watched = CollapseMonitor(CLASSES)
    watched.start(student, teacher, [toy_clip(ClipNeeds())])
    watched.reference = torch.tensor([0.5, 0.3, 0.2, 0.0, 0.0])
    return watched, student, teacher


def labels_of(*shares):
    counts = [round(1000 * share) for share in shares]
    return torch.repeat_interleave(torch.arange(5), torch.tensor(counts)).view(1, 1, -1)


GOOD, DEAD = (0.5, 0.25, 0.2, 0.05, 0.0), (0.8, 0.19, 0.01, 0.0, 0.0)


def perturb(*networks):
    with torch.no_grad():
        for network in networks:
            network.frame.classifier.bias.add_(1.0)


def test_collapse_restores_the_weights_of_the_last_good_check(caplog):
    watched, student, teacher = monitor()
    perturb(student, teacher)
    good = copy.deepcopy(student.state_dict())
    for step in (0, 1):
        watched.observe(labels_of(*GOOD))
        watched.after_step(step, student, teacher)
    assert watched.good_step == 2
    perturb(student, teacher)
    for step in (2, 3):
        watched.observe(labels_of(*DEAD))
        watched.after_step(step, student, teacher)
    assert "pole fell below 0.1" in caplog.text
    for name, value in student.state_dict().items():
        assert torch.equal(value, good[name])
    assert watched.stopped
    assert watched.lowest == pytest.approx(0.01 / 0.2)
    assert watched.rule == "step 2, before a class collapsed"
    perturb(student)
    watched.after_step(4, student, teacher)  # whatever the trainer still does
    assert torch.equal(student.frame.classifier.bias, good["frame.classifier.bias"])


def test_checks_happen_at_intervals_and_watch_frequent_classes_alone():
    watched, student, teacher = monitor()
    watched.observe(labels_of(*DEAD))
    watched.after_step(0, student, teacher)
    assert not watched.stopped
    assert watched.counts.sum() == 1000
    watched.observe(labels_of(0.5, 0.3, 0.2, 0.0, 0.0))  # `sign` and `car` had no share at the start either
    watched.observe(labels_of(*GOOD))
    watched.after_step(1, student, teacher)
    assert not watched.stopped


def test_collapse_before_the_first_good_check_returns_to_the_start():
    watched, student, teacher = monitor()
    start = copy.deepcopy(student.state_dict())
    perturb(student, teacher)
    watched.observe(labels_of(*DEAD))
    watched.after_step(1, student, teacher)
    assert watched.stopped
    assert torch.equal(student.frame.classifier.bias, start["frame.classifier.bias"])


@pytest.mark.parametrize("name", SELF_TRAINING)
def test_every_self_training_method_is_watched_on_request(name):
    assert build(name).monitor is None
    method = prepared(build(name, guards=WATCHED))
    output = method.step(0, 6, toy_clip(method.source_needs), toy_clip(method.target_needs))
    assert method.monitor.counts.sum() == 2 * 24 * 32
    assert "lowest_class_share" in output.scalars


@pytest.mark.parametrize("name", ["self_training", "stcl"])
def test_resume_is_bit_identical(name):
    assert_resumes_exactly(prepared(build(name, guards=WATCHED)), build(name, guards=WATCHED), train, optimizer_of)


def test_stopped_run_deploys_the_last_good_weights():
    method = prepared(build(guards=WATCHED))
    start = copy.deepcopy(method.deployed().state_dict())
    assert not method.finished
    method.monitor.reference = torch.tensor([0.2] * 5)  # five classes, of which training shows fewer
    method.monitor.observe(labels_of(1.0, 0.0, 0.0, 0.0, 0.0))
    method.after_step(1)
    assert method.finished
    assert method.rule == "step 0, before a class collapsed, teacher"
    assert all(torch.equal(value, start[name]) for name, value in method.deployed().state_dict().items())
    resumed = build(guards=WATCHED)
    resumed.load_state_dict(method.state_dict())
    assert resumed.finished


@pytest.mark.parametrize("name", SELF_TRAINING)
def test_deploys_a_share_of_the_start_model(name):
    start, trained, shared = build(name).network.state_dict(), *(_deployed(name, share) for share in (0.0, 0.25))
    assert any((trained[key] - start[key]).abs().max() > 1e-4 for key in start if start[key].is_floating_point())
    for key, value in shared.items():
        if value.is_floating_point():
            torch.testing.assert_close(value, 0.25 * start[key] + 0.75 * trained[key])


def _deployed(name, share):
    method = prepared(build(name, guards={"start_share": share}, teacher={"decay": 0.5}))
    train(method, optimizer_of(method), 0, 3)
    torch.manual_seed(2)
    method.finish(endless(method, 0), endless(method, 1))
    return method.deployed().state_dict()
