"""Borders between classes move to the edges of the frame."""

import pytest
import torch

from crossfade.teachers.edges import snapped_to_edges


@pytest.mark.parametrize("contrast", [0.05, 1.0])
def test_a_pole_that_is_painted_too_wide_gets_its_width_by_day_and_at_dusk(contrast):
    frame, pole = torch.zeros(3, 480, 640), torch.zeros(480, 640)
    frame[..., 100:103], pole[:, 96:107] = contrast, 0.7
    snapped = snapped_to_edges(torch.stack([1 - pole, pole]), frame, 5)
    assert torch.equal(snapped[1] > 0.5, frame[0] > 0)
    torch.testing.assert_close(snapped.sum(0), torch.ones(480, 640))


def test_a_tiny_black_frame_keeps_its_probabilities():
    even = torch.tensor([0.2, 0.8]).view(2, 1, 1).expand(2, 1, 3)
    torch.testing.assert_close(snapped_to_edges(even, torch.zeros(3, 1, 3), 2), even)
