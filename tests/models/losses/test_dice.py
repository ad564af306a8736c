"""The Dice loss."""

import pytest
import torch
import torch.nn.functional as F
from sklearn.metrics import f1_score

from crossfade.models.losses.dice import dice_loss


@pytest.mark.parametrize("stride", [1, 4])
def test_of_certain_predictions_it_is_one_minus_the_mean_f1_score_of_labeled_classes(stride):
    torch.manual_seed(0)
    predicted, labels = torch.randint(5, (2, 6, 8)), torch.randint(3, (2, 6, 8))
    labels[0, :4] = 255
    known = labels != 255
    expected = 1 - f1_score(labels[known], predicted[known], labels=[0, 1, 2], average="macro")
    large = labels.repeat_interleave(stride, 1).repeat_interleave(stride, 2)
    assert dice_loss(50.0 * F.one_hot(predicted).permute(0, 3, 1, 2), large).item() == pytest.approx(expected)


def test_nothing_is_learned_from_ignored_pixels():
    logits = torch.randn(1, 3, 4, 4, requires_grad=True)
    loss = dice_loss(logits, torch.full((1, 4, 4), 255))
    loss.backward()
    assert loss == 0
    assert (logits.grad == 0).all()
