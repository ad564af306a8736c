"""Follow the pixels of a frame through its clip, along the optical flow that the stage `optical_flow` has stored."""

from collections.abc import Iterator
from typing import NamedTuple

import torch
from torch import Tensor

from crossfade.data.dataset import Domain
from crossfade.data.manifest import Video
from crossfade.media.optical_flow.warp import warp


class Track(NamedTuple):
    """Where the pixels of a `frame` are in the frame that was followed.

    Attributes:
        flow: (1, 2, H, W), the sum of all steps between the two. A label that was warped step by step would be rounded
            in each, and lose slow motion.
        valid: (H, W) in [0, 1], whether each of these steps has passed its forward-backward check.
        trust: the same, less as far as a pixel has changed its color. Optical flow that has lost a small, fast thing
            passes its check, by following the background.
    """

    frame: int
    flow: Tensor
    valid: Tensor
    trust: Tensor


def tracks(domain: Domain, video: Video, start: int, stop: int, device: torch.device | str = "cpu") -> Iterator[Track]:
    """Yield the frames from the neighbor of `start` to `stop`, which may be earlier, while optical flow lasts."""
    archive = None if start == stop else domain.archive(video)
    if archive is None:
        return

    def colors(k: int) -> Tensor:
        return torch.tensor(domain.image(video, k), device=device).movedim(2, 0)[None].float()

    step, origin = 1 if stop > start else -1, colors(start)
    flow, valid = torch.zeros(1, 2, *domain.size, device=device), torch.ones(1, 1, *domain.size, device=device)
    with archive:
        for k in range(start + step, stop + step, step):
            if (k, k - step) not in archive.pairs:
                return
            own, frame = archive.read_tensors(k, k - step, domain.size).to(device), colors(k)
            before, inside = warp(torch.cat([flow, valid], 1), own.flow)
            flow, valid = own.flow + before[:, :2], before[:, 2:] * (own.valid & inside)
            change = (frame - warp(origin, flow)[0])[0].abs().amax(0) / frame.std((2, 3)).mean().clamp(min=1)
            yield Track(k, flow, valid[0, 0], valid[0, 0] * torch.exp(-change.square()))
