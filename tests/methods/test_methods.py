"""Contracts of every method: clip needs, loss terms, resume."""

import copy
import math

import pytest
import torch
from helpers.exact_resume import assert_resumes_exactly
from helpers.toy_network import CLASSES, toy_clip, toy_video
from pydantic import ValidationError

from crossfade.core.errors import UserError
from crossfade.data.clip import ClipNeeds
from crossfade.methods import METHODS, build_method
from crossfade.methods.base import Method, MethodConfig
from crossfade.methods.components.cross_domain_mixing import LongTailBank
from crossfade.methods.components.forward import supervised_terms

pytestmark = pytest.mark.slow

SMALL = {"advent": {"width": 8}, "da_vsn": {"width": 8}}
TEMPORAL_KINDS = ("none", "fusion", "tmanet", "dtern", "davss")
REFUSES = {(name, "davss") for name, method in METHODS.items() if not method.trains_key_frames}
REFUSES |= {("davss", kind) for kind in TEMPORAL_KINDS if kind != "davss"}
REFUSES |= {(name, kind) for name in ("quadmix", "mean_teacher") for kind in ("fusion", "tmanet", "dtern")}
STEPS = 12
"""In which the loss of every method decreases, if all of them read and change one batch in the same way."""
FOR_ANY_NETWORK = [name for name in METHODS if name not in ("frozen_head", "memory", "temporal_only")]
"""The others need a frozen transformer, and have files of their own."""
TRAINED = [name for name in FOR_ANY_NETWORK if METHODS[name].trains]


def clips(method, seed=0, valid=0.8):
    source = toy_clip(method.source_needs, seed=2 * seed, valid=valid) if method.source_needs else None
    target = toy_clip(method.target_needs, seed=2 * seed + 1, valid=valid) if method.target_needs else None
    return source, target


def endless(method, side):
    seed = 0
    while True:
        seed += 1
        yield clips(method, seed)[side]


def train(method, optimizer, first, last, total=6, alike=False):
    losses = []
    for step in range(first, last):
        seed = 0 if alike else step
        torch.manual_seed(seed)
        output = method.step(step, total, *clips(method, seed))
        loss = torch.stack(list(output.terms.values())).sum()
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        method.after_step(step)
        losses.append(float(loss.detach()))
    return losses


def accepted(name, temporal):
    """The kind of temporal module, or another one where the method refuses it."""
    return next(kind for kind in (temporal, *TEMPORAL_KINDS) if (name, kind) not in REFUSES)


def build(name, temporal="fusion", **raw):
    torch.manual_seed(0)
    return build_method(name, toy_video(accepted(name, temporal)), CLASSES, **(SMALL.get(name, {}) | raw))


def optimizer_of(method):
    return torch.optim.SGD(method.network.parameters(), lr=0.05, momentum=0.9)


@pytest.mark.parametrize(
    ("name", "temporal"), sorted({(name, accepted(name, kind)) for name in TRAINED for kind in ("none", "fusion")})
)
def test_loss_decreases_and_terms_are_scalars(name, temporal):
    method = build(name, temporal)
    method.prepare(endless(method, 0), endless(method, 1))
    torch.manual_seed(5)
    output = method.step(0, STEPS, *clips(method), draw=True)
    assert all(term.ndim == 0 and term.requires_grad for term in output.terms.values())
    assert all(figure.dtype.name == "uint8" and figure.shape[-1] == 3 for figure in output.figures.values())
    losses = train(method, optimizer_of(method), 0, STEPS, total=STEPS, alike=True)
    assert sum(losses[-3:]) < 0.95 * sum(losses[:3])


@pytest.mark.parametrize(
    ("name", "temporal"), [(n, kind) for n in TRAINED for kind in ("tmanet", "dtern") if (n, kind) not in REFUSES]
)
def test_networks_of_several_frames_are_trained(name, temporal):
    method = build(name, temporal)
    method.prepare(endless(method, 0), endless(method, 1))
    before = copy.deepcopy(method.network.temporal.state_dict())
    assert all(math.isfinite(loss) for loss in train(method, optimizer_of(method), 0, 2))
    moved = {key for key, value in method.network.temporal.state_dict().items() if not torch.equal(value, before[key])}
    assert any(key.startswith("classifier") for key in moved)


@pytest.mark.parametrize("name", FOR_ANY_NETWORK)
def test_unsupported_networks_are_errors_with_advice(name):
    for temporal in TEMPORAL_KINDS:
        if (name, temporal) in REFUSES:
            with pytest.raises(UserError, match=rf"{name}.*(leave|choose|set)"):
                build_method(name, toy_video(temporal), CLASSES)
        else:
            build_method(name, toy_video(temporal), CLASSES)


@pytest.mark.parametrize("name", TRAINED)
def test_loss_is_finite_without_valid_optical_flow(name):
    method = build(name)
    for step in range(2):
        output = method.step(step, 2, *clips(method, step, valid=0.0))
        assert all(torch.isfinite(term) for term in output.terms.values())


@pytest.mark.parametrize("name", TRAINED)
def test_resume_is_bit_identical(name):
    whole = build(name)
    whole.prepare(endless(whole, 0), endless(whole, 1))
    assert_resumes_exactly(whole, build(name), train, optimizer_of)


