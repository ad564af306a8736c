"""How often a verdict from a few test frames is right: ``python -m benchmarks.verdicts --domains DIR --work DIR``.

For each pair, linear heads on DINOv2-small segment the target once, and their masks are stored. Test sets are then
drawn from these frames, and each verdict is compared with the gain on all of them.
"""

import argparse
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import torch
import torch.nn.functional as F
from sklearn.linear_model import LogisticRegression

from benchmarks import domain_sets
from benchmarks.pairs import PAIRS
from crossfade.core.files import atomic_path
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import fitted_size, resize_frame, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.media.images import read_image
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frozen.features import FeatureCache

PANEL = ("city", "dirt", "corridor", "people", "rooms", "desk", "eyes", "mito", "gates")
SIZE, SOURCE_FRAMES, TARGET_FRAMES, PATCHES = (224, 288), 24, 90, 6000
CONTROL = "control"


def _read(encoder: FeatureCache, frames: domain_sets.LabeledSet, count: int) -> tuple[np.ndarray, np.ndarray]:
    """Return the features (N, h, w, C) and the labels (N, H, W) of evenly spaced frames."""
    pairs = spread_evenly(frames.pairs, count)
    size = fitted_size(read_image(pairs[0][0].parent, pairs[0][0].name).shape[:2], SIZE)
    features = [encoder.of(resize_frame(read_image(image.parent, image.name), size)) for image, _ in pairs]
    labels = [resize_labels(frames.read_ids(label), size) for _, label in pairs]
    return torch.stack(features).permute(0, 2, 3, 1).float().numpy(), np.stack(labels)


def _head(features: np.ndarray, ids: np.ndarray) -> LogisticRegression:
    known = np.flatnonzero(ids.ravel() != IGNORE)
    chosen = np.random.default_rng(0).permutation(known)[:PATCHES]
    head = LogisticRegression(C=0.01, class_weight="balanced", max_iter=200)
    return head.fit(features.reshape(ids.size, -1)[chosen], ids.ravel()[chosen])


def _segment(head: LogisticRegression, features: np.ndarray, size: tuple[int, ...]) -> np.ndarray:
    scores = head.predict_proba(features.reshape(-1, features.shape[-1])).reshape(*features.shape[:3], -1)
    frames = (F.interpolate(torch.tensor(each).permute(2, 0, 1)[None], size, mode="bilinear") for each in scores)
    return np.stack([head.classes_[each[0].argmax(0).numpy()] for each in frames]).astype(np.uint8)


def store_masks(source: domain_sets.LabeledSet, target: domain_sets.LabeledSet, file: Path) -> None:
    """Write the target's labels, and the masks of a control and of three models that differ from it by little or much."""
    encoder = FeatureCache(FrozenViT(FrozenViTConfig(encoder="vit_small_patch14_dinov2"), 2).eval(), None)
    (known, labels), (seen, truth) = _read(encoder, source, SOURCE_FRAMES), _read(encoder, target, TARGET_FRAMES)
    ids = np.stack([resize_labels(each, known.shape[1:3]) for each in labels])
    control, centered = _head(known, ids), seen - seen.mean((0, 1, 2)) + known.mean((0, 1, 2))
    heads = {
        CONTROL: (control, seen),
        "centered": (control, centered),
        "self-trained": (_head(seen, _segment(control, centered, seen.shape[1:3])), seen),
        "half the source": (_head(known[::2], ids[::2]), seen),
    }
    masks = {name: _segment(*each, truth.shape[1:]) for name, each in heads.items()}
    with atomic_path(file) as temporary, temporary.open("wb") as opened:
        np.savez_compressed(opened, truth=truth, **masks)
