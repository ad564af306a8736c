"""Crops at a random zoom, cut from a whole batch of frames at once. Zooming out shows more of the scene.

Windows are resized by two matrix products. `grid_sample` has no antialiasing, and would break up thin lines.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor

from crossfade.core.device import constant, without_autocast
from crossfade.data.clip import Clip
from crossfade.data.decoded import ANCHORS, Decoded
from crossfade.data.transforms.geometric import GeometricConfig, geometric


class Uncropped(NamedTuple):
    """B frames of any sizes, from which crops of `crop` (h, w) are cut without the host.

    Attributes:
        pixels: (4, N) uint8, those of one frame after the other, row by row.
        sizes, colors, anchors: those of `Decoded`, stacked.
    """

    pixels: Tensor
    sizes: Tensor
    colors: Tensor
    anchors: Tensor
    crop: tuple[int, int]

    @staticmethod
    def of(frames: Sequence[Decoded], crop: Sequence[int]) -> "Uncropped":
        """Join frames on their device."""
        sizes, colors, anchors = map(torch.stack, zip(*(each[1:4] for each in frames), strict=True))
        pixels = torch.cat([each.pixels.view(4, -1) for each in frames], 1)
        return Uncropped(pixels, sizes, colors, anchors, (crop[0], crop[1]))

    def corners(self, extents: Tensor) -> Tensor:
        """Draw the top left corners (B, 2) of windows of `extents` (B, 2), each around a random class of its frame."""
        batch, device = len(extents), extents.device
        anchors = self.anchors.gather(1, torch.randint(ANCHORS, (batch, 1, 1), device=device).expand(-1, 1, 2))[:, 0]
        inside = extents.minimum(self.sizes)
        offsets = (torch.rand(batch, 2, device=device) * inside).long()
        return (anchors - offsets).clamp(min=0).minimum(self.sizes - inside)

    def labels_at(self, rows: Tensor, columns: Tensor) -> Tensor:
        """Return the class ids at rows and columns (B, ...) of each frame, which broadcast."""
        return self.pixels[3][positions(self.sizes, rows, columns)].long()

    def resized(self, corners: Tensor, extents: Tensor, largest: Sequence[int], mirror: Tensor | None = None) -> Clip:
        """Resize a window of each frame to the size of a crop, as `F.interpolate` does with antialiasing.

        Args:
            corners, extents: (B, 2) int64, the top left corners and the heights and widths of the windows.
            largest: a height and a width that no window exceeds.
            mirror: (B,) bool, which crops are flipped.
        """
        down, across = (_centers(extents[:, axis], self.crop[axis]) for axis in (0, 1))
        if mirror is not None:
            across = torch.where(mirror[:, None], across.flip(1), across)
        top, left = corners[:, :1, None], corners[:, 1:, None]
        rows, columns = (torch.arange(side, device=corners.device) for side in largest)
        windows = self.pixels[:3, positions(self.sizes, top + rows[:, None], left + columns)].transpose(0, 1)
        with without_autocast(corners.device):
            images = _weights(down, extents[:, 0], rows)[:, None] @ (windows / 255)
            images = images @ _weights(across, extents[:, 1], columns)[:, None].mT
        labels = self.labels_at(top + down.long()[:, :, None], left + across.long()[:, None])
        return Clip(images[:, None], labels[:, None], {}, ())


def positions(sizes: Tensor, rows: Tensor, columns: Tensor) -> Tensor:
    """Locate rows and columns (B, ...) among the cells of B maps of `sizes` (B, 2), which follow each other.

    A map repeats beyond its border; a mirror would swap left and right.
    """
    heights, widths = sizes.T.reshape(2, -1, *[1] * (rows.dim() - 1))
    first = (heights * widths).cumsum(0) - heights * widths
    return first + rows % heights * widths + columns % widths


def _centers(extents: Tensor, count: int) -> Tensor:
    """Return where the centers (B, count) of a crop's rows or columns lie in windows of `extents` (B,)."""
    return (torch.arange(count, device=extents.device) + 0.5) * extents[:, None] / count


def _weights(centers: Tensor, extents: Tensor, cells: Tensor) -> Tensor:
    """Weigh the `cells` (L,) of each window for each of the `centers` (B, n); the filter widens to zoom out."""
    reach = (extents / centers.shape[1]).clamp(min=1)[:, None, None]
    weights = (1 - (cells + 0.5 - centers[..., None]).abs() / reach).clamp(min=0) * (cells < extents[:, None, None])
    return weights / weights.sum(2, keepdim=True)


def zoomed_crops(frames: Uncropped | Clip, config: GeometricConfig) -> Clip:
    """Cut a crop from each frame, around a random class; clips that are crops already are zoomed as they are."""
    if isinstance(frames, Clip):
        return geometric(frames, config)
    batch, device, (low, high) = len(frames.sizes), frames.sizes.device, config.scale
    mirror = torch.rand(batch, device=device) < config.flip
    scale = low * torch.exp(math.log(high / low) * torch.rand(batch, 1, device=device))
    extents = (constant(frames.crop, device) / scale).round().long().clamp(min=1)
    return frames.resized(frames.corners(extents), extents, [math.ceil(side / low) for side in frames.crop], mirror)
