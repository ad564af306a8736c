"""The weight discrepancy of two networks (DA-VSN, ICCV 2021), which keeps them from learning the same function."""

import torch
import torch.nn.functional as F
from torch import Tensor, nn


def weight_discrepancy(one: nn.Module, other: nn.Module) -> Tensor:
    """Average 1 + the cosine similarity over two networks' parameter tensors; it is 2 for parallel weights."""
    pairs = zip(one.parameters(), other.parameters(), strict=True)
    return torch.stack([F.cosine_similarity(a.flatten(), b.flatten(), dim=0) + 1 for a, b in pairs]).mean()
