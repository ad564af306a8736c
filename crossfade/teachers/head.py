"""Train the head of a foundation teacher on cached features: first on labeled frames, then on the target too.

The head reads each patch by itself. Pasting source classes onto a target frame, as STCL's mixing does, therefore comes
down to having patches of both domains in one batch.
"""

from collections.abc import Mapping, Sequence

import torch
from pydantic import Field, NonNegativeInt, PositiveInt
from torch import Tensor

from crossfade.core.validation import Section
from crossfade.data.label_space import IGNORE
from crossfade.models.batch_norm import batch_norms
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.models.frozen.patches import (
    DROPOUT_GROUPS,
    MAX_PATCHES,
    WARMUP_STEPS,
    Patches,
    batch_loss,
    decode,
    labeled_loss,
)
from crossfade.teachers.base import Log

LR, TARGET_LR = 1e-3, 3e-4
"""The peak learning rates on the labeled frames, and in self-training."""
CLASS_BALANCE = 0.3
"""The power of the inverse class frequency by which patches are drawn."""
LABELING_ROUNDS = 2
"""How often the head labels the target's patches during self-training."""
CONFIDENCE_THRESHOLD = 0.9
"""Probability above which a pseudo-label is kept, even if it is among the less confident half of its class."""
LOG_INTERVAL = 10
"""Steps between two entries of the log."""


class HeadConfig(Section):
    """How the head is trained.

    Attributes:
        source_steps: Steps on the labeled frames, for a head that has new classes to learn. With `names`, the final
            head takes as many again.
        target_steps: Steps of self-training, with as many labeled patches as patches of the target; 0: none. With
            `names`, the final head takes its place.
        batch: Patches of each domain in a step, in multiples of 8.
        patches: The largest number of patches of a domain that it learns from; self-training takes a quarter as many.
            They are kept in memory, at 3, 6 or 8 KB each with the small, base or large DINOv2.
    """

    source_steps: NonNegativeInt = 300
    target_steps: NonNegativeInt = 100
    batch: PositiveInt = Field(default=256, multiple_of=DROPOUT_GROUPS)
    patches: PositiveInt = MAX_PATCHES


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
    counts = [share * config.batch for share in shares or [1.0] * len(labeled)]
    loss = labeled_loss(model, labeled, counts, CLASS_BALANCE, new, bf16)
    optimizer = _optimizer(model)
    for step in range(config.source_steps):
        terms = {term: loss()}
        _update(optimizer, terms, LR, step, config.source_steps)
        _report(terms, step + 1, log)
    model.eval()


def self_train(
    model: FrameModel, known: Mapping[str, Sequence[Patches]], target: Patches, config: HeadConfig, log: Log
) -> None:
    """Train the head on its own confident pseudo-labels of the target, together with the true labels that are known.

    `known` has the patches of the "source" and of the "labeled_target"; each gives a loss term. Without them, the head
    would confirm its own mistakes.
    """
    optimizer = _optimizer(model)
    steps = config.target_steps
    device = next(model.parameters()).device
    target = target.to(device)
    labeled = {name: Patches.joined(parts).to(device) for name, parts in known.items() if parts}
    weights = {name: patches.weights(CLASS_BALANCE) for name, patches in labeled.items()}
    for step in range(steps):
        if step % -(-steps // LABELING_ROUNDS) == 0:
            labeled["target"] = _pseudo_label(model, target)
            weights["target"] = labeled["target"].weights(CLASS_BALANCE)
            model.train()
            for layer in batch_norms(model):
                layer.eval()
        terms = {name: batch_loss(model, each.sample(weights[name], config.batch))[0] for name, each in labeled.items()}
        _update(optimizer, terms, TARGET_LR, step, steps)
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
    parts = [decode(model, part, 1).logits[0].softmax(0).max(0) for part in target.features.split(2048)]
    confidence, labels = (torch.cat(maps).cpu().view(-1, 2, 2) for maps in zip(*parts, strict=True))
    return Patches(target.features, confident(confidence, labels).to(target.features.device))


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
