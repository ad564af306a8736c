"""PSPNet (Zhao et al., CVPR 2017) on any timm encoder; on ResNet-18 it is ETC's network."""

from typing import final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Dropout, EncoderArguments, OutputStride, PositiveInts
from crossfade.models.frame.base import FrameOutput, without_middle
from crossfade.models.frame.encoders import Encoder, EncoderNetwork
from crossfade.models.frame.layers import check_statistics, conv_bn_relu, draw_head


class PSPNetConfig(EncoderArguments):
    """Arguments of `PSPNet`.

    Attributes:
        output_stride: ratio of the input's size to that of the encoder's last features.
        channels: width of both heads.
        bins: side lengths of the pooled maps.
        dropout: probability of dropping a channel before each classifier.
        align_corners: how pooled maps and logits are resized; True as published.
    """

    encoder: str = "resnet18"
    pretrained: bool = True
    output_stride: OutputStride = 8
    channels: PositiveInt = 256
    bins: PositiveInts = (1, 2, 3, 6)
    dropout: Dropout = 0.1
    align_corners: bool = False


@final
class PSPNet(EncoderNetwork):
    """Pyramid pooling on the encoder's last stage, an auxiliary head on the one before; logits at the output stride.

    The auxiliary head runs in training only: `FrameOutput.aux` is None in eval mode.

    In the basic blocks of a dilated ResNet only the second 3x3 convolution is dilated, as in ETC (Liu et al., ECCV
    2020); in timm's both are. Other encoders stay as timm makes them.
    """

    config_class = PSPNetConfig

    def __init__(self, config: PSPNetConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.align_corners = config.align_corners
        self.bins = tuple(config.bins)
        self.encoder = Encoder(config, config.output_stride, before_last=True)
        _undilate_first(self.encoder.body)
        self.deep = max(self.encoder.channels)
        deep = self.encoder.channels[self.deep]
        branch = deep // len(config.bins)
        self.pyramid = nn.ModuleList(
            [nn.Sequential(nn.AdaptiveAvgPool2d(side), *conv_bn_relu(deep, branch, 1)) for side in config.bins]
        )
        self.project = conv_bn_relu(deep + branch * len(config.bins), config.channels, 3)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(config.channels, num_classes, 1)
        aux_classifier = nn.Conv2d(config.channels, num_classes, 1)
        self.aux = nn.Sequential(
            *conv_bn_relu(self.encoder.before_last, config.channels, 3), nn.Dropout2d(config.dropout), aux_classifier
        )
        draw_head(self.pyramid, self.project, classifier=self.classifier)
        draw_head(self.aux, classifier=aux_classifier)

    def pooled(self, deep: Tensor) -> Tensor:
        """Apply pyramid pooling to features (B, C, h, w), and concatenate the result to them: (B, 2C, h, w)."""
        for side, branch in zip(self.bins, self.pyramid, strict=True):
            check_statistics("psp", branch, len(deep) * side**2)
        size = (deep.shape[-2], deep.shape[-1])
        parts = [
            F.interpolate(branch(deep), size, mode="bilinear", align_corners=self.align_corners)
            for branch in self.pyramid
        ]
        return torch.cat([deep, *parts], 1)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the pyramid pooling head, and in training also the auxiliary head."""
        embedding = self.dropout(self.project(self.pooled(features[self.deep])))
        aux = self.aux(features[0]) if self.training else None
        return FrameOutput(self.classifier(embedding), without_middle(features), embedding, aux)


def _undilate_first(body: nn.Module) -> None:
    from timm.models.resnet import BasicBlock  # imported here because timm takes seconds to load

    for block in body.modules():
        if isinstance(block, BasicBlock):
            block.conv1.dilation = block.conv1.padding = (1, 1)
