"""Train the head of a foundation teacher on cached features: first on labeled frames, then on the target too.

The head reads each patch by itself. A batch is therefore a sample of patches of all frames, and pasting source classes
onto a target frame, as STCL's mixing does, comes down to having patches of both domains in one batch.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
import torch
from numpy.typing import NDArray
from pydantic import Field, NonNegativeFloat, NonNegativeInt, PositiveFloat, PositiveInt
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import resize_labels
from crossfade.losses.alignment import class_centroids, mmd
from crossfade.losses.cross_entropy import cross_entropy
from crossfade.models.batch_norm import batch_norms
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.teachers.base import Log
from crossfade.validation import Section

MAX_PATCHES = 48_000
"""The largest number of patches of a domain that are kept in memory: 300 MB with DINOv2-base."""
DROPOUT_GROUPS = 8
"""A batch is divided into so many groups of patches, in each of which dropout removes other channels."""
LABELING_ROUNDS = 2
"""How often the head labels the target's patches during self-training."""
CONFIDENCE_THRESHOLD = 0.9
"""Probability above which a pseudo-label is kept, even if it is among the less confident half of its class."""
WARMUP_STEPS, LOG_INTERVAL = 10, 10
"""Steps of the linear warm-up, and between two entries of the log."""


class HeadConfig(Section):
    """How the head is trained.

    Attributes:
        source_steps: Steps on the labeled frames, for a head that has new classes to learn. With `names`, the final
            head takes as many again.
        target_steps: Steps of self-training, with as many labeled patches as patches of the target; 0: none. With
            `names`, the final head takes its place.
        batch: Patches of each domain in a step, in multiples of 8.
        lr: Peak learning rate on the labeled frames.
        target_lr: The same in self-training.
        class_balance: Power of the inverse class frequency by which patches are drawn; 0: all equally often.
        source_weight: Weight of the labeled source in self-training. Without it, the head confirms its own mistakes.
        point_weight: How much an answer of `crossfade review` counts against the head's own prediction; 0: the
            answers are not used.
        alignment: Weight of STCL's alignment, the MMD between the class centroids of both domains.
    """

    source_steps: NonNegativeInt = 300
    target_steps: NonNegativeInt = 100
    batch: PositiveInt = Field(default=256, multiple_of=DROPOUT_GROUPS)
    lr: PositiveFloat = 1e-3
    target_lr: PositiveFloat = 3e-4
    class_balance: float = Field(default=0.3, ge=0.0, le=1.0)
    source_weight: NonNegativeFloat = 1.0
    point_weight: NonNegativeFloat = 0.3
    alignment: NonNegativeFloat = 0.0


@dataclass(frozen=True)
class Patches:
    """Patches of many frames: their features (N, C), and the class ids (N, 2, 2) of their quarters; 255 = ignored."""

    features: Tensor
    labels: Tensor

    @staticmethod
    def of_frame(features: Tensor, labels: NDArray[np.uint8] | None, most: int) -> "Patches":
        """Sample at most `most` patches of a frame with features (C, h, w), preferring rare classes."""
        rows, columns = features.shape[1:]
        quarters = torch.full((rows * columns, 2, 2), IGNORE)
        if labels is not None:
            grid = torch.from_numpy(resize_labels(labels, (2 * rows, 2 * columns)).astype(np.int64))
            quarters = grid.view(rows, 2, columns, 2).transpose(1, 2).reshape(-1, 2, 2)
        every = Patches(features.flatten(1).T, quarters)
        return every.at(torch.multinomial(every.weights(0.5), min(most, len(quarters))))

    @staticmethod
    def joined(parts: Sequence["Patches"]) -> "Patches":
        """Concatenate the patches of several frames."""
        return Patches(torch.cat([part.features for part in parts]), torch.cat([part.labels for part in parts]))

    def at(self, indices: Tensor) -> "Patches":
        """Select patches by their indices."""
        return Patches(self.features[indices], self.labels[indices])

    def weights(self, power: float) -> Tensor:
        """Compute sampling weights (N,): inverse class frequencies to a power, averaged over each patch's quarters."""
        counts = torch.bincount(self.labels.flatten(), minlength=IGNORE + 1).clamp(min=1e-3 * self.labels.numel())
        weights = counts**-power
        weights[IGNORE] = 1e-12  # not 0, because there may be no other patch
        return weights[self.labels].mean((1, 2))


def labeled_loss(
    model: FrameModel, labeled: Sequence[Patches], config: HeadConfig, new: bool, shares: Sequence[float], bf16: bool
) -> Callable[[], Tensor]:
    """Put the head into train mode, and return a function that draws a batch and computes its loss.

    A batch has patches of each labeled domain, `shares` times `config.batch` of them. A `new` head estimates its
    batch-norm statistics; a trained one keeps those of its many training frames. With `bf16`, a CPU computes the head
    in bfloat16.
    """
    model.train()
    for layer in batch_norms(model):
        layer.train(new)
    groups = [max(1, round(share * config.batch / DROPOUT_GROUPS)) for share in shares]
    domains = [
        (each, each.weights(config.class_balance), DROPOUT_GROUPS * n) for each, n in zip(labeled, groups, strict=True)
    ]

    def loss() -> Tensor:
        batch = Patches.joined([_sample(*domain) for domain in domains])
        with torch.autocast("cpu", torch.bfloat16, bf16):
            return _loss(model, batch)[0]

    return loss


