"""Checks a label mapping for plausibility by comparing the labels with a model's predictions.

Models make mistakes, so one wrong class proves little. A mapping is contradicted only if a label id covers the same
region as a different predicted class, and no other id accounts for that class.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import torch

from crossfade.data.dataset import fitted_size, frame_to_tensor
from crossfade.data.label_space import IGNORE, OWN, LabelSpace
from crossfade.data.spelling import plain
from crossfade.inference.enlarging import labels_at
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import Example
from crossfade.models.checkpoint_io import Model

MIN_FREQUENT_SHARE, MIN_EXAMINED_SHARE = 0.05, 0.002
"""Fractions of the labeled pixels: an id above the first must be confirmed, and one below the second is skipped."""
MIN_CONFIRMED_RECALL, MAX_MISSED_RECALL = 0.25, 0.05
"""Recall thresholds: an id is confirmed if the model's recall on it reaches the first, and missed below the second."""
MIN_REGION_IOU = 0.5
"""Minimum IoU at which a label id and a predicted class count as covering the same region."""
MIN_MARGIN_OVER_CHANCE = 0.2
"""Margin by which an id's share of a predicted class has to exceed its share of all pixels. A model that predicts one
class nearly everywhere is no evidence."""


@torch.inference_mode()
def predictions_by_id(model: Model, examples: Sequence[Example]) -> np.ndarray:
    """Count how often a model predicts each of its K classes at the pixels of each label id; returns (256, K)."""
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
        share: the pixel accuracy of the predictions under this mapping, from 0 to 1.
        unconfirmed: the frequent ids at which the model seldom predicts their class.
        contradictions: a phrase for each id that covers the region of another class.
    """

    share: float
    unconfirmed: tuple[int, ...]
    contradictions: tuple[str, ...]


def agreement(counts: np.ndarray, model: Model, space: LabelSpace, labels: str, reader: LabelReader) -> Agreement:
    """Measure how well the label mapping `labels` agrees with the `counts` of `predictions_by_id`, in a label space."""
    table, classes = space.table(labels), classes_in(space, model)
    seen = np.stack([counts[:, classes == k].sum(1) for k in range(len(space.classes))], 1)
    pixels = counts.sum(1)
    total = max(1, pixels.sum() - (pixels[IGNORE] if table[IGNORE] == IGNORE else 0))
    ids = [
        k for k in np.flatnonzero(pixels >= MIN_EXAMINED_SHARE * total).tolist() if k != IGNORE or table[k] != IGNORE
    ]
    right = {k: seen[k, table[k]] / pixels[k] for k in ids if table[k] != IGNORE}
    explained = {int(table[k]) for k, share in right.items() if share >= MIN_CONFIRMED_RECALL}
    contradictions = []
    for k in ids:
        other = int(seen[k].argmax())
        both, predicted = seen[k, other], seen[:IGNORE, other].sum() + (k == IGNORE) * seen[IGNORE, other]
        is_same = (
            both >= MIN_REGION_IOU * (pixels[k] + predicted - both)
            and both >= (pixels[k] / total + MIN_MARGIN_OVER_CHANCE) * predicted
        )
        is_unannotated = bool(reader.exports) and table[k] == IGNORE  # such pixels may show anything
        if right.get(k, 0.0) < MAX_MISSED_RECALL and is_same and other not in explained and not is_unannotated:
            stored, meant = reader.stored_as(k), "ignored" if table[k] == IGNORE else space.classes[table[k]]
            subject = stored if plain(stored) == plain(meant) else f"{stored} would be {meant}, but"
            contradictions.append(f"{subject} looks like {space.classes[other]}")
    unconfirmed = [
        k for k, share in right.items() if share < MIN_CONFIRMED_RECALL and pixels[k] >= MIN_FREQUENT_SHARE * total
    ]
    same = sum(share * pixels[k] for k, share in right.items())
    return Agreement(float(same / total), tuple(unconfirmed), tuple(contradictions))


def describe_contradictions(contradictions: Sequence[str], reader: LabelReader) -> str:
    """Say where labels contradict a model: under their label mapping, or in their export, which needs none."""
    if not reader.exports:
        return f"by {reader.table.where}, {'; '.join(contradictions)}"
    return f"in {reader.exports[0].path}, {'; '.join(contradictions)}: check the classes and the frames of these labels"


def looks(counts: np.ndarray, model: Model, reader: LabelReader) -> str:
    """Describe the most predicted class for each frequent label id, such as "3: sky (94%), 4: vegetation (71%)"."""
    pixels = counts[:IGNORE].sum(1)
    return ", ".join(
        f"{reader.stored_as(k)}: {model.classes[counts[k].argmax()]} ({counts[k].max() / pixels[k]:.0%})"
        for k in np.flatnonzero(pixels >= max(1, MIN_FREQUENT_SHARE * pixels.sum())).tolist()
    )


def classes_in(space: LabelSpace, model: Model) -> np.ndarray:
    """Map each of a model's output classes to its class id in a label space, or to 255 if it has none."""
    if model.classes == space.classes:
        return np.arange(len(model.classes))
    if OWN not in space.tables and model.label_space in space.tables:
        return space.table(model.label_space)[: len(model.classes)]
    return np.array([space.names.get(plain(name), IGNORE) for name in model.classes])
