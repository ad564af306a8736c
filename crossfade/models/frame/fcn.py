"""A fully convolutional network on a dilated encoder, the frame model for temporal modules with a head of their own."""

from typing import final

from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Dropout, EncoderArguments, OutputStride
from crossfade.models.frame.base import FrameOutput, without_middle
from crossfade.models.frame.encoders import Encoder, EncoderNetwork
from crossfade.models.frame.layers import conv_bn_relu, draw_head


class FCNConfig(EncoderArguments):
    """Arguments of `FCN`.

    Attributes:
        output_stride: ratio of the input's size to that of the encoder's last features.
        channels: width of the head.
        dropout: probability of dropping a channel before the classifier.
        align_corners: how logits, also those of the temporal module, are resized to the image; True as in TMANet
            on Cityscapes.
    """

    encoder: str = "resnet50c"
    pretrained: bool = True
    output_stride: OutputStride = 8
    channels: PositiveInt = 256
    dropout: Dropout = 0.1
    align_corners: bool = False


@final
class FCN(EncoderNetwork):
    """An FCN head (Long et al., CVPR 2015) on the encoder's penultimate stage, like PSPNet's auxiliary head.

    The last stage, `features[output_stride]`, is for the temporal module (TMANet). Logits have the stride of the stage
    that the head reads.
    """

    config_class = FCNConfig

    def __init__(self, config: FCNConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        self.align_corners = config.align_corners
        self.encoder = Encoder(config, config.output_stride, before_last=True)
        self.embed = conv_bn_relu(self.encoder.before_last, config.channels, 3)
        self.dropout = nn.Dropout2d(config.dropout)
        self.classifier = nn.Conv2d(config.channels, num_classes, 1)
        draw_head(self.embed, classifier=self.classifier)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Predict logits from the encoder's penultimate stage."""
        embedding = self.embed(features[0])
        return FrameOutput(self.classifier(self.dropout(embedding)), without_middle(features), embedding)
