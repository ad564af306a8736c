"""Random crops of clips, which make a step faster while objects keep their size."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import torch
from torch import Tensor

from crossfade.core.errors import UserError
from crossfade.data.clip import Clip, DecodedClip, joined
from crossfade.data.decoded import ANCHORS, Decoded
from crossfade.data.transforms.geometric import valid_inside


class Windows(NamedTuple):
    """The crop window of each clip in a batch: top rows and left columns, and the common size (h, w)."""

    top: Sequence[int]
    left: Sequence[int]
    size: tuple[int, int]

    def cut(self, images: Iterable[Tensor]) -> Tensor:
        """Crop B images (..., H, W), which may differ in size, to (B, ..., h, w)."""
        (height, width), places = self.size, zip(images, self.top, self.left, strict=True)
        return torch.stack([image[..., top : top + height, left : left + width] for image, top, left in places])


def draw_windows(frames: Sequence[Decoded], size: tuple[int, int], balanced: bool = False) -> Windows:
    """Draw a window of `size` = (h, w) in each frame, on the host; raises a UserError if a frame is smaller.

    If `balanced`, each window contains a pixel of a uniformly drawn class of its frame.
    """
    shapes = [each.pixels.shape[1:] for each in frames]
    if small := [[*shape] for shape in shapes if shape[0] < size[0] or shape[1] < size[1]]:
        raise UserError(
            f"the training crop {list(size)} is larger than the frames {small[0]}: choose a smaller `crop`, or a "
            "larger `size` for the domain pair"
        )
    last = torch.tensor(shapes).T - torch.tensor(size)[:, None]
    if balanced:
        drawn = zip(frames, torch.randint(ANCHORS, (len(frames),)).tolist(), strict=True)
        anchors = torch.tensor([each.host_anchors[k].tolist() for each, k in drawn]).T
        offsets = torch.stack([torch.randint(side, (len(frames),)) for side in size])
        top, left = (anchors - offsets).clamp(min=0).minimum(last).tolist()
    else:
        top, left = ([int(torch.randint(each + 1, ())) for each in side] for side in last.tolist())
    return Windows(top, left, size)


def crop(clips: Sequence[DecodedClip], windows: Windows) -> Clip:
    """Join the windows of some clips into a batch; optical flow that leaves its window becomes invalid."""
    batch = joined(clips, windows.cut)
    optical_flow = {pair: valid_inside(motion) for pair, motion in batch.optical_flow.items()}
    return Clip(batch.frames, batch.labels, optical_flow, batch.names)
