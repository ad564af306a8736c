"""Cross-entropy with ignored pixels, weights and denominators."""

import pytest
import torch
import torch.nn.functional as F

from crossfade.models.losses.cross_entropy import VECTOR, cross_entropy


def test_all_ignored_is_zero_with_a_gradient():
    logits = torch.randn(2, 3, 4, 4, requires_grad=True)
    loss = cross_entropy(logits, torch.full((2, 4, 4), 255))
    loss.backward()
    assert loss.item() == 0.0
    assert float(logits.grad.abs().sum()) == 0.0


@pytest.mark.parametrize("classes", [3, VECTOR])
def test_denominators_and_weights(classes):
    logits, labels = torch.randn(2, classes, 4, 4), torch.randint(0, classes, (2, 4, 4))
    labels[0] = 255
    expected = F.cross_entropy(logits, labels, ignore_index=255)
    torch.testing.assert_close(cross_entropy(logits, labels), expected)
    torch.testing.assert_close(cross_entropy(logits, labels, denominator="all"), expected / 2)
    torch.testing.assert_close(cross_entropy(logits, labels, torch.full((2, 4, 4), 0.3)), expected * 0.3)
    big = labels.repeat_interleave(2, 1).repeat_interleave(2, 2)
    up = F.interpolate(logits, (8, 8), mode="bilinear", align_corners=False)
    torch.testing.assert_close(cross_entropy(logits, big), cross_entropy(up, big))
    up = F.interpolate(logits, (8, 8), mode="bilinear", align_corners=True)
    torch.testing.assert_close(cross_entropy(logits, big, align_corners=True), cross_entropy(up, big))