def supervise(
    model: FrameModel,
    labeled: Sequence[Patches],
    config: HeadConfig,
    new: bool,
    log: Log,
    shares: Sequence[float] | None = None,
    term: str = "source",
    bf16: bool = False,
) -> None:
    """Train the head on the `labeled_loss`, by default with equal shares, and log it under the name `term`."""
    loss = labeled_loss(model, labeled, config, new, shares or [1.0] * len(labeled), bf16)
    optimizer = _optimizer(model)
    for step in range(config.source_steps):
        terms = {term: loss()}
        _update(optimizer, terms, config.lr, step, config.source_steps)
        _report(terms, step + 1, log)
    model.eval()


def self_train(
    model: FrameModel, known: Mapping[str, Sequence[Patches]], target: Patches, config: HeadConfig, log: Log
) -> None:
    """Train the head on its own confident pseudo-labels of the target, together with the true labels that are known.

    `known` has the patches of the "source" and of the "labeled_target"; each gives a loss term.
    """
    optimizer, steps = _optimizer(model), config.target_steps
    factors = {"source": config.source_weight, "labeled_target": 1.0, "target": 1.0}
    labeled = {name: Patches.joined(parts) for name, parts in known.items() if parts and factors[name] > 0}
    weights = {name: patches.weights(config.class_balance) for name, patches in labeled.items()}
    for step in range(steps):
        if step % -(-steps // LABELING_ROUNDS) == 0:
            labeled["target"] = _pseudo_label(model, target)
            weights["target"] = labeled["target"].weights(config.class_balance)
            model.train()
            for layer in batch_norms(model):
                layer.eval()
        terms, centroids = {}, {}
        for name, patches in labeled.items():
            loss, logits, labels = _loss(model, _sample(patches, weights[name], config.batch))
            terms[name] = factors[name] * loss
            centroids[name] = class_centroids(logits, labels, model.num_classes) if config.alignment else None
        if (ours := centroids.get("source")) and (theirs := centroids["target"]):
            both = ours[1] & theirs[1]
            terms["alignment_mmd"] = config.alignment * mmd(ours[0][both], theirs[0][both])
        _update(optimizer, terms, config.target_lr, step, steps)
        _report(terms, config.source_steps + step + 1, log)
    model.eval()


def confident(confidence: Tensor, labels: Tensor) -> Tensor:
    """Keep the labels that are confident or in the more confident half of their class, and ignore the others."""
    labels = labels.clone()
    for k in labels.unique().tolist():
        own = labels == k
        labels[own & (confidence < confidence[own].median().clamp(max=CONFIDENCE_THRESHOLD))] = IGNORE
    return labels


def last_block(features: Tensor, dim: int) -> Tensor:
    """Set the features of all but the encoder's last block to 0; `dim` is the dimension of the channels."""
    *earlier, last = features.chunk(BLOCKS, dim)
    return torch.cat([*map(torch.zeros_like, earlier), last], dim)


@torch.no_grad()
def _pseudo_label(model: FrameModel, target: Patches) -> Patches:
    """Pseudo-label patches, keeping the `confident` labels."""
    model.eval()
    parts = [_decode(model, part, 1).logits[0].softmax(0).max(0) for part in target.features.split(2048)]
    confidence, labels = (torch.cat(maps).cpu().view(-1, 2, 2) for maps in zip(*parts, strict=True))
    return Patches(target.features, confident(confidence, labels))


def _sample(patches: Patches, weights: Tensor, count: int) -> Patches:
    """Sample `count` patches with these weights."""
    return patches.at(torch.multinomial(weights, count, replacement=True))


def _decode(model: FrameModel, features: Tensor, groups: int) -> FrameOutput:
    """Run the head on patches (N, C), arranged as `groups` frames that are one patch wide."""
    (stride,) = model.channels
    frames = features.to(next(model.parameters()).device).float().view(groups, -1, 1, features.shape[1])
    return model.decode({stride: frames.permute(0, 3, 1, 2)})


def _loss(model: FrameModel, batch: Patches) -> tuple[Tensor, Tensor, Tensor]:
    """Return the cross-entropy of a batch, and the logits and labels that it is computed from."""
    logits = _decode(model, batch.features, DROPOUT_GROUPS).logits.float()
    labels = batch.labels.view(DROPOUT_GROUPS, -1, 2).to(logits.device)
    return cross_entropy(logits, labels), logits, labels


def _optimizer(model: FrameModel) -> torch.optim.Optimizer:
    return torch.optim.AdamW([weight for weight in model.parameters() if weight.requires_grad], fused=True)


def _update(optimizer: torch.optim.Optimizer, terms: dict[str, Tensor], lr: float, step: int, total: int) -> None:
    """Take one step of the optimizer, whose learning rate rises during the warm-up and then falls linearly."""
    for group in optimizer.param_groups:
        group["lr"] = lr * min(1.0, (step + 1) / WARMUP_STEPS) * (1 - step / total)
    optimizer.zero_grad()
    torch.stack([*terms.values()]).sum().backward()
    optimizer.step()


def _report(terms: dict[str, Tensor], done: int, log: Log) -> None:
    if done % LOG_INTERVAL == 0:
        log({f"loss/{name}": float(term.detach()) for name, term in terms.items()}, done)
