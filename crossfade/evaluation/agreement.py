"""Checks what the ids of labels are said to mean against what a model predicts at their pixels.

A model errs, so a single wrong class proves little. It is evidence against a label mapping if an id covers the same
region as another class of the model, and no other id accounts for that class.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import torch

from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, plain
from crossfade.datasets.labeled.overview import Example
from crossfade.datasets.labeled.reader import LabelReader
from crossfade.inference.stream import labels_at
from crossfade.models.checkpoint_io import Model

FREQUENT, RARE = 0.05, 0.002
"""Shares of the labeled pixels from which an id has to be confirmed, and below which it is not examined."""
CONFIRMED, MISSED = 0.25, 0.05
"""Shares of an id's pixels at which the model predicts its class: from which it is confirmed, and below which the model
has missed it altogether."""
SAME_REGION = 0.5
"""IoU from which an id and a predicted class cover the same region."""
CHANCE = 0.2
"""Margin by which an id's share of a predicted class has to exceed its share of all pixels. A model that predicts one
class nearly everywhere is no evidence."""


@torch.inference_mode()
def predictions_by_id(model: Model, examples: Sequence[Example]) -> np.ndarray:
    """Count how often a model predicts each of its K classes at the pixels of each id: (256, K)."""
    counts, device = np.zeros((256, len(model.classes)), np.int64), next(model.network.parameters()).device
    for example in examples:
        shape = (example.ids.shape[0], example.ids.shape[1])
        frame = frame_to_tensor(example.image, fitted_size(shape, model.size))[1].to(device)
        seen = labels_at(model.network.frame(frame).logits, shape, model.network.align_corners)[0].cpu().numpy()
        pairs = example.ids.astype(np.int64) * counts.shape[1] + seen
        counts += np.bincount(pairs.ravel(), minlength=counts.size).reshape(counts.shape)
    return counts


@dataclass(frozen=True)
class Agreement:
    """How well a label mapping fits a model's predictions.

    Attributes:
        share: of the labeled pixels at which both have the same class.
        unconfirmed: the frequent ids at which the model seldom predicts their class.
        contradictions: a phrase for each id that covers the region of another class.
    """

    share: float
    unconfirmed: tuple[int, ...]
    contradictions: tuple[str, ...]


def agreement(counts: np.ndarray, model: Model, space: LabelSpace, labels: str, reader: LabelReader) -> Agreement:
    """Compare `predictions_by_id` with the table of ids `labels`, in the classes of a label space."""
    table, classes = space.table(labels), classes_in(space, model)
    seen = np.stack([counts[:, classes == k].sum(1) for k in range(len(space.classes))], 1)
    pixels = counts.sum(1)
    total = max(1, pixels.sum() - (pixels[IGNORE] if table[IGNORE] == IGNORE else 0))
    ids = [k for k in np.flatnonzero(pixels >= RARE * total).tolist() if k != IGNORE or table[k] != IGNORE]
    right = {k: seen[k, table[k]] / pixels[k] for k in ids if table[k] != IGNORE}
    explained = {int(table[k]) for k, share in right.items() if share >= CONFIRMED}
    contradictions = []
    for k in ids:
        other = int(seen[k].argmax())
        both, predicted = seen[k, other], seen[:IGNORE, other].sum() + (k == IGNORE) * seen[IGNORE, other]
        is_same = (
            both >= SAME_REGION * (pixels[k] + predicted - both) and both >= (pixels[k] / total + CHANCE) * predicted
        )
        if right.get(k, 0.0) < MISSED and is_same and other not in explained:
            meant = "ignored" if table[k] == IGNORE else space.classes[table[k]]
            contradictions.append(f"{reader.stored_as(k)} would be {meant}, but looks like {space.classes[other]}")
    unconfirmed = [k for k, share in right.items() if share < CONFIRMED and pixels[k] >= FREQUENT * total]
    same = sum(share * pixels[k] for k, share in right.items())
    return Agreement(float(same / total), tuple(unconfirmed), tuple(contradictions))


def looks(counts: np.ndarray, model: Model, reader: LabelReader) -> str:
    """Say what a model mostly predicts at each frequent id: "3: sky (94%), 4: vegetation (71%)"."""
    pixels = counts[:IGNORE].sum(1)
    return ", ".join(
        f"{reader.stored_as(k)}: {model.classes[counts[k].argmax()]} ({counts[k].max() / pixels[k]:.0%})"
        for k in np.flatnonzero(pixels >= max(1, FREQUENT * pixels.sum())).tolist()
    )


def classes_in(space: LabelSpace, model: Model) -> np.ndarray:
    """Return the class in a label space of each of a model's outputs, or 255."""
    if model.classes == space.classes:
        return np.arange(len(model.classes))
    if OWN not in space.tables and model.label_space in space.tables:
        return space.table(model.label_space)[: len(model.classes)]
    return np.array([space.names.get(plain(name), IGNORE) for name in model.classes])
