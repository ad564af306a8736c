"""How often a verdict from a few test frames is right: ``python -m benchmarks.verdicts --domains DIR --work DIR``.

For each pair, linear heads on DINOv2-small segment the target once, and their masks are stored. Test sets are then
drawn from these frames, and each verdict is compared with the gain on all of them.
"""

import argparse
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np
import torch
import torch.nn.functional as F
from sklearn.linear_model import LogisticRegression

from benchmarks.domain_sets import LabeledSet, add_arguments, find_sets
from benchmarks.pairs import PAIRS
from crossfade.cli.command import run
from crossfade.core.files import atomic_path
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import fitted_size, resize_frame, resize_labels
from crossfade.data.label_space import IGNORE
from crossfade.evaluation.difference import NO_DIFFERENCE, miou_percent, paired_difference
from crossfade.media.images import read_image
from crossfade.models.frame.frozen_vit import FrozenViT, FrozenViTConfig
from crossfade.models.frozen.features import FeatureCache

PANEL = ("city", "dirt", "corridor", "people", "rooms", "desk", "eyes", "mito", "gates")
SIZE, SOURCE_FRAMES, TARGET_FRAMES, PATCHES = (224, 288), 24, 90, 6000
CONTROL, DRAWS = "control", 200


def _read(encoder: FeatureCache, frames: LabeledSet, count: int) -> tuple[np.ndarray, np.ndarray]:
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


def store_masks(source: LabeledSet, target: LabeledSet, file: Path) -> None:
    """Write the target's labels, and the masks of a control and of three models that differ from it."""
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


def _counts(truth: np.ndarray, masks: np.ndarray) -> np.ndarray:
    """Count each frame's right, labeled and predicted pixels of each class, (N, 3, K), as an evaluation does."""
    parts = (
        (own[own == found], own[own != IGNORE], found[own != IGNORE]) for own, found in zip(truth, masks, strict=True)
    )
    return np.array([[np.bincount(ids, minlength=256)[:IGNORE] for ids in each] for each in parts])


def _draws(count: int, frames: int, length: int) -> Iterator[np.ndarray]:
    """Draw test sets of so many frames, in clips of a length."""
    chance = np.random.default_rng(0)
    for _ in range(DRAWS):
        clips = np.sort(chance.choice(count // length, frames // length, replace=False))
        yield (length * clips[:, None] + np.arange(length)).ravel()


def simulate(file: Path, frames: int, length: int) -> tuple[float, float, float]:
    """Return the shares of the draws whose interval covers the gain, and that name the worse or the better model."""
    with np.load(file) as stored:
        counts = {name: _counts(stored["truth"], stored[name]) for name in stored if name != "truth"}
    shown = sum(each.sum((0, 1)) for each in counts.values()) > 0
    control, outcomes = counts.pop(CONTROL)[..., shown], []
    for model in (each[..., shown] for each in counts.values()):
        gain = float(miou_percent(model.sum(0)) - miou_percent(control.sum(0)))
        for drawn in _draws(len(model), frames, length):
            found = paired_difference(*([[(str(k // length), each[k]) for k in drawn]] for each in (model, control)))
            is_clear, is_right = found.words != NO_DIFFERENCE, found.gain * gain > 0
            outcomes.append((abs(found.gain - gain) <= found.margin, is_clear and not is_right, is_clear and is_right))
    covered, wrong, right = np.mean(outcomes, 0)
    return covered, wrong, right


def main(words: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pairs", nargs="*", default=PANEL, help="pairs with a source")
    add_arguments(parser)
    options = parser.parse_args(words)
    sets, files = find_sets(options), {name: options.work / f"{name}.npz" for name in options.pairs}
    for name, file in files.items():
        if not file.is_file():
            store_masks(sets[str(PAIRS[name].source)], sets[PAIRS[name].target], file)
    print("| test frames | covered | on the worst pair | worse model named | better model named |")
    print("|---|---:|---:|---:|---:|")
    for frames, length in ((10, 1), (30, 1), (10, 5), (30, 5)):
        found = {name: simulate(file, frames, length) for name, file in files.items()}
        (covered, wrong, right), worst = np.mean([*found.values()], 0), min(found, key=found.__getitem__)
        title = f"{frames}, in clips of {length}" if length > 1 else f"{frames}, scattered"
        print(f"| {title} | {covered:.1%} | {found[worst][0]:.0%} ({worst}) | {wrong:.1%} | {right:.0%} |")


if __name__ == "__main__":
    sys.exit(run(main, "error"))
