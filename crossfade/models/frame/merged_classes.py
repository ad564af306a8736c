"""Use a frame model for coarser classes than it was trained for, by adding up the probabilities of its classes."""

from typing import final

import torch
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.core.validation import Section
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput


class ClassMerging(Section):
    """How classes are merged.

    Attributes:
        classes: the number of classes of the inner frame model.
        merged: for each new class, the ids of the inner model's classes that it consists of; empty if there are none.
    """

    classes: PositiveInt
    merged: tuple[tuple[int, ...], ...]


UNKNOWN_CLASS_LOGIT = -1e4
"""Logit of a class that the frame model does not know. Infinity would give NaN when logits are resized."""


@final
class MergedClasses(FrameModel):
    """Wraps a frame model and adds up its probabilities within each new class. Training updates the inner model.

    If some new classes are unknown to the inner model, the first of them gets the probability of all inner classes that
    belong to no new class.
    """

    def __init__(self, inner: FrameModel, merging: ClassMerging) -> None:
        super().__init__()
        self.inner = inner
        self.merged = list(merging.merged)
        self.num_classes = len(merging.merged)
        self.unknown = tuple(k for k, ids in enumerate(merging.merged) if not ids)
        if self.unknown:
            used = {k for ids in merging.merged for k in ids}
            self.merged[self.unknown[0]] = tuple(k for k in range(merging.classes) if k not in used)
        self.align_corners = inner.align_corners

    @property
    def channels(self) -> dict[int, int]:
        """Return the number of channels of the inner model's feature map at each stride."""
        return self.inner.channels

    @property
    def embedding_channels(self) -> int:
        """Return the number of channels of the inner model's last feature map before the classifier."""
        return self.inner.embedding_channels

    @property
    def window(self) -> int:
        """Return that of the inner model."""
        return self.inner.window

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """Run the inner model's encoder, and return the feature maps by stride; see `FrameModel.encode`."""
        return self.inner.encode(image, edits)

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """Apply the inner model's head, and merge its logits into the new classes."""
        output = self.inner.decode(features)
        aux = None if output.aux is None else self.merge(output.aux)
        return FrameOutput(self.merge(output.logits), output.features, output.embedding, aux)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the inner model's parameters, split into the optimizer groups "encoder" and "head"."""
        return self.inner.parameter_groups()

    def freeze(self, stride: int) -> None:
        """Freeze the stages of the inner model's encoder up to this stride."""
        self.inner.freeze(stride)

    def published_encoder(self) -> nn.Module | None:
        """Build a new copy of the inner model's encoder with its ImageNet weights; None if there are none."""
        return self.inner.published_encoder()

    def merge(self, logits: Tensor) -> Tensor:
        """Compute logits whose softmax is the sum of the probabilities of the merged classes."""
        never = torch.full_like(logits[:, 0], UNKNOWN_CLASS_LOGIT)
        return torch.stack([logits[:, list(ids)].logsumexp(1) if ids else never for ids in self.merged], 1)

    def split(self, merged: Tensor, inner: Tensor) -> Tensor:
        """Change `inner` logits so that they merge into the probabilities of `merged`, keeping the ratios of parts."""
        wanted = merged.log_softmax(1) + self.merge(inner).logsumexp(1, keepdim=True)
        changed = inner.clone()
        for k, ids in enumerate(map(list, self.merged)):
            changed[:, ids] = inner[:, ids].log_softmax(1) + wanted[:, k, None]
        return changed
