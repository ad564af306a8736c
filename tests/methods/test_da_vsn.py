"""DA-VSN: its terms and their gradients."""

import numpy as np
import pytest
import torch
from helpers.toy_network import CLASSES, FineFrame, decide, toy_clip, toy_video
from helpers.unchanged import NO_GEOMETRIC

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.methods import build_method
from crossfade.models.losses.temporal_consistency import confident_consistency


def build(temporal="fusion", **raw):
    torch.manual_seed(0)
    return build_method("da_vsn", toy_video(temporal), CLASSES, **{"width": 8, **raw})


def one_step(method, valid=0.8):
    torch.manual_seed(3)
    clips = (toy_clip(method.source_needs, valid=valid), toy_clip(method.target_needs, valid=valid, seed=1))
    return method.step(0, 10, *clips)


def test_confident_consistency_of_a_small_example():
    now = torch.zeros(1, 2, 1, 3, requires_grad=True)  # q = (1/2, 1/2), the least confident prediction
    propagated = torch.tensor([[[[0.9, 0.5, 0.0]], [[0.1, 0.5, 0.0]]]])
    loss = confident_consistency(now, propagated)
    torch.testing.assert_close(loss.detach(), torch.tensor(0.8 / 6))
    loss.backward()
    assert torch.equal(now.grad[..., 1:] == 0, torch.ones(1, 2, 1, 2, dtype=torch.bool))
    assert now.grad[0, 0, 0, 0] < 0 < now.grad[0, 1, 0, 0]
    sure = torch.tensor([[[[9.0]], [[0.0]]]])
    assert float(confident_consistency(sure, propagated[..., :1])) == 0  # the propagated one is less confident


@pytest.mark.parametrize("temporal", ["none", "fusion"])
def test_terms_follow_the_options(temporal):
    every = {f"cross_domain_{what}_{head}" for what in ("time", "space") for head in ("main", "aux")}
    within = {"intra_domain", "intra_domain_aux"}
    source = {"source", "source_aux"}
    assert set(one_step(build(temporal)).terms) == source | within | every
    assert set(one_step(build(temporal, weight=0.0)).terms) == source
    assert build(temporal).target_needs.offsets == (-1, 0)


@pytest.mark.parametrize("propagate", ["warp", "splat"])
def test_logits_of_the_frame_before_are_enlarged_to_the_grid_of_the_newest(propagate):
    network = toy_video("tmanet", kind=FineFrame)  # its own logits are coarser
    terms = one_step(build_method("da_vsn", network, CLASSES, **{"width": 8, "propagate": propagate})).terms
    assert torch.isfinite(terms["intra_domain"])


@pytest.mark.parametrize("propagate", ["warp", "splat"])
def test_zero_optical_flow_propagates_predictions_unchanged(propagate):
    method = build(propagate=propagate)
    logits = torch.randn(2, 5, 6, 8)
    still = OpticalFlow(torch.zeros(2, 2, 24, 32), torch.ones(2, 1, 24, 32, dtype=torch.bool))
    torch.testing.assert_close(method.propagated(logits, still), logits.softmax(1))


def test_invalid_optical_flow_gives_no_loss_unless_splatted():
    nowhere = one_step(build(), valid=0.0)
    assert float(nowhere.terms["intra_domain"].detach()) == 0
    assert float(one_step(build(propagate="splat"), valid=0.0).terms["intra_domain"].detach()) > 0


def test_consistency_is_of_the_frames_own_logits():
    """Fused logits contain the frame before already; the published term regularizes the frame's own ones."""
    method = build(weight=1.0)
    one_step(method).terms["intra_domain"].backward()
    assert method.network.frame.stem[0].weight.grad.abs().sum() > 0
    assert method.network.temporal.sf_layer.weight.grad is None


def test_regularization_within_the_target_has_the_published_value():
    """Mean of |q_t - q_{t-1}| where the frame before is the more certain one; nothing moves, and q_t is not fused."""
    plain = {"target_geometric": NO_GEOMETRIC.model_dump(), "batch_norm": {"student": "fixed"}}
    method = build(weight=1.0, propagate="splat", **plain)
    torch.nn.init.normal_(method.network.temporal.sf_layer.weight)
    source, target = toy_clip(method.source_needs), toy_clip(method.target_needs, seed=1)
    target.optical_flow[1, 0].flow.zero_()
    method.statistics.train_mode(method.network)
    decide(method.network.frame, source.now)
    with torch.no_grad():
        before, now = (method.network.frame(target.frames[:, t]).logits.softmax(1).double().numpy() for t in (0, 1))
    uncertain = [-(q * np.log2(q)).sum(1, keepdims=True) / np.log2(5) for q in (before, now)]
    expected = np.where(uncertain[0] < uncertain[1], np.abs(now - before), 0).mean()
    assert expected > 1e-3
    assert float(method.step(0, 10, source, target).terms["intra_domain"].detach()) == pytest.approx(expected, rel=1e-4)


def test_network_and_discriminators_have_separate_gradients():
    method = build(weight=1.0)
    output = one_step(method)
    discriminators = method.discriminators
    gradients = {name: p.grad.clone() for name, p in discriminators.named_parameters()}
    assert all(grad.abs().sum() > 0 for grad in gradients.values())
    terms = [term for name, term in output.terms.items() if name.startswith("cross_domain")]
    torch.stack(terms).sum().backward()
    assert all(torch.equal(p.grad, gradients[name]) for name, p in discriminators.named_parameters())
    assert method.network.frame.stem[0].weight.grad.abs().sum() > 0
    method.after_step(0)
    assert all(p.grad is None for p in discriminators.parameters())


def test_discrepancy_reduces_the_similarity_of_the_discriminators():
    def gap(weight):
        method = build(weight=weight, discriminator_lr=1e-2)
        method.discriminators.clip_norm = 0.0
        method.discriminators["space_main"].load_state_dict(method.discriminators["time_main"].state_dict())
        for _ in range(5):
            output = one_step(method)
            method.after_step(0)
        return float(output.scalars["weight_discrepancy_main"])

    assert gap(1.0) < gap(1e-8) - 0.05
