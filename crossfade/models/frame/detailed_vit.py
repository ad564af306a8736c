"""A head on a transformer, which says what there is, and a detail branch, which says where it ends.

The transformer reads the whole frame at a small size, so its time does not grow with the frame's. The branch reads
every pixel. Thin things, which patches of 16 pixels draw as dashes or not at all, come from the branch.
"""

from collections.abc import Sequence
from typing import Self, final

import torch.nn.functional as F
from pydantic import Field, NonNegativeInt, PositiveInt
from torch import Tensor, nn

from crossfade.models.frame.base import Edits, FrameModel, FrameOutput
from crossfade.models.frame.detail_branch import DetailBranch
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frame.merged_classes import MergedClasses


class DetailedViTConfig(FrozenViTConfig):
    """Arguments of `DetailedViT`.

    Attributes:
        shrink: the factor by which the sides of a frame are reduced for the transformer. It should leave about as many
            pixels as 480 by 640 on a CPU.
        trained_blocks: how many of the transformer's last blocks learn, or all if it has fewer; 0: it is frozen.
        detail_channels: width of the detail branch at its finest level.
    """

    shrink: float = Field(default=1.0, ge=1.0, le=16.0)
    trained_blocks: NonNegativeInt = 0
    detail_channels: PositiveInt = 16


@final
class DetailedViT(FrameModel):
    """A `frozen_vit` whose last blocks may learn, and a detail branch. The head's logits are the auxiliary ones."""

    config_class = DetailedViTConfig

    def __init__(self, config: DetailedViTConfig, num_classes: int) -> None:
        super().__init__()
        self.num_classes, self.shrink = num_classes, config.shrink
        self.coarse = FrozenViT(config, num_classes)
        self.detail = DetailBranch(num_classes, config.detail_channels)
        blocks = self.coarse.encoder.blocks
        blocks[max(0, len(blocks) - config.trained_blocks) :].requires_grad_(True)
        self.coarse.normalize.requires_grad_(False)  # the layer after it can learn the same, at half the cost

    @property
    def channels(self) -> dict[int, int]:
        """The number of the transformer's channels, by its stride in the reduced frame."""
        return self.coarse.channels

    @property
    def embedding_channels(self) -> int:
        """The width of the detail branch."""
        return self.detail.classifier.in_channels

    @property
    def window(self) -> int:
        """See FrameModel. The detail branch has windows of its own, so that the transformer keeps the whole view."""
        return round(self.shrink * self.coarse.window)

    def train(self, mode: bool = True) -> Self:
        """Set the mode, but keep the head's BatchNorm statistics: those of a few crops would hide what these show."""
        super().train(mode)
        for layers in (self.coarse.normalize, self.coarse.project, self.coarse.enlarge):
            layers.eval()
        return self

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Run the transformer on the reduced images."""
        return self.coarse.encode(reduced(image, self.shrink), edits)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the head and the detail branch; without the image among the features, the head alone."""
        coarse = self.coarse.decode(features)
        if 1 not in features:
            return coarse
        logits, embedding = self.detail(features[1], coarse.logits)
        return FrameOutput(logits, features, embedding, coarse.logits)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Add the group "detail", whose few random weights need a far higher learning rate than the head's."""
        return self.coarse.parameter_groups() | {"detail": [*self.detail.parameters()]}


def reduced_size(size: Sequence[int], shrink: float) -> tuple[int, int]:
    """Divide (H, W) by `shrink`, in whole numbers only, so that a traced graph takes any size."""
    percent = round(100 * shrink)
    return (100 * size[0] + percent // 2) // percent, (100 * size[1] + percent // 2) // percent


def reduced(images: Tensor, shrink: float) -> Tensor:
    """Resize images (B, 3, H, W) to their `reduced_size`."""
    if shrink == 1:
        return images
    size = reduced_size(images.shape[-2:], shrink)
    return F.interpolate(images, size, mode="bilinear", align_corners=False, antialias=True)


def find_detailed(frame: FrameModel) -> DetailedViT | None:
    """Return a frame model without the merging of its classes, if it is a `DetailedViT`."""
    inner = frame.inner if isinstance(frame, MergedClasses) else frame
    return inner if isinstance(inner, DetailedViT) else None


def find_coarse(frame: FrameModel) -> FrozenViT | None:
    """Return the `FrozenViT` that a frame model is, without the merging of its classes and its details."""
    inner = frame.inner if isinstance(frame, MergedClasses) else frame
    return inner.coarse if isinstance(inner, DetailedViT) else inner if isinstance(inner, FrozenViT) else None


def shrink_of(frame: FrameModel) -> float:
    """Return the factor by which a frame model reduces frames for its encoder."""
    return 1.0 if (detailed := find_detailed(frame)) is None else detailed.shrink
