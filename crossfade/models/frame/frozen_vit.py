"""A small segmentation head on a frozen plain vision transformer (ViT).

The features of DINOv2 (Oquab et al., TMLR 2024) separate the classes of street scenes in synthetic and real frames
alike. A head trained only on synthetic frames therefore keeps much of its accuracy on real ones, as long as the
backbone is frozen. As in that paper, the head takes the concatenated outputs of four evenly spaced blocks.
"""

from typing import final

import torch
import torch.nn.functional as F
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.models.config import Arguments, Dropout
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits
from crossfade.models.frame.encoders import create_body, encoder_groups
from crossfade.models.frame.plain_vit import block_outputs, evenly_spaced_blocks, patch_stride

BLOCKS = 4
"""Number of transformer blocks whose outputs are concatenated for the head."""


class FrozenViTConfig(Arguments):
    """Arguments of `FrozenViT`.

    Attributes:
        encoder: timm name of a plain transformer.
        pretrained: load its published weights; without them it is frozen at a random initialization.
        encoder_weights: a file with weights for the encoder, which are used instead; relative to the project's folder.
        channels: width of the head.
        dropout: probability of dropping a channel of the features in training.
    """

    encoder: str = "vit_small_patch14_dinov2"
    pretrained: bool = True
    encoder_weights: str | None = None
    channels: PositiveInt = 256
    dropout: Dropout = 0.1


@final
class FrozenViT(FrameModel):
    """A frozen plain ViT with a trainable head that predicts logits at twice the resolution of the patch grid."""

    config_class = FrozenViTConfig

    def __init__(self, config: FrozenViTConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes = num_classes
        options = {"num_classes": 0, "dynamic_img_size": True}
        self.encoder = create_body(config.encoder, 32, config.pretrained, config.encoder_weights, **options)
        self.encoder.requires_grad_(False)
        self.stride, self.blocks = patch_stride(self.encoder), evenly_spaced_blocks(self.encoder, BLOCKS)
        wide, narrow = config.channels, max(1, config.channels // 2)
        self.dropout = config.dropout
        self.normalize = nn.BatchNorm2d(BLOCKS * self.encoder.embed_dim)
        self.project = nn.Sequential(
            nn.Conv2d(BLOCKS * self.encoder.embed_dim, wide, 1), nn.BatchNorm2d(wide), nn.ReLU()
        )
        self.enlarge = nn.Sequential(nn.ConvTranspose2d(wide, narrow, 2, stride=2), nn.BatchNorm2d(narrow), nn.ReLU())
        self.classifier = nn.Conv2d(narrow, num_classes, 1)
        for name in ("mean", "std"):
            colors = torch.tensor(self.encoder.default_cfg[name]).view(1, 3, 1, 1)
            self.register_buffer(name, colors, persistent=False)
        self.mean: Tensor
        self.std: Tensor

    @property
    def channels(self) -> dict[int, int]:
        """The number of feature channels by stride; there is one feature map, at the patch stride."""
        return {self.stride: self.normalize.num_features}

    @property
    def window(self) -> int:
        """See FrameModel; attention takes time and memory with the square of the pixels."""
        return 1024

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Compute the frozen backbone's concatenated block outputs, as {patch stride: features}, and apply `edits`."""
        check_edits(edits, self.channels)
        features = torch.cat(block_outputs(self.encoder, (image - self.mean) / self.std, self.blocks), 1)
        return {self.stride: edits[self.stride](features) if edits else features}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the head to the backbone's features, and return the logits with the features and the last embedding."""
        given = F.dropout2d(self.normalize(features[self.stride]), self.dropout, self.training)
        embedding = self.enlarge(self.project(given))
        return FrameOutput(self.classifier(embedding), features, embedding)

    def add_classes(self, count: int) -> None:
        """Add `count` randomly initialized classes to the classifier, keeping the weights of the existing ones."""
        known, self.num_classes = self.classifier, self.num_classes + count
        self.classifier = nn.Conv2d(known.in_channels, self.num_classes, 1)
        with torch.no_grad():
            for new, old in zip(self.classifier.parameters(), known.parameters(), strict=True):
                new[: len(old)] = old

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Group the parameters for the optimizer, with the encoder's separate from the head's."""
        return encoder_groups(self, list(self.encoder.parameters()))
