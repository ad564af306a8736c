"""DAFormer (Hoyer et al., CVPR 2022), whose head fuses all feature levels with a depthwise separable ASPP."""

from typing import final

import torch
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Dropout, EncoderArguments, PositiveInts
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frame.encoders import Encoder, EncoderNetwork
from crossfade.models.frame.layers import conv_bn_relu, separable_conv_bn_relu
from crossfade.models.frame.segformer import at_one_size


class DAFormerConfig(EncoderArguments):
    """Arguments of `DAFormer`.

    Attributes:
        encoder: mit_b0 … mit_b5, or the timm name of another encoder.
        pretrained: start from ImageNet weights. For MiT, give them as `encoder_weights`, or turn this off.
        channels: width of the head's layers.
        dilations: one branch each; 1 is a 1x1 convolution, any other a separable 3x3 convolution.
        dropout: probability of dropping a channel before the classifier.
        align_corners: how logits are resized to the image; True in the published STCL.
    """

    encoder: str = "mit_b5"
    pretrained: bool = True
    channels: PositiveInt = 256
    dilations: PositiveInts = (1, 6, 12, 18)
    dropout: Dropout = 0.1
    align_corners: bool = False


@final
class DAFormer(EncoderNetwork):
    """A MiT encoder (or any timm encoder without dilation) with context-aware fusion; logits at stride 4."""

    config_class = DAFormerConfig

    def __init__(self, config: DAFormerConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.align_corners = config.align_corners
        self.encoder = Encoder(config, 32)
        self.levels = sorted(stride for stride in self.encoder.channels if stride >= 4)
        channels, width = config.channels, config.channels * len(self.levels)
        self.embed = nn.ModuleList([nn.Conv2d(self.encoder.channels[stride], channels, 1) for stride in self.levels])
        self.branches = nn.ModuleList(
            [
                conv_bn_relu(width, channels) if d == 1 else separable_conv_bn_relu(width, channels, d)
                for d in config.dilations
            ]
        )
        self.fuse = conv_bn_relu(channels * len(config.dilations), channels, 3)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(channels, num_classes, 1)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Project all feature levels to stride 4, fuse them with the ASPP, and predict logits."""
        maps = at_one_size([embed(features[s]) for embed, s in zip(self.embed, self.levels, strict=True)])
        levels = torch.cat(maps, 1)
        fused = self.fuse(torch.cat([branch(levels) for branch in self.branches], 1))
        return FrameOutput(self.classifier(self.dropout(fused)), features, fused)
