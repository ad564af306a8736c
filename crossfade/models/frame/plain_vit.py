"""Plain vision transformers (ViT, DeiT, DINOv2, DINOv3, and ViT on a ResNet) as encoders with strides 4 to 32.

All blocks of such a transformer work at one stride. As in the segmentation models of BEiT (Bao et al., ICLR 2022), the
outputs of evenly spaced blocks are therefore resized to one stride each, earlier blocks to smaller ones.
"""

import math
from typing import Any, final

import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.frame.base import upsample
from crossfade.models.frame.load_timm import load_timm

STRIDES = (4, 8, 16, 32)


def is_plain_vit(name: str) -> bool:
    """Check whether a timm model is a plain ViT, whose blocks all work at the same stride."""
    return bool(
        load_timm().models.is_model_in_modules(name, ("vision_transformer", "vision_transformer_hybrid", "deit", "eva"))
    )


@final
class Level(nn.Sequential):
    """Changes the stride of a feature map (B, C, h, w) by a power of two."""

    def __init__(self, channels: int, stride: int, wanted: int) -> None:
        steps = round(math.log2(stride / wanted))
        layers: list[nn.Module] = [nn.MaxPool2d(2, ceil_mode=True) for _ in range(-steps)]
        for k in range(steps):
            layers += [nn.BatchNorm2d(channels), nn.GELU()] if k else []
            layers.append(nn.ConvTranspose2d(channels, channels, 2, stride=2))
        super().__init__(*layers)


@final
class PlainViT(nn.Module):
    """A timm transformer with the interface of timm's encoders: image → one feature map for each stride."""

    def __init__(self, vit: Any, output_stride: int) -> None:
        """Choose one block for each stride up to `output_stride`."""
        from timm.models import FeatureInfo

        super().__init__()
        self.vit = vit
        strides = [stride for stride in STRIDES if stride <= output_stride]
        if not strides:
            raise UserError(f"a plain transformer has no output_stride {output_stride}: choose 4, 8, 16 or 32")
        self.blocks = evenly_spaced_blocks(vit, len(strides))
        self.levels = nn.ModuleList([Level(vit.embed_dim, patch_stride(vit), stride) for stride in strides])
        infos = [
            {"num_chs": vit.embed_dim, "reduction": stride, "module": f"levels.{k}"} for k, stride in enumerate(strides)
        ]
        self.feature_info = FeatureInfo(infos, tuple(range(len(strides))))
        self.default_cfg = vit.default_cfg

    def forward(self, image: Tensor) -> list[Tensor]:
        """Encode images (B, 3, H, W) to one feature map (B, C, ⌈H / stride⌉, ⌈W / stride⌉) per stride."""
        size = (image.shape[-2], image.shape[-1])
        maps = block_outputs(self.vit, image, self.blocks)
        return [
            upsample(level(x), (math.ceil(size[0] / stride), math.ceil(size[1] / stride)))
            for level, x, stride in zip(self.levels, maps, self.feature_info.reduction(), strict=True)
        ]


def patch_stride(vit: Any) -> int:
    """Return the stride of a transformer's blocks: the power of two that is closest to its patch size."""
    return int(2 ** round(math.log2(vit.patch_embed.feat_ratio())))


def evenly_spaced_blocks(vit: Any, number: int) -> list[int]:
    """Return the indices of `number` evenly spaced blocks of a transformer, ending with its last block."""
    return [len(vit.blocks) * (k + 1) // number - 1 for k in range(number)]


def block_outputs(vit: Any, image: Tensor, blocks: list[int]) -> list[Tensor]:
    """Compute the normalized outputs (B, C, ⌈H / stride⌉, ⌈W / stride⌉) of the given blocks; see `patch_stride`.

    The images may have any size, and must already be normalized. They are resized so that a 14-pixel patch covers 16
    pixels of the frame.
    """
    stride, patch = patch_stride(vit), int(vit.patch_embed.feat_ratio())
    # not math.ceil, which would fix the size in a traced graph
    rows, columns = ((length + stride - 1) // stride * patch for length in image.shape[-2:])
    fitted = F.interpolate(image, (rows, columns), mode="bilinear", align_corners=False, antialias=True)
    return vit.forward_intermediates(fitted, indices=blocks, norm=True, intermediates_only=True)
