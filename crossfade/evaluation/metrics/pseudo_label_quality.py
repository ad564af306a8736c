"""Compute oracle upper bounds for the refinement of pseudo-labels, for diagnosis only.

The bounds follow UnifiedVideoDA (arXiv 2402.00868). They use the target's ground truth, so only
`crossfade.training.diagnosis` may call them and no training method; the import rules and a test enforce that.
"""

import torch
from torch import Tensor

from crossfade.data.label_space import IGNORE


def only_true(labels: Tensor, truth: Tensor) -> Tensor:
    """Keep the correct pseudo-labels and set all others to 255, including those without ground truth."""
    return torch.where((labels == truth) & (truth != IGNORE), labels, IGNORE)


def best_of(own: Tensor, warped: Tensor, truth: Tensor) -> Tensor:
    """Combine two pseudo-label maps as an oracle would: take `warped` where it is correct, and `own` elsewhere.

    255 marks pixels without a pseudo-label in `warped`, and pixels without ground truth in `truth`.
    """
    return torch.where(only_true(warped, truth) != IGNORE, warped, own)


def refinement(before: Tensor, after: Tensor, truth: Tensor) -> dict[str, int]:
    """Count how many pseudo-labels that were correct `before` a filtering or fusion step still are `after` it.

    255 marks unlabeled pixels in all inputs.

    Returns:
        Pixel counts that can be summed over batches. `known`: pixels with ground truth. `labeled`: those of them with a
            pseudo-label after refinement. `true`: pixels that were correct before it. `kept`: those of them that are
            still correct after it.
    """
    known = truth != IGNORE
    true, still = only_true(before, truth) != IGNORE, only_true(after, truth) != IGNORE
    masks = {"known": known, "labeled": (after != IGNORE) & known, "true": true, "kept": true & still}
    return {name: int(mask.sum()) for name, mask in masks.items()}
