"""ETC's temporal loss: gradients, occluded pixels, and the weight of similar pixels."""

import torch

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp
from crossfade.models.losses.temporal_consistency import likeness, temporal_loss


def moving(valid=True):
    torch.manual_seed(0)
    flow = torch.randn(2, 2, 8, 12)
    return OpticalFlow(flow, torch.full((2, 1, 8, 12), valid))


def test_gradients_reach_both_frames():
    images = torch.rand(2, 3, 8, 12), torch.rand(2, 3, 8, 12)
    now, neighbor = (torch.randn(2, 5, 4, 6, requires_grad=True) for _ in range(2))
    temporal_loss(now, neighbor, images, moving()).backward()
    assert now.grad.abs().sum() > 0
    assert neighbor.grad.abs().sum() > 0


def test_consistent_and_occluded_pixels_cost_nothing():
    image, logits, optical_flow = torch.rand(2, 3, 8, 12), torch.randn(2, 5, 8, 12), moving()
    warped, inside = warp(logits, optical_flow.flow)
    assert not bool(inside.all())
    assert temporal_loss(warped, logits, (image, image), optical_flow) == 0
    other = torch.randn(2, 5, 8, 12)
    hidden = moving(valid=False)
    assert temporal_loss(other, logits, (image, image), hidden) == 0
    assert temporal_loss(other, logits, (image, image), hidden, compat=True) > 0


def test_pixels_of_different_color_weigh_less():
    still = OpticalFlow(torch.zeros(1, 2, 4, 4), torch.ones(1, 1, 4, 4, dtype=torch.bool))
    gray = torch.full((1, 3, 4, 4), 0.5)
    assert torch.equal(likeness(gray, gray, still.flow), torch.ones(1, 1, 4, 4))
    a, b = torch.randn(2, 1, 5, 4, 4)
    losses = [temporal_loss(a, b, (gray, gray + shift), still) for shift in (0.0, 0.05, 0.1)]
    torch.testing.assert_close(losses[0], (a - b).pow(2).mean())
    assert losses[0] > losses[1] > losses[2]
    # red up by a standard deviation, green down by one: the sum over channels does not see it, as published
    shift = torch.tensor([0.229, -0.224, 0.0]).view(1, 3, 1, 1)
    torch.testing.assert_close(likeness(gray, gray + shift, still.flow), torch.ones(1, 1, 4, 4))
