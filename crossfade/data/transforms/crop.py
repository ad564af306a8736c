"""Random windows of clips: a step costs less on a part of each frame, and objects keep their size."""

from typing import NamedTuple

import torch
from torch import Tensor

from crossfade.data.clip import IGNORE, Clip
from crossfade.data.transforms.geometric import valid_inside
from crossfade.errors import UserError
from crossfade.optical_flow.field import OpticalFlow

SPECK = 0.002
"""Share of a frame below which a class draws fewer windows to itself, so that a few wrong pixels draw hardly any."""
GRID = 4
"""Distance of the pixels around which a window may be drawn."""


class Windows(NamedTuple):
    """A window of each clip of a batch: first rows and first columns, (B,) int64, and (h, w) of all windows."""

    top: Tensor
    left: Tensor
    size: tuple[int, int]

    def cut(self, images: Tensor) -> Tensor:
        """Cut the windows out of images (B, ..., H, W) → (B, ..., h, w)."""
        height, width = self.size
        places = zip(images, self.top.tolist(), self.left.tolist(), strict=True)
        return torch.stack([image[..., top : top + height, left : left + width] for image, top, left in places])


def draw_windows(clip: Clip, size: tuple[int, int], balanced: bool = False) -> Windows:
    """Draw a window of `size` = (h, w) for each clip from torch's global generator; UserError if frames are smaller.

    If `balanced` and the clip has labels, each window contains a pixel of a random class of its frame.
    """
    batch, (rows, columns), (height, width) = len(clip.names), clip.frames.shape[-2:], size
    if height > rows or width > columns:
        raise UserError(
            f"the training's crop {list(size)} is larger than the frames {[rows, columns]}: choose a smaller one, or a "
            "larger size for the domain pair"
        )
    if balanced and clip.labels is not None:
        row, column = torch.tensor([_pixel_of_any_class(labels) for labels in clip.labels_now]).T
        top, left = row - torch.randint(height, (batch,)), column - torch.randint(width, (batch,))
        return Windows(top.clamp(0, rows - height), left.clamp(0, columns - width), size)
    top = torch.randint(rows - height + 1, (batch,))
    return Windows(top, torch.randint(columns - width + 1, (batch,)), size)


def _pixel_of_any_class(labels: Tensor) -> tuple[int, int]:
    """Row and column of a random pixel of labels (H, W), whose classes are equally probable."""
    ids = labels[::GRID, ::GRID].cpu()
    weights = 1 / torch.bincount(ids.flatten(), minlength=IGNORE + 1).clamp(min=SPECK * ids.numel())
    weights[IGNORE] = 1e-12  # not 0, because a frame may have no other pixel
    row, column = divmod(int(torch.multinomial(weights[ids].flatten(), 1)), ids.shape[1])
    return GRID * row, GRID * column


def crop(clip: Clip, windows: Windows) -> Clip:
    """Cut each clip to its window; optical flow that leaves the window becomes invalid."""
    optical_flow = {
        pair: valid_inside(OpticalFlow(windows.cut(motion.flow), windows.cut(motion.valid)))
        for pair, motion in clip.optical_flow.items()
    }
    labels = None if clip.labels is None else windows.cut(clip.labels)
    return Clip(windows.cut(clip.frames), labels, optical_flow, clip.names)


def crop_randomly(
    clip: Clip | None, size: tuple[int, int] | None, balanced: bool = False, device: torch.device | None = None
) -> tuple[Clip | None, Windows | None]:
    """Crop each clip at random to `size` (None: not at all), and return the result and the crop windows.

    With a `device`, the clips are moved there after the windows are drawn, which reads their labels on the host.
    """
    if clip is None:
        return None, None
    windows = None if size is None else draw_windows(clip, size, balanced)
    clip = clip if device is None else clip.to(device)
    return clip if windows is None else crop(clip, windows), windows
