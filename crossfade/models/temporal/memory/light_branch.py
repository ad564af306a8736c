"""The features that a memory reads of every frame: the first stages of a frozen EfficientNet-Lite0, at half size."""

from collections.abc import Sequence
from typing import Any, final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.models.frame.base import upsample
from crossfade.models.frame.encoders import create_body

ENCODER = "tf_efficientnet_lite0"
FINE, MIDDLE, CHANNELS = 3 + 24, 3 + 24 + 40, 3 + 24 + 40 + 112
"""The number of channels up to the end of each of the three stages; the colors come first."""


def grid_of(size: Sequence[int]) -> tuple[int, int]:
    """Return the rows and columns of cells for frames of (H, W): two for each patch, as in a `FrozenViT`'s logits."""
    return 2 * -(-int(size[0]) // 16), 2 * -(-int(size[1]) // 16)


@final
class LightBranch(nn.Module):
    """Maps frames (B, 3, H, W) in [0, 1] to standardized features (B, CHANNELS, h, w) on their grid."""

    def __init__(self) -> None:
        super().__init__()
        self.stages = _stages(create_body(ENCODER, 32, False, features_only=True)).requires_grad_(False)
        self.mean, self.deviation = nn.Buffer(torch.zeros(CHANNELS, 1, 1)), nn.Buffer(torch.ones(CHANNELS, 1, 1))

    def forward(self, frames: Tensor) -> Tensor:
        """Compute the features."""
        rows, columns = grid = grid_of(frames.shape[-2:])
        x = 2 * upsample(frames, (4 * rows, 4 * columns)) - 1
        maps = [F.avg_pool2d(x, 4)]
        for stage in self.stages:
            x = stage(x)
            maps.append(upsample(x, grid))
        return (torch.cat(maps, 1) - self.mean) / self.deviation

    @torch.no_grad()
    def start_from(self, encoder: nn.Module, frames: Tensor) -> None:
        """Take the weights of a trained `ENCODER` of timm, and standardize the features on some frames."""
        self.stages.load_state_dict(_stages(encoder).state_dict())
        self.mean.zero_()
        self.deviation.fill_(1)
        deviation, mean = torch.std_mean(torch.cat([self(frame[None]) for frame in frames]), (0, 2, 3), keepdim=True)
        self.mean.copy_(mean[0])
        self.deviation.copy_(deviation[0].clamp(min=0.05))


def _stages(body: Any) -> nn.ModuleList:
    return nn.ModuleList([nn.Sequential(body.conv_stem, body.bn1, *body.blocks[:2]), body.blocks[2], body.blocks[3:5]])
