"""The Dice loss (Milletari et al., 3DV 2016), in which every class counts the same, as in mIoU."""

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.clip import IGNORE


def dice_loss(logits: Tensor, labels: Tensor) -> Tensor:
    """One minus the mean soft Dice score of the classes that the labels have, in [0, 1]; 0 if every pixel is ignored.

    Weights for rare classes make a network paint them too wide. Here a wrong pixel costs as much as a missed one.

    Args:
        logits: (B, K, h, w).
        labels: (B, H, W) int64 class ids, 255 = ignore; they are read at the centers of the logits' pixels.
    """
    ids = F.interpolate(labels[:, None].float(), logits.shape[-2:], mode="nearest-exact").view(-1, 1)
    predicted = logits.float().permute(0, 2, 3, 1).flatten(0, 2).softmax(1) * (ids != IGNORE)
    true = ids == torch.arange(logits.shape[1], device=ids.device)
    scores = 2 * (predicted * true).sum(0) / (predicted.sum(0) + true.sum(0)).clamp_min(1)
    present = true.any(0)
    return ((1 - scores) * present).sum() / present.sum().clamp_min(1)
