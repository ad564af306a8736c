"""A DeepLabv3+-style frame model on any timm encoder: separable ASPP, skips at strides 8 and 4 for thin classes."""

from typing import Annotated, Literal, final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import AsTuple, Dropout, EncoderArguments, OutputStride
from crossfade.models.frame.base import FrameOutput
from crossfade.models.frame.encoders import Encoder, EncoderNetwork
from crossfade.models.frame.layers import conv_bn_relu, separable_conv_bn_relu


class DeepLabConfig(EncoderArguments):
    """Arguments of `DeepLab`.

    Attributes:
        output_stride: ratio of the input's size to that of the encoder's last features.
        channels: width of the head's layers.
        skips: strides of the encoder's features that the head joins, coarse to fine; with `output_stride: 32` add 16.
        skip_channels: width of each skip connection.
        dilations: the dilations of the separable 3x3 branches of the ASPP.
        dropout: probability of dropping a channel before the classifier.
    """

    encoder: str = "tf_efficientnet_lite0"
    pretrained: bool = True
    output_stride: OutputStride = 16
    channels: PositiveInt = 96
    skips: Annotated[tuple[Literal[2, 4, 8, 16], ...], AsTuple] = (8, 4)
    skip_channels: PositiveInt = 32
    dilations: Annotated[tuple[PositiveInt, ...], AsTuple] = (3, 6)
    dropout: Dropout = 0.0


@final
class DeepLab(EncoderNetwork):
    """DeepLabv3+ (Chen et al., ECCV 2018) with depthwise separable convolutions and two skips; logits at stride 4."""

    config_class = DeepLabConfig

    def __init__(self, config: DeepLabConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.encoder = Encoder(config, config.output_stride)
        widths = self.encoder.channels
        self.deep = max(widths)
        deep, channels, skip = widths[self.deep], config.channels, config.skip_channels
        self.branches = nn.ModuleList(
            [conv_bn_relu(deep, channels), *(separable_conv_bn_relu(deep, channels, d) for d in config.dilations)]
        )
        self.pooled = nn.Sequential(nn.Conv2d(deep, channels, 1), nn.ReLU(inplace=True))
        self.project = conv_bn_relu(channels * (len(config.dilations) + 2), channels)
        self.skips = tuple(stride for stride in config.skips if stride in widths and stride < self.deep)
        self.lateral = nn.ModuleList([conv_bn_relu(widths[stride], skip) for stride in self.skips])
        self.refine = nn.ModuleList([separable_conv_bn_relu(channels + skip, channels) for _ in self.skips])
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(channels, num_classes, 1)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the ASPP, upsample its output and merge it with the skip connections, and predict logits."""
        deep = features[self.deep]
        pooled = self.pooled(deep.mean((2, 3), keepdim=True)).expand(-1, -1, *deep.shape[-2:])
        x = self.project(torch.cat([*(branch(deep) for branch in self.branches), pooled], 1))
        for stride, lateral, refine in zip(self.skips, self.lateral, self.refine, strict=True):
            skip = lateral(features[stride])
            x = F.interpolate(x, skip.shape[-2:], mode="bilinear", align_corners=False)
            x = refine(torch.cat([x, skip], 1))
        x = self.dropout(x)
        return FrameOutput(self.classifier(x), features, x)

    def published_encoder(self) -> Encoder:
        """Build a new copy of the encoder with its ImageNet weights."""
        pretrained = not self.classifier.weight.is_meta  # a dry run downloads nothing
        return Encoder(EncoderArguments(encoder=self.encoder.name, pretrained=pretrained), self.encoder.output_stride)
