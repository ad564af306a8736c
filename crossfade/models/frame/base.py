"""The interface of frame models: networks that segment one image at a time and normalize their own input."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import ClassVar

import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.config import Arguments

WINDOW = 1536
"""The side of the largest square that a convolutional network reads at once."""

Edits = dict[int, Callable[[Tensor], Tensor]]
"""Maps a stride to a function that modifies the encoder's feature map at that stride before later layers see it."""


def check_edits(edits: Edits | None, strides: Collection[int]) -> Edits:
    """Return `edits`, or {} for None; raises ValueError if it names a stride that the encoder does not have."""
    unknown = set(edits or ()) - set(strides)
    if unknown:
        raise ValueError(f"the encoder has no stride {sorted(unknown)}; it has {sorted(strides)}")
    return edits or {}


def without_middle(features: dict[int, Tensor]) -> dict[int, Tensor]:
    """Drop key 0 from features by stride; it holds the penultimate stage, which only an auxiliary head uses."""
    return {stride: maps for stride, maps in features.items() if stride}


@dataclass(frozen=True)
class FrameOutput:
    """Output of a frame model for a batch of B frames of size (H, W).

    Attributes:
        logits: (B, K, h, w) for K classes, at the model's own stride.
        features: stride → encoder features (B, C, H / stride, W / stride); stride 1 is the image itself.
        embedding: (B, D, h, w), the last feature map before the classifier.
        aux: (B, K, h', w') logits of an auxiliary head; None for a model without one, or in eval mode where it is not
            computed.
    """

    logits: Tensor
    features: dict[int, Tensor]
    embedding: Tensor
    aux: Tensor | None = None

    @classmethod
    def without_head(cls, features: dict[int, Tensor]) -> "FrameOutput":
        """Build an output that has only `features`; its logits and embedding are empty tensors, so using them fails."""
        nothing = features[1].new_empty(0)
        return cls(nothing, without_middle(features), nothing)


class FrameModel(nn.Module, ABC):
    """The base class of frame models; `encode` and `decode` are separate so that methods can modify features.

    A subclass is constructed as `Model(config, num_classes)`.
    """

    config_class: ClassVar[type[Arguments]]
    """The pydantic class of its arguments."""

    num_classes: int
    """The number of classes, K."""

    classifier: nn.Conv2d
    """The last layer of most heads."""

    unknown: tuple[int, ...] = ()
    """Ids of the classes that were absent from the model's training data; its predictions of them are meaningless."""

    align_corners: bool = False
    """The `align_corners` setting with which logits are upsampled to the image size."""

    @property
    @abstractmethod
    def channels(self) -> dict[int, int]:
        """Return the number of channels of the encoder's feature map at each stride."""

    @property
    def embedding_channels(self) -> int:
        """Return the number of channels of the embedding, by default the input channels of `classifier`."""
        return self.classifier.in_channels

    @property
    def window(self) -> int:
        """Return the side of the largest square that is segmented at once; inputs with more pixels get windows."""
        return WINDOW

    @abstractmethod
    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Run the encoder on images (B, 3, H, W), RGB in [0, 1].

        `edits` maps a stride to a function that is applied to that feature map before the later stages.

        Returns:
            The feature maps by stride, (B, C, H / stride, W / stride). Key 0, if present, is for the auxiliary head.
        """

    @abstractmethod
    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the head to encoder features; key 1 of `features` is the image."""

    @abstractmethod
    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Split the parameters into "encoder" (pretrained) and "head" (new), each with its own learning rate."""

    def freeze(self, stride: int) -> None:
        """Freeze the encoder's stages up to this stride; their BatchNorm running statistics are still updated."""
        raise UserError(f"the stages of a {type(self).__name__} cannot be frozen: set frozen_stride: 0")

    def published_encoder(self) -> nn.Module | None:
        """Build a new copy of the encoder with its ImageNet weights, or return None if there are none."""
        return None

    def forward(self, image: Tensor, edits: Edits | None = None) -> FrameOutput:
        """Segment images (B, 3, H, W), RGB in [0, 1]; `edits` as in `encode`."""
        return self.decode({1: image} | self.encode(image, edits))


def upsample(logits: Tensor, size: tuple[int, int], align_corners: bool = False) -> Tensor:
    """Resize maps (B, K, h, w) to (B, K, *size) bilinearly."""
    if logits.shape[-2:] == size:
        return logits
    return F.interpolate(logits, size, mode="bilinear", align_corners=align_corners)


def best_classes(logits: Tensor) -> Tensor:
    """Return the argmax over classes of logits or probabilities (B, K, H, W), as (B, H, W) int64.

    `max` is used because `argmax` takes four times as long on a CPU.
    """
    return logits.max(1).indices


def resized_labels(labels: Tensor, size: tuple[int, ...]) -> Tensor:
    """Resize class ids (B, h, w) to (B, *size), by nearest neighbor."""
    if labels.shape[-2:] == size:
        return labels
    return F.interpolate(labels[:, None].float(), size, mode="nearest-exact")[:, 0].long()
