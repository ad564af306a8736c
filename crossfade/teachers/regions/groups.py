"""Group patches or regions by their looks."""

import torch
import torch.nn.functional as F
from torch import Tensor

ROUNDS = 10


def group(looks: Tensor, count: int, weights: Tensor | None = None) -> Tensor:
    """Cluster unit vectors (N, C) by spherical k-means, and return their cosines (N, G) with at most `count` centers.

    Unlike scikit-learn's k-means, it starts no threads, so that several frames can be grouped at once and repeatably.
    """
    from sklearn.cluster import kmeans_plusplus  # imported here because it takes a while to load

    weights = torch.ones(len(looks)) if weights is None else weights
    _, first = kmeans_plusplus(looks.numpy(), min(count, len(looks)), sample_weight=weights.numpy(), random_state=0)
    centers = looks[first]
    for _ in range(ROUNDS):
        members = F.one_hot((looks @ centers.T).argmax(1)).T
        centers = F.normalize((members[members.any(1)] * weights) @ looks, dim=1)
    return looks @ centers.T
