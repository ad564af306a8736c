"""The methods `advent` and `tps`."""

import pytest
import torch
from helpers.toy_network import CLASSES, toy_clip, toy_video

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.methods.components.adversarial import MIN_INPUT_SIDE, Discriminators
from crossfade.methods.tps import TPSConfig
from crossfade.models.losses.entropy import entropy_loss

pytestmark = pytest.mark.slow


def build(name, temporal="none", **raw):
    torch.manual_seed(0)
    return build_method(name, toy_video(temporal), CLASSES, **raw)


def one_step(method, seed=0):
    torch.manual_seed(3)
    source = toy_clip(method.source_needs, seed=seed)
    target = toy_clip(method.target_needs, seed=seed + 1)
    return method.step(0, 10, source, target)


def test_minent_reduces_the_target_entropy():
    method = build("advent", form="entropy", weight=5.0, class_balance=0.0)
    target = toy_clip(method.target_needs, seed=1)
    optimizer = torch.optim.SGD(method.network.parameters(), lr=0.05)
    scores = []
    for _ in range(15):
        output = one_step(method)
        optimizer.zero_grad()
        output.terms["target"].backward()
        optimizer.step()
        scores.append(float(entropy_loss(method.network.frame(target.now).logits).detach()))
    assert scores[-1] < 0.9 * scores[0]
    assert method.state_dict() == {}


def test_network_and_discriminators_have_separate_gradients():
    method = build("advent", weight=1.0)
    assert method.discriminators is not None
    output = one_step(method)
    gradients = {name: p.grad.clone() for name, p in method.discriminators.named_parameters()}
    assert all(grad.abs().sum() > 0 for grad in gradients.values())
    sum(output.terms.values()).backward()
    for name, parameter in method.discriminators.named_parameters():
        assert torch.equal(parameter.grad, gradients[name])  # the network's loss leaves no gradient in them
    assert method.network.frame.stem[0].weight.grad.abs().sum() > 0
    before = [p.detach().clone() for p in method.discriminators.parameters()]
    method.after_step(0)
    assert any(not torch.equal(a, b) for a, b in zip(before, method.discriminators.parameters(), strict=True))
    assert all(p.grad is None for p in method.discriminators.parameters())


def test_accumulated_gradients_of_discriminators_are_averaged():
    torch.manual_seed(0)
    discriminators = Discriminators({"main": 2, "aux": 2}, 8, 1e-3)
    maps = torch.rand(2, 1, 2, MIN_INPUT_SIDE, MIN_INPUT_SIDE)

    def gradients():
        return [p.grad.clone() for p in discriminators["main"].parameters()]

    discriminators.losses("main", *maps)
    once, seen = gradients(), []
    discriminators.losses("main", *maps)
    discriminators.optimizer.step = lambda: seen.extend(gradients())
    discriminators.step()
    torch.testing.assert_close(seen, once)
    discriminators.losses("main", *maps)  # the next update starts anew
    discriminators.step()
    torch.testing.assert_close(seen[len(once) :], once)


def test_discriminators_learn_to_classify_the_domains():
    method = build("advent", discriminator_lr=3e-3, width=8)
    first = float(one_step(method).scalars["discriminator_main"])
    for _ in range(40):
        method.after_step(0)
        last = float(one_step(method).scalars["discriminator_main"])
    assert last < 0.8 * first


def test_tps_labels_are_the_predictions_for_the_frame_before():
    """With zero optical flow that is valid everywhere, they are the frame's predictions themselves."""
    method = build("tps", labels={"labeler": "self", "over_optical_flow": "warped", "weighting": "none", "mirror": 0.0})
    needs = method.target_needs
    assert needs.offsets == (-1, 0)
    assert needs.optical_flow == ((1, 0),)
    output = one_step(method)
    assert set(output.terms) == {"source", "source_aux", "target", "target_aux"}
    assert "disagreement_over_optical_flow" in output.scalars
    clip = toy_clip(needs, seed=1)
    still = {(1, 0): OpticalFlow(torch.zeros(2, 2, 24, 32), torch.ones(2, 1, 24, 32, dtype=torch.bool))}
    from crossfade.methods.components.pseudo_labels import pseudo_labels

    moved = type(clip)(clip.frames, None, still, clip.names)
    method.network.eval()
    labels = pseudo_labels(method.network, moved, method.config.labels, 1).labels[:, -1]
    logits = method.network.frame(clip.frames[:, 0]).logits
    expected = torch.nn.functional.interpolate(logits, (24, 32), mode="bilinear")
    assert (labels == expected.argmax(1)).float().mean() > 0.99


def test_frozen_labeler_is_an_error_in_tps():
    with pytest.raises(ValueError, match="choose self or ema"):
        TPSConfig.model_validate({"labels": {"labeler": "frozen"}})
