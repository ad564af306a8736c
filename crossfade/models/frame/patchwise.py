"""Run a head on a frozen transformer on some patches of a frame, in a time that follows their number.

The chosen patches keep their positions, and attend to each other alone. The head reads each patch by itself.
"""

import math
from typing import Any, final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.detailed_vit import find_coarse, find_detailed, reduced_size, shrink_of
from crossfade.models.frame.merged_classes import MergedClasses


@final
class Patchwise(nn.Module):
    """A frame model for frames of one size, in two parts: the classes of patches, and what follows from these.

    Attributes:
        classes: the number of those that are `carried`.
        size: (h, w) at which the transformer reads the frames.
        grid: the rows and columns of its patches, which are numbered row by row.
    """

    def __init__(self, frame: FrameModel, size: tuple[int, int]) -> None:
        super().__init__()
        coarse, detailed = find_coarse(frame), find_detailed(frame)
        assert coarse is not None
        self.coarse, self.detail = coarse, None if detailed is None else detailed.detail
        self._merge = frame.merge if isinstance(frame, MergedClasses) else lambda logits: logits
        self.classes = frame.num_classes if detailed is None else coarse.num_classes
        self.size = reduced_size(size, shrink_of(frame))
        self.grid = math.ceil(self.size[0] / coarse.stride), math.ceil(self.size[1] / coarse.stride)
        self.prefix, self.positions = map(nn.Buffer, _fixed_tokens(coarse.encoder, self.grid))

    def forward(self, frame: Tensor, chosen: Tensor) -> Tensor:
        """Return the logits (N, K, 2, 2) of the patches `chosen` (N,) in a frame (1, 3, h, w)."""
        coarse, vit = self.coarse, self.coarse.encoder
        (rows, columns), side = self.grid, int(vit.patch_embed.feat_ratio())
        frame = F.interpolate(frame, (rows * side, columns * side), mode="bilinear", antialias=True)
        patches = frame.reshape(3, rows, side, columns, side).permute(1, 3, 0, 2, 4).flatten(0, 1)[chosen]
        projection = vit.patch_embed.proj
        embedded = F.linear(
            ((patches - coarse.mean) / coarse.std).flatten(1)[None], projection.weight.flatten(1), projection.bias
        )
        tokens = vit.norm_pre(torch.cat([self.prefix, vit.patch_embed.norm(embedded) + self.positions[:, chosen]], 1))
        features = []
        for k, block in enumerate(vit.blocks):
            tokens = block(tokens)
            if k in coarse.blocks:
                features.append(vit.norm(tokens[0, vit.num_prefix_tokens :]))
        return self.carried(coarse.decode({coarse.stride: torch.cat(features, 1)[..., None, None]}).logits)

    def carried(self, logits: Tensor) -> Tensor:
        """Merge the classes of the head's logits, unless a detail branch has to read them as they are."""
        return self._merge(logits) if self.detail is None else logits

    def finish(self, frame: Tensor, logits: Tensor) -> Tensor:
        """Return the model's logits for a frame (1, 3, H, W) of its full size, given the `carried` ones."""
        return logits if self.detail is None else self._merge(self.detail(frame, logits)[0])


def can_read_patches(frame: FrameModel) -> bool:
    """Tell whether a frame model can be `Patchwise`."""
    from timm.models import VisionTransformer  # timm takes seconds to import

    coarse = find_coarse(frame)
    return coarse is not None and isinstance(coarse.encoder, VisionTransformer) and coarse.encoder.pos_embed is not None


@torch.no_grad()
def _fixed_tokens(vit: Any, grid: tuple[int, int]) -> tuple[Tensor, Tensor]:
    """Return the class and register tokens (1, P, C) of a ViT of timm, and the positions (1, N, C) of its patches."""
    from timm.layers import resample_abs_pos_embed

    placed = 0 if vit.no_embed_class else vit.num_prefix_tokens
    positions = resample_abs_pos_embed(vit.pos_embed, [*grid], vit.patch_embed.grid_size, placed).detach()
    prefix = torch.cat([positions[:, :0], *(each for each in (vit.cls_token, vit.reg_token) if each is not None)], 1)
    return prefix + positions[:, :placed] if placed else prefix, positions[:, placed:].clone()
