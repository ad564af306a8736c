"""Propagate the names' logits between similar patches of different frames.

An image-text model calls the water around a diver "diver", and that around a fish "fish". Over many frames, only
"water" is left.
"""

from collections.abc import Sequence

import torch
from torch import Tensor

from crossfade.teachers.rules import Rules

CANDIDATES = 6000
"""The neighbors of a patch are sought among so many random patches of all frames, which bounds the time."""
NEIGHBORS = 24
"""The number of similar patches that a patch is blended with."""
SHARPNESS = 12.0
"""The factor of the similarity in the softmax that weighs neighbors and cut-outs."""


def propagated(scores: Tensor, embeddings: Sequence[Tensor], rules: Rules, device: torch.device) -> Tensor:
    """Blend the logits (N, P, h, w) of N frames with those of similar patches in the other frames.

    The unit vectors `embeddings` (C, h, w) of each frame are compared on `device`.
    """
    if len(scores) < 2:
        return scores
    flat = scores.flatten(2).transpose(1, 2)
    drawn = [torch.randperm(flat.shape[1])[: max(1, CANDIDATES // len(flat))] for _ in flat]
    keys = torch.cat([each.flatten(1).T[own].float() for each, own in zip(embeddings, drawn, strict=True)]).to(device)
    values = torch.cat([flat[k, own] for k, own in enumerate(drawn)]).to(device)
    frames = torch.arange(len(flat), device=device).repeat_interleave(len(drawn[0]))
    result = torch.empty_like(flat)
    for k, own in enumerate(embeddings):
        similarity = (own.flatten(1).T.to(keys) @ keys.T).float().masked_fill_(frames == k, -torch.inf)
        similarity, nearest = similarity.topk(min(NEIGHBORS, len(keys) - len(drawn[0])), sorted=False)
        theirs = ((SHARPNESS * similarity).softmax(1)[..., None] * values[nearest]).sum(1)
        result[k] = flat[k].lerp(theirs.to(flat), rules.propagation)
    return result.transpose(1, 2).reshape(scores.shape)
