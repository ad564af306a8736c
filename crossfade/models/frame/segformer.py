"""SegFormer (Xie et al., NeurIPS 2021), whose head projects all feature levels to one width and fuses them.

A SegFormer from the transformers library is loaded by `crossfade.models.third_party` instead.
"""

from typing import final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Dropout, EncoderArguments
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frame.encoders import Encoder, EncoderNetwork
from crossfade.models.frame.layers import conv_bn_relu


class SegFormerConfig(EncoderArguments):
    """Arguments of `SegFormer`.

    Attributes:
        encoder: mit_b0 … mit_b5, or the timm name of another encoder.
        pretrained: start from ImageNet weights. For MiT, give them as `encoder_weights`, or turn this off.
        channels: width of the head; published: 256 for b0 and b1, 768 for the larger ones; 256 for all in DTERN.
        dropout: probability of dropping a channel before the classifier.
    """

    encoder: str = "mit_b0"
    pretrained: bool = True
    channels: PositiveInt = 256
    dropout: Dropout = 0.1


@final
class SegFormer(EncoderNetwork):
    """A MiT encoder (or any timm encoder without dilation) with the MLP head; logits at stride 4.

    The embedding is the fused map.
    """

    config_class = SegFormerConfig

    def __init__(self, config: SegFormerConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.encoder = Encoder(config, 32)
        self.levels = sorted(stride for stride in self.encoder.channels if stride >= 4)
        self.embed = nn.ModuleList(
            [nn.Conv2d(self.encoder.channels[stride], config.channels, 1) for stride in self.levels]
        )
        self.fuse = conv_bn_relu(config.channels * len(self.levels), config.channels)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(config.channels, num_classes, 1)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Project all feature levels to stride 4, fuse them, and predict logits."""
        maps = at_one_size([embed(features[s]) for embed, s in zip(self.embed, self.levels, strict=True)])
        fused = self.fuse(torch.cat(maps[::-1], 1))  # deepest first, as published
        return FrameOutput(self.classifier(self.dropout(fused)), features, fused)


def at_one_size(maps: list[Tensor]) -> list[Tensor]:
    """Resize every map, (B, C, h, w), to the size of the first, bilinear with align_corners=False."""
    return [F.interpolate(x, maps[0].shape[-2:], mode="bilinear", align_corners=False) for x in maps]
