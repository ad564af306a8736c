"""Average the votes of a video's frames along the optical flow, forward and backward in time.

A model's mistakes come and go, while a thing keeps its class. Neighboring frames share their mistakes, so the votes
travel from one labeled frame to the next, as far as a pixel can be tracked and keeps its color.
"""

from collections.abc import Sequence

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import Domain, Place
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import SMALLEST_FRAME, Dis
from crossfade.media.optical_flow.warp import forward_backward_validity, warp


def averaged_over_time(votes: Sequence[Tensor], domain: Domain, places: Sequence[Place], decay: float) -> list[Tensor]:
    """Average the maps (C, H, W) of frames in their order, at the domain's size; each step away counts by `decay`."""
    if not decay or min(domain.size) < SMALLEST_FRAME:
        return [*votes]
    own = [torch.cat([each, torch.ones_like(each[:1])]) for each in votes]  # the last channel sums up the weights
    earlier, links = [*own], {}
    for k in range(1, len(own)):
        if all(len(video.frames) > 1 for video, _ in places[k - 1 : k + 1]):  # photos do not follow each other
            (flow, trust), links[k - 1] = _links(domain.image(*places[k]), domain.image(*places[k - 1]))
            earlier[k] = own[k] + decay * trust * warp(earlier[k - 1][None], flow)[0][0]
    later = own
    for k, (flow, trust) in reversed(links.items()):
        carried = decay * trust * warp(later[k + 1][None], flow)[0][0]
        earlier[k], later[k] = earlier[k] + carried, later[k] + carried
    return [each[:-1] / each[-1] for each in earlier]


def _links(*images: NDArray[np.uint8]) -> list[tuple[Tensor, Tensor]]:
    """Return the optical flow (1, 2, H, W) from each of two frames to the other, and the trust (H, W) in it."""
    estimator = Dis(OpticalFlowConfig(), "cpu")
    flows = [torch.from_numpy(estimator.estimate(*pair))[None] for pair in (images, images[::-1])]
    frames = [torch.tensor(image).movedim(2, 0)[None].float() for image in images]
    links = []
    for flow, back, frame, other in zip(flows, flows[::-1], frames, frames[::-1], strict=True):
        # Optical flow that has lost a small, fast thing passes its own check, by following the background.
        change = (frame - warp(other, flow)[0])[0].abs().amax(0) / frame.std((2, 3)).mean().clamp(min=1)
        # Where it fails in most of a frame, as between distant frames of a drive, the rest is not precise either.
        valid = forward_backward_validity(flow, back)[0, 0].float()
        links.append((flow, valid.mean() * valid * torch.exp(-change.square())))
    return links
