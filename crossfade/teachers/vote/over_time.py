"""Average the votes of a clip's frames along the optical flow, forward and backward in time.

A model's mistakes come and go, while a thing keeps its class. Neighboring frames share their mistakes, so the votes
travel from one labeled frame to the next, as far as a pixel can be tracked and keeps its color.
"""

from collections.abc import Sequence
from itertools import pairwise

import torch
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.media.optical_flow.warp import warp
from crossfade.teachers.tracks import tracks


def averaged_over_time(votes: Sequence[Tensor], domain: Domain, places: Sequence[Place], decay: float) -> list[Tensor]:
    """Average the maps (C, H, W) of frames in their order, at the domain's size; each step away counts by `decay`."""
    if not decay:
        return [*votes]
    own = [torch.cat([each, torch.ones_like(each[:1])]) for each in votes]  # the last channel sums up the weights
    sums, order = [*own], range(len(own))
    for direction in (order, order[::-1]):
        carried: Tensor | float = 0.0
        for before, k in pairwise(direction):
            carried = decay * _carried(own[before] + carried, domain, places[before], places[k])
            sums[k] = sums[k] + carried
    return [each[:-1] / each[-1] for each in sums]


def _carried(maps: Tensor, domain: Domain, start: Place, end: Place) -> Tensor | float:
    """Warp the maps of one frame onto another, weighed by the trust in that; 0 if nothing links the two."""
    (video, first), (other, last) = start, end
    for track in tracks(domain, video, first, last, maps.device) if video.name == other.name else ():
        if track.frame == last:
            # Where optical flow fails in most of a frame, as between distant frames of a drive, the rest is imprecise.
            return track.valid.mean() * track.trust * warp(maps[None], track.flow)[0][0]
    return 0.0
