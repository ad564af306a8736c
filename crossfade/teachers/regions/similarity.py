"""Compare and group patches or regions by their embeddings: the encoder's last block, centered and of unit length."""

from collections.abc import Sequence
from typing import final

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.teachers.encoded import EncodedNetwork

ROUNDS = 10


def frame_embeddings(features: Tensor) -> Tensor:
    """Embed the patches of one frame, whose features (C, h, w) are centered on their own mean."""
    last = features.chunk(BLOCKS)[-1].float()
    return F.normalize(last - last.mean((1, 2), keepdim=True), dim=0)


@final
class DomainEmbeddings:
    """Embeds the patches of a domain around the mean of some of its frames, so that frames can be compared."""

    def __init__(self, network: EncodedNetwork, domain: Domain, places: Sequence[Place]) -> None:
        self._network = network
        self._domain = domain
        self._center = torch.stack([self._features(place).mean((1, 2), keepdim=True) for place in places]).mean(0)

    def of(self, place: Place) -> Tensor:
        """Return the embeddings (C, h, w) of a frame."""
        return F.normalize(self._features(place) - self._center, dim=0)

    def _features(self, place: Place) -> Tensor:
        features = self._network.features.once(self._network.image(self._domain, place))
        return self._network.on_grid(features.chunk(BLOCKS)[-1].float(), self._domain)


def group(embeddings: Tensor, count: int, weights: Tensor | None = None) -> Tensor:
    """Cluster unit vectors (N, C) by spherical k-means, and return their cosines (N, G) with at most `count` centers.

    Unlike scikit-learn's k-means, it starts no threads, so that several frames can be grouped at once and repeatably.
    """
    from sklearn.cluster import kmeans_plusplus  # imported here because it takes a while to load

    weights = torch.ones(len(embeddings)) if weights is None else weights
    _, first = kmeans_plusplus(
        embeddings.numpy(), min(count, len(embeddings)), sample_weight=weights.numpy(), random_state=0
    )
    centers = embeddings[first]
    for _ in range(ROUNDS):
        members = F.one_hot((embeddings @ centers.T).argmax(1)).T
        centers = F.normalize((members[members.any(1)] * weights) @ embeddings, dim=1)
    return embeddings @ centers.T
