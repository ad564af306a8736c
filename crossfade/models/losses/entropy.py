"""Entropy of predictions (ADVENT, Vu et al., CVPR 2019)."""

import math

from torch import Tensor


def self_information(logits: Tensor) -> Tensor:
    """Compute the weighted self-information −p log p / log K of every class at every pixel (equation 2).

    Logits (B, K, H, W) instead of probabilities keep the gradient finite where a probability is 0. The sum over classes
    is the normalized entropy, in [0, 1].
    """
    log_probabilities = logits.float().log_softmax(1)
    return -log_probabilities.exp() * log_probabilities / math.log(logits.shape[1])


def entropy_loss(logits: Tensor) -> Tensor:
    """Compute the mean normalized entropy of the predictions, in [0, 1] (MinEnt, equation 4)."""
    return self_information(logits).sum(1).mean()
