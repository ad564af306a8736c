"""The optical flow from one frame to another, with its validity mask.

One convention is used everywhere: the optical flow i→j is defined on frame i's pixel grid and points into frame j; the
pixel (x, y) of frame i is seen at (x + u, y + v) in frame j. Warping frame j with it reconstructs frame i. Channel 0 is
x (to the right), channel 1 is y (down), both in pixels of frame i's grid.
"""

from collections.abc import Callable
from dataclasses import dataclass

import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.device import constant, moved


@dataclass(frozen=True)
class OpticalFlow:
    """Optical flow (B, 2, H, W) float32, in pixels of its own grid, and its validity mask (B, 1, H, W) bool.

    A pixel is invalid if it is occluded in the other frame, leaves that frame, or has unknown optical flow.
    """

    flow: Tensor
    valid: Tensor

    @property
    def size(self) -> tuple[int, int]:
        """(H, W) of the grid."""
        return self.flow.shape[-2], self.flow.shape[-1]

    @property
    def nbytes(self) -> int:
        """The memory that it takes."""
        return self.flow.nbytes + self.valid.nbytes

    def mapped(self, move: Callable[[Tensor], Tensor]) -> "OpticalFlow":
        """Apply a function to both tensors."""
        return OpticalFlow(move(self.flow), move(self.valid))

    def resized(self, size: tuple[int, int]) -> "OpticalFlow":
        """Resize the optical flow to `size` = (H, W).

        It is interpolated bilinearly and scaled in x and y by the ratio of the widths and of the heights; validity is
        taken from the nearest neighbor.
        """
        (h, w), (new_h, new_w) = self.size, size
        if (h, w) == (new_h, new_w):
            return self
        flow = F.interpolate(self.flow, size, mode="bilinear", align_corners=False)
        ratio = constant([new_w / w, new_h / h], flow.device, flow.dtype).view(1, 2, 1, 1)
        valid = F.interpolate(self.valid.to(flow.dtype), size, mode="nearest-exact") > 0.5
        return OpticalFlow(flow * ratio, valid)

    def flipped(self) -> "OpticalFlow":
        """Return the optical flow between the horizontally flipped frames: flipped, with x negated."""
        sign = constant([-1.0, 1.0], self.flow.device, self.flow.dtype).view(1, 2, 1, 1)
        return OpticalFlow(self.flow.flip(-1) * sign, self.valid.flip(-1))

    def to(self, device: torch.device | str) -> "OpticalFlow":
        """Return the optical flow on another device."""
        return OpticalFlow(moved(self.flow, device), moved(self.valid, device))