def test_supervised_training_deploys_the_average_of_its_weights():
    whole, again = (build("supervised", ema_decay=0.5) for _ in range(2))
    path = []
    for step in range(3):
        train(whole, optimizer_of(whole), step, step + 1)
        path.append(copy.deepcopy(whole.network.state_dict()))
    for name, value in whole.deployed().state_dict().items():
        if value.is_floating_point():  # the first weights count for half of what the second ones were mixed with
            start = again.network.state_dict()[name]
            torch.testing.assert_close(value, start / 8 + path[0][name] / 8 + path[1][name] / 4 + path[2][name] / 2)
    assert_resumes_exactly(build("supervised", ema_decay=0.5), again, train, optimizer_of)


@pytest.mark.parametrize("name", TRAINED)
def test_state_loads_with_weights_only(name, tmp_path):
    method = build(name)
    train(method, optimizer_of(method), 0, 2)
    torch.save(method.state_dict(), tmp_path / "state.pt")
    method.load_state_dict(torch.load(tmp_path / "state.pt", weights_only=True))


@pytest.mark.parametrize("name", FOR_ANY_NETWORK)
def test_only_the_oracle_reads_target_labels(name):
    needs = build(name).target_needs
    assert needs is None or not needs.labels


def test_oracle_reads_target_labels_and_no_source():
    method = build("supervised", domain="target")
    assert method.source_needs is None
    assert method.target_needs.labels
    train(method, optimizer_of(method), 0, 1)


def test_unknown_method_and_option_are_errors():
    with pytest.raises(UserError, match="did you mean 'self_training'"):
        build("self_trainin")
    with pytest.raises(ValidationError, match="threshhold"):
        build("self_training", threshhold=0.5)


ALL_TERMS = {"stcl": {"self_training": 1.0, "labels": {"over_optical_flow": "warped"}}}


@pytest.mark.parametrize("name", TRAINED)
def test_logits_are_enlarged_in_training_as_they_are_deployed(name, monkeypatch):
    network = toy_video(accepted(name, "fusion"))
    for part in (network.frame, network.temporal):
        part.align_corners = True
    method = build_method(name, network, CLASSES, **(SMALL.get(name, {}) | ALL_TERMS.get(name, {})))
    seen, interpolate = set(), torch.nn.functional.interpolate

    def recorded(maps, *args, **options):
        if maps.shape[1] == len(CLASSES) and options.get("mode") == "bilinear":
            seen.add(options["align_corners"])
        return interpolate(maps, *args, **options)

    monkeypatch.setattr(torch.nn.functional, "interpolate", recorded)
    for step in range(2):  # davss trains another part in each
        method.step(step, 2, *clips(method, step))
    assert seen == {True}


@pytest.mark.parametrize("aligned", [True, False])
def test_supervised_logits_are_enlarged_as_in_inference(aligned):
    network, clip = toy_video("none").eval(), toy_clip(ClipNeeds(labels=True))
    network.frame.align_corners = aligned
    _, terms = supervised_terms(network, clip, "supervised", 0.0)
    logits = network.frame(clip.now).logits
    logits = torch.nn.functional.interpolate(logits, (24, 32), mode="bilinear", align_corners=aligned)
    expected = torch.nn.functional.cross_entropy(logits, clip.labels_now, ignore_index=255)
    torch.testing.assert_close(terms["supervised"], expected)


def tensors(value, visited):
    """Every tensor that can be reached from a value, whatever the objects in between."""
    if isinstance(value, torch.Tensor):
        yield value
    elif id(value) not in visited and not isinstance(value, (type, torch.optim.Optimizer, LongTailBank)):
        visited.add(id(value))
        inside = value.values() if isinstance(value, dict) else value if isinstance(value, (list, tuple)) else ()
        for item in [*inside, *getattr(value, "__dict__", {}).values()]:
            yield from tensors(item, visited)


@pytest.mark.parametrize("name", FOR_ANY_NETWORK)
def test_a_method_moves_to_a_device_as_a_whole(name):
    """All but the optimizers, whose parameters stay the same objects on a GPU, and the bank, which stays in memory."""
    options = {"stcl": {"labels": {"labeler": "frozen"}}, "self_training": {"guards": {"start_share": 0.5}}}
    method = build(name, **options.get(name, {}))
    method.set_class_pixels((1, 2, 3, 4, 5))
    network, count = method.network, len({id(tensor) for tensor in tensors(method, set())})
    assert method.to("meta") is method
    moved = {id(tensor): tensor for tensor in tensors(method, set())}
    assert method.network is network
    assert len(moved) == count  # nothing that was shared has been duplicated
    assert {tensor.device.type for tensor in moved.values()} == {"meta"}


class Simple(Method):
    """A method that holds what it needs in any way, and begins before its base does."""

    source_needs, target_needs = ClipNeeds(labels=True), None

    def __init__(self, config, network, class_names):
        self.teacher, self.training = copy.deepcopy(network), "plain"
        self.centers = {"source": [torch.zeros(5)], "target": (torch.ones(5), None)}
        super().__init__(config, network, class_names)

    def step(self, step, total, source, target, draw=False):
        raise NotImplementedError  # the test only moves it to a device


def test_a_method_may_hold_tensors_and_modules_in_any_container():
    method = Simple(MethodConfig(name="simple"), toy_video(), CLASSES).to("meta")
    assert {tensor.device.type for tensor in tensors(method, set())} == {"meta"}
    assert method.centers["target"][1] is None
    assert method.training == "plain"
    assert method.state_dict() == {}
