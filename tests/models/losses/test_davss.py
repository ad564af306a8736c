"""DAVSS's losses beyond the published values."""

import pytest
import torch
import torch.nn.functional as F

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.losses.davss import correction_loss, distortion_loss, optical_flow_loss


def test_distortion_target_is_where_classes_differ():
    torch.manual_seed(0)
    a, b = torch.randn(2, 2, 4, 6, 8)
    d = torch.rand(2, 1, 6, 8) * 0.9 + 0.05
    wrong = (a.argmax(1) != b.argmax(1)).float()[:, None]
    torch.testing.assert_close(distortion_loss(d, a, b), F.binary_cross_entropy(d, wrong), rtol=1e-4, atol=1e-6)
    assert distortion_loss(wrong, a, b) < 1e-5


def test_saturated_distortion_has_a_gradient():
    a, b = torch.randn(2, 1, 4, 6, 8)
    d = torch.zeros(1, 1, 6, 8, requires_grad=True)
    loss = distortion_loss(d, a, b)
    loss.backward()
    assert torch.isfinite(loss)
    assert d.grad.abs().max() > 0


def test_correction_is_weighted_by_distortion_and_ignores_unlabeled_pixels():
    logits, labels = torch.randn(1, 4, 2, 4), torch.randint(0, 4, (1, 2, 4))
    labels[:, 0] = 255
    half = torch.full((1, 1, 2, 4), 0.5)
    expected = 0.5 * F.cross_entropy(logits[:, :, 1], labels[:, 1], reduction="sum") / 8
    torch.testing.assert_close(correction_loss(logits, half, labels), expected)


def test_end_point_error_in_pixels_of_the_frames():
    flow = torch.zeros(1, 2, 64, 64)
    flow[:, 0], flow[:, 1] = 3.0, 4.0
    valid = torch.ones(1, 1, 64, 64, dtype=torch.bool)
    valid[..., :32] = False
    sizes = (1, 2, 4, 8, 16)
    perfect = [torch.tensor([3.0, 4.0]).view(1, 2, 1, 1).expand(1, 2, s, s) / 20 for s in sizes]
    assert optical_flow_loss(perfect, OpticalFlow(flow, valid)) < 1e-2
    nothing = [torch.zeros(1, 2, s, s) for s in sizes[1:]]
    assert float(optical_flow_loss(nothing, OpticalFlow(flow, valid))) == pytest.approx(5.0, rel=1e-3)
    assert optical_flow_loss(nothing, OpticalFlow(flow, torch.zeros_like(valid))) == 0
