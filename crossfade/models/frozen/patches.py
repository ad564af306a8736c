"""Labeled patches with their features, and the loss of a head on them.

The head reads each patch by itself, so a batch is a sample of patches of all frames.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from crossfade.data.dataset import resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.models.batch_norm import batch_norms
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.losses.cross_entropy import cross_entropy

MAX_PATCHES = 48_000
"""The largest number of patches of a domain that are kept in memory by default: 300 MB with DINOv2-base."""
DROPOUT_GROUPS = 8
"""A batch is divided into so many groups of patches, in each of which dropout removes other channels."""
WARMUP_STEPS = 10
"""Steps of the linear warm-up of a head's learning rate."""


@dataclass(frozen=True)
class Patches:
    """Patches of many frames: their features (N, C), and the class ids (N, 2, 2) of their quarters; 255 = ignored."""

    features: Tensor
    labels: Tensor

    @staticmethod
    def of_frame(features: Tensor, labels: NDArray[np.uint8] | None, most: int) -> "Patches":
        """Sample at most `most` patches of a frame with features (C, h, w), preferring rare classes."""
        every = Patches.all_of(features, labels)
        return every.at(torch.multinomial(every.weights(0.5), min(most, len(every.labels))))

    @staticmethod
    def all_of(features: Tensor, labels: NDArray[np.uint8] | None) -> "Patches":
        """List every patch of a frame with features (C, h, w) and class ids of any size."""
        rows, columns = features.shape[1:]
        quarters = torch.full((rows * columns, 2, 2), IGNORE)
        if labels is not None:
            grid = torch.from_numpy(resize_labels(labels, (2 * rows, 2 * columns)).astype(np.int64))
            quarters = grid.view(rows, 2, columns, 2).transpose(1, 2).reshape(-1, 2, 2)
        return Patches(features.flatten(1).T, quarters)

    @staticmethod
    def joined(parts: Sequence["Patches"]) -> "Patches":
        """Concatenate the patches of several frames."""
        with torch.autocast("cpu", enabled=False):  # which refuses to concatenate float16
            features = torch.cat([part.features for part in parts])
        return Patches(features, torch.cat([part.labels for part in parts]))

    def to(self, device: torch.device) -> "Patches":
        """Return the patches on a device."""
        return Patches(self.features.to(device), self.labels.to(device))

    def at(self, indices: Tensor) -> "Patches":
        """Select patches by their indices."""
        return Patches(self.features[indices], self.labels[indices])

    def sample(self, weights: Tensor, count: int) -> "Patches":
        """Draw `count` patches with replacement, by their weights (N,)."""
        return self.at(torch.multinomial(weights, count, replacement=True))

    def weights(self, power: float) -> Tensor:
        """Compute sampling weights (N,): inverse class frequencies to a power, averaged over each patch's quarters."""
        counts = torch.bincount(self.labels.flatten(), minlength=IGNORE + 1).clamp(min=1e-3 * self.labels.numel())
        weights = counts**-power
        weights[IGNORE] = 1e-12  # not 0, because there may be no other patch
        return weights[self.labels].mean((1, 2))


def labeled_loss(
    model: FrameModel, labeled: Sequence[Patches], counts: Sequence[float], class_balance: float, new: bool, bf16: bool
) -> Callable[[], Tensor]:
    """Put the head into train mode, and return a function that draws a batch and computes its loss.

    A batch has about `counts` patches of the labeled domains, drawn on the head's device by their `weights`. A `new`
    head estimates its batch-norm statistics; a trained one keeps those of its many training frames. With `bf16`, a CPU
    computes the head in bfloat16.
    """
    model.train()
    for layer in batch_norms(model):
        layer.train(new)
    groups = [max(1, round(count / DROPOUT_GROUPS)) for count in counts]
    labeled = [each.to(next(model.parameters()).device) for each in labeled]
    domains = [(each, each.weights(class_balance), DROPOUT_GROUPS * n) for each, n in zip(labeled, groups, strict=True)]

    def loss() -> Tensor:
        batch = Patches.joined([each.sample(weights, count) for each, weights, count in domains])
        with torch.autocast("cpu", torch.bfloat16, bf16):
            return batch_loss(model, batch)[0]

    return loss


def decode(model: FrameModel, features: Tensor, groups: int) -> FrameOutput:
    """Run the head on patches (N, C), arranged as `groups` frames that are one patch wide."""
    (stride,) = model.channels
    frames = features.to(next(model.parameters()).device).float().view(groups, -1, 1, features.shape[1])
    return model.decode({stride: frames.permute(0, 3, 1, 2)})


def batch_loss(model: FrameModel, batch: Patches) -> tuple[Tensor, Tensor, Tensor]:
    """Return the cross-entropy of a batch, and the logits and labels that it is computed from."""
    logits = decode(model, batch.features, DROPOUT_GROUPS).logits.float()
    labels = batch.labels.view(DROPOUT_GROUPS, -1, 2).to(logits.device)
    return cross_entropy(logits, labels), logits, labels
