"""Random crops of clips, which make a step faster while objects keep their size."""

from typing import NamedTuple

import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip
from crossfade.data.label_space import IGNORE
from crossfade.data.transforms.geometric import valid_inside
from crossfade.media.optical_flow.field import OpticalFlow

MIN_CLASS_SHARE = 0.002
"""The pixel share below which a class attracts fewer crops, so that a few mislabeled pixels attract hardly any."""
ANCHOR_STRIDE = 4
"""The stride of the pixel grid on which the anchors of class-balanced crops are drawn."""


class Windows(NamedTuple):
    """The crop window of each clip in a batch: top rows and left columns, (B,) int64, and the common size (h, w)."""

    top: Tensor
    left: Tensor
    size: tuple[int, int]

    def cut(self, images: Tensor) -> Tensor:
        """Crop images (B, ..., H, W) to (B, ..., h, w)."""
        height, width = self.size
        places = zip(images, self.top.tolist(), self.left.tolist(), strict=True)
        return torch.stack([image[..., top : top + height, left : left + width] for image, top, left in places])


def draw_windows(clip: Clip, size: tuple[int, int], balanced: bool = False) -> Windows:
    """Draw a crop window of `size` = (h, w) for each clip; raises a UserError if the frames are smaller.

    If `balanced` and the clip has labels, each window contains a pixel of a uniformly drawn class of its frame.
    """
    batch, (rows, columns), (height, width) = len(clip.names), clip.frames.shape[-2:], size
    if height > rows or width > columns:
        raise UserError(
            f"the training crop {list(size)} is larger than the frames {[rows, columns]}: choose a smaller `crop`, or "
            "a larger `size` for the domain pair"
        )
    if balanced and clip.labels is not None:
        row, column = torch.tensor([_draw_class_balanced_pixel(labels) for labels in clip.labels_now]).T
        top, left = row - torch.randint(height, (batch,)), column - torch.randint(width, (batch,))
        return Windows(top.clamp(0, rows - height), left.clamp(0, columns - width), size)
    top = torch.randint(rows - height + 1, (batch,))
    return Windows(top, torch.randint(columns - width + 1, (batch,)), size)


def _draw_class_balanced_pixel(labels: Tensor) -> tuple[int, int]:
    """Draw the row and column of a pixel in `labels` (H, W), with all classes equally likely."""
    ids = labels[::ANCHOR_STRIDE, ::ANCHOR_STRIDE].cpu()
    weights = 1 / torch.bincount(ids.flatten(), minlength=IGNORE + 1).clamp(min=MIN_CLASS_SHARE * ids.numel())
    weights[IGNORE] = 1e-12  # not 0, because a frame may have no other pixel
    row, column = divmod(int(torch.multinomial(weights[ids].flatten(), 1)), ids.shape[1])
    return ANCHOR_STRIDE * row, ANCHOR_STRIDE * column


def crop(clip: Clip, windows: Windows) -> Clip:
    """Crop each clip to its window; optical flow that leaves the window becomes invalid."""
    optical_flow = {
        pair: valid_inside(OpticalFlow(windows.cut(motion.flow), windows.cut(motion.valid)))
        for pair, motion in clip.optical_flow.items()
    }
    labels = None if clip.labels is None else windows.cut(clip.labels)
    return Clip(windows.cut(clip.frames), labels, optical_flow, clip.names)


def crop_randomly(
    clip: Clip | None, size: tuple[int, int] | None, balanced: bool = False, device: torch.device | None = None
) -> tuple[Clip | None, Windows | None]:
    """Crop each clip at random to `size` (None: no crop), and return the clips and the crop windows.

    With a `device`, the clips are moved there after the windows are drawn, which reads their labels on the host.
    """
    if clip is None:
        return None, None
    windows = None if size is None else draw_windows(clip, size, balanced)
    clip = clip if device is None else clip.to(device)
    return clip if windows is None else crop(clip, windows), windows
