"""DeepLabv3+ (Chen et al., ECCV 2018) on the modified aligned Xception-65: the key-frame network of DAVSS."""

from typing import ClassVar, final

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.models.config import Arguments, Dropout
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits
from crossfade.models.frame.encoders import create_body, encoder_groups
from crossfade.models.frame.layers import check_statistics, conv_bn_relu, separable_conv_bn_relu

LOW_LEVEL_CHANNELS, DEEP_CHANNELS = 256, 2048
"""Numbers of channels of the low-level and of the last feature map."""


class XceptionDeepLabConfig(Arguments):
    """Arguments of `XceptionDeepLab`.

    Attributes:
        pretrained: start from timm's ImageNet weights of `xception65`.
        encoder_weights: a file with weights of `xception65`, which are used instead.
        dropout: probability of dropping a channel after the pyramid.
        align_corners: how the pyramid's output and the logits are resized; True as published.
    """

    pretrained: bool = True
    encoder_weights: str | None = None
    dropout: Dropout = 0.1
    align_corners: bool = False


@final
class XceptionDeepLab(FrameModel):
    """DeepLabv3+ with output stride 16, dilations 6, 12 and 18, and one skip at stride 4; logits at stride 4.

    The input, RGB in [0, 1], is not normalized any further. The skip is the output of the second separable convolution
    of the second block, before its ReLU.
    """

    config_class = XceptionDeepLabConfig
    channels: ClassVar[dict[int, int]] = {4: LOW_LEVEL_CHANNELS, 16: DEEP_CHANNELS}

    def __init__(self, config: XceptionDeepLabConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.align_corners = config.align_corners
        self.body = create_body("xception65", 16, config.pretrained, config.encoder_weights, num_classes=0)
        self.body.blocks[1].stack.act3.inplace = False  # it would overwrite the skip
        self.plain = conv_bn_relu(DEEP_CHANNELS, 256)
        self.dilated = nn.ModuleList([separable_conv_bn_relu(DEEP_CHANNELS, 256, dilation) for dilation in (6, 12, 18)])
        self.pool = conv_bn_relu(DEEP_CHANNELS, 256)
        self.project = conv_bn_relu(5 * 256, 256)
        self.dropout = nn.Dropout2d(config.dropout)
        self.lateral = conv_bn_relu(LOW_LEVEL_CHANNELS, 48, eps=1e-3)
        self.refine = nn.Sequential(separable_conv_bn_relu(256 + 48, 256), separable_conv_bn_relu(256, 256))
        self.classifier = nn.Conv2d(256, num_classes, 1)

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Return the features at strides 4 (the skip connection) and 16, with `edits` applied."""
        edits = check_edits(edits, self.channels)
        first, second, *others = self.body.blocks
        entry = first(self.body.stem(image))
        stack = second.stack
        low = stack.conv2(stack.act2(stack.conv1(stack.act1(entry))))
        low = edits[4](low) if 4 in edits else low
        x = stack.conv3(stack.act3(low)) + second.shortcut(entry)
        for block in others:
            x = block(x)
        return {4: low, 16: edits[16](x) if 16 in edits else x}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the ASPP, merge the low-level features, and predict logits at stride 4."""
        deep, low = features[16], features[4]
        check_statistics("deeplab_xception", self.pool, len(deep))
        pooled = self.pool(deep.mean((2, 3), keepdim=True)).expand(-1, -1, *deep.shape[-2:])
        x = self.project(torch.cat([pooled, self.plain(deep), *(branch(deep) for branch in self.dilated)], 1))
        x = F.interpolate(self.dropout(x), low.shape[-2:], mode="bilinear", align_corners=self.align_corners)
        x = self.refine(torch.cat([x, self.lateral(low)], 1))
        return FrameOutput(self.classifier(x), features, x)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Put the Xception into the group "encoder", and everything else into "head"."""
        return encoder_groups(self, list(self.body.parameters()))
