"""The Dice loss (Milletari et al., 3DV 2016), in which every class counts the same, as in mIoU."""

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.label_space import IGNORE


def dice_loss(logits: Tensor, labels: Tensor) -> Tensor:
    """Compute 1 − the mean soft Dice score over the classes in `labels`; 0 if every pixel is ignored.

    Upweighting rare classes in the cross-entropy makes a network over-segment them. In the Dice loss, a false positive
    counts as much as a false negative.

    Args:
        logits: (B, K, h, w).
        labels: (B, H, W) int64 class ids, 255 = ignore; they are downsampled to the logits' resolution by nearest
            neighbor.
    """
    ids = F.interpolate(labels[:, None].float(), logits.shape[-2:], mode="nearest-exact").view(-1, 1)
    predicted = logits.float().permute(0, 2, 3, 1).flatten(0, 2).softmax(1) * (ids != IGNORE)
    true = ids == torch.arange(logits.shape[1], device=ids.device)
    scores = 2 * (predicted * true).sum(0) / (predicted.sum(0) + true.sum(0)).clamp_min(1)
    present = true.any(0)
    return ((1 - scores) * present).sum() / present.sum().clamp_min(1)
