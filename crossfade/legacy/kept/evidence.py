"""The label-free scores of two models that earlier programs compare; `crossfade.adaptation.compare` replaces them."""

import logging
import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Self

import torch
from torch import Tensor

from crossfade.adaptation.verdict import Verdict
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import ClipDataset
from crossfade.data.spacing import spread_evenly
from crossfade.data.transforms.target_style import match_histograms
from crossfade.errors import UserError
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import best_classes, resized_labels, upsample
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair

_log = logging.getLogger(__name__)

REFERENCE_MODEL = "street-dinov2"
"""The larger model whose predictions for the target both models are compared with."""
REFERENCE_HEIGHT = 480
"""The height in pixels at which it reads frames."""
MAX_COMPARED_FRAMES = 24
"""The largest number of frames of each domain."""
BATCH, BATCH_PIXELS = 8, 8 * 384 * 512
"""The largest number of frames, and of their pixels, in a forward pass."""
MIN_CLASS_SHARE = 0.005
"""The share of the source model's pixels from which on a class counts in `evidence`."""

SCORES = {
    "reference": "agreement with a larger model",
    "source": "mIoU on source frames in the colors of the video",
}
"""The scores of `evidence` that can decide; the first that is known does."""


@dataclass(frozen=True)
class ComparisonFrames:
    """The frames that two models are compared on.

    Attributes:
        target: (N, 3, H, W) float32 RGB in [0, 1], unlabeled.
        source: (M, 3, H, W), labeled frames of the source, each with the colors of a target frame.
        labels: (M, H, W) int64 class ids of `source`, 255 = ignored.
        reference: (N, H, W) a third model's class ids for `target` (see `seen_by`), or None.
    """

    target: Tensor
    source: Tensor
    labels: Tensor
    reference: Tensor | None = None

    def resized(self, size: tuple[int, int]) -> "ComparisonFrames":
        """Resize the frames for a model that reads another size (h, w)."""
        reference = None if self.reference is None else resized_labels(self.reference, size)
        target, source = upsample(self.target, size), upsample(self.source, size)
        return ComparisonFrames(target, source, resized_labels(self.labels, size), reference)

    @torch.inference_mode()
    def seen_by(self, network: VideoNetwork, start: VideoNetwork | None = None, height: int = REFERENCE_HEIGHT) -> Self:
        """Add a third model's predictions for the target frames as the reference.

        Args:
            network: that model, in eval mode and on the frames' device, with the same classes.
            start: the source model. Pixels where it predicts a class that the third model lacks are ignored.
            height: to which frames are resized for the third model, in pixels; the aspect ratio stays.
        """
        size = self.target.shape[-2], self.target.shape[-1]
        enlarged = height, round(height * size[1] / size[0])
        labels = []
        for frame in self.target.split(1):
            seen = [_segmented(network, upsample(frame, enlarged), size)]
            if start is not None and network.frame.unknown:
                seen.append(_segmented(start, frame, size))
            unknown = torch.isin(torch.stack(seen), torch.tensor(network.frame.unknown, device=frame.device)).any(0)
            labels.append(seen[0].masked_fill(unknown, IGNORE))
        return replace(self, reference=torch.cat(labels))


def comparison_frames(
    pair: DomainPair, device: torch.device | str = "cpu", reference: bool = True, start: VideoNetwork | None = None
) -> ComparisonFrames:
    """Read frames of a pair for `view`, spread evenly over both sides; no label of the target is read.

    Args:
        pair: has a labeled source.
        reference: label them with the third model, too. Where it cannot be downloaded or knows no class of the pair,
            the frames have no such labels, and a warning says so.
        start: see `ComparisonFrames.seen_by`.

    Raises:
        UserError: the pair has no source, or a frame cannot be read.
    """
    if pair.source is None:
        raise UserError(f"the pair {pair.name} has no labeled source, without which two models cannot be compared")
    source, target, count = pair.source, pair.target, MAX_COMPARED_FRAMES
    labeled, unlabeled = ClipDataset(source, labels=True), ClipDataset(target)
    clips = [labeled[k] for k in spread_evenly(range(len(labeled)), count)]
    images = torch.cat([unlabeled[k].now for k in spread_evenly(range(len(unlabeled)), count)])
    recolored = match_histograms(torch.cat([c.frames for c in clips]), images[torch.arange(len(clips)) % len(images)])
    labels = torch.cat([clip.labels_now for clip in clips])
    frames = ComparisonFrames(images.to(device), recolored[:, -1].to(device), labels.to(device))
    if not reference:
        return frames
    try:
        network = with_classes(load_model(model_path(REFERENCE_MODEL)), target.label_space, partly=True)
    except UserError as error:
        _log.warning("models are compared without '%s', because %s", REFERENCE_MODEL, error)
        return frames
    return frames.seen_by(network.to(device), start=start, height=REFERENCE_HEIGHT)


@dataclass(frozen=True)
class View:
    """The predictions and label-free scores of one model; see `view`.

    Attributes:
        labels: (N, h, w) class ids of the target frames, at the stride of the model.
        shares: (K,) the classes' shares of them.
        entropy, information, mirrored, source: the scores that `evidence` compares.
        agreement: pixels of the target frames by the third model's label and by the model's own; None where there is no
            third model.
    """

    labels: Tensor
    shares: Tensor
    entropy: float
    information: float
    mirrored: float
    source: float
    agreement: ConfusionMatrix | None = None


def evidence(before: View, after: View) -> dict[str, float]:
    """Compare an adapted model with the one it started from, which has the same classes.

    Returns:
        Changes from start to adapted, each 0 between two equal models. "change": the share of the target's pixels that
        have another label, in [0, 1]. "classes": over the classes that the start model sees, minus the mean share of
        their pixels that the adapted model gives up, in [-1, 0]. "entropy": mean entropy of a pixel relative to log K.
        "information": mutual information of pixels and classes in nats (high when classes are diverse and pixels
        certain). "mirrored": share of pixels with the same label when the frame is mirrored. "source": mIoU on source
        frames in the colors of the target. "reference", where a third model has labeled the frames: mIoU against these
        labels, over the classes that both it and the start model see, if there are any.
    """
    seen = before.shares > MIN_CLASS_SHARE
    kept = (after.shares[seen] / before.shares[seen]).clamp(max=1)
    found = {
        "change": float((resized_labels(before.labels, after.labels.shape[-2:]) != after.labels).float().mean()),
        "classes": float(kept.mean()) - 1.0,
        "entropy": after.entropy - before.entropy,
        "information": after.information - before.information,
        "mirrored": after.mirrored - before.mirrored,
        "source": after.source - before.source,
    }
    if before.agreement is not None and after.agreement is not None:
        disputed = _disputed(before.agreement)
        if len(disputed) < len(before.shares):
            found["reference"] = after.agreement.miou(leave_out=disputed) - before.agreement.miou(leave_out=disputed)
    return found


@torch.inference_mode()
def view(network: VideoNetwork, frames: ComparisonFrames) -> View:
    """Segment the frames, which are on the device of the network, without what a temporal module adds."""
    size, classes = (frames.target.shape[-2], frames.target.shape[-1]), network.frame.num_classes
    count = max(1, min(BATCH, BATCH_PIXELS // math.prod(size)))
    labels, entropies, marginals, mirrored = [], [], [], []
    agreement, source = ConfusionMatrix(classes), ConfusionMatrix(classes)
    for k, batch in enumerate(frames.target.split(count)):
        logits = network.frame(batch).logits
        if frames.reference is not None:
            seen = frames.reference[k * count : (k + 1) * count]
            agreement.update(best_classes(network.enlarged(logits, size)), seen)
        probabilities = logits.float().softmax(1)
        flipped = best_classes(network.frame(batch.flip(-1)).logits.flip(-1))
        labels.append(best_classes(probabilities))
        mirrored.append((labels[-1] == flipped).float().flatten())
        entropies.append(torch.special.entr(probabilities).sum(1).flatten())
        marginals.append(probabilities.permute(1, 0, 2, 3).flatten(1))
    marginal, entropy = torch.cat(marginals, 1).mean(1), float(torch.cat(entropies).mean())
    found = torch.cat(labels)
    for batch, truth in zip(frames.source.split(count), frames.labels.split(count), strict=True):
        source.update(_segmented(network, batch, size), truth)
    return View(
        found,
        torch.bincount(found.flatten(), minlength=classes) / found.numel(),
        entropy / math.log(classes),
        float(torch.special.entr(marginal).sum()) - entropy,
        float(torch.cat(mirrored).mean()),
        source.miou(),
        None if frames.reference is None else agreement,
    )


def _segmented(network: VideoNetwork, frames: Tensor, size: tuple[int, int]) -> Tensor:
    """Segment each of the frames (B, 3, h, w) by itself, and return class ids (B, *size)."""
    return best_classes(network.enlarged(network.frame(frames).logits, size))


def _disputed(matrix: ConfusionMatrix) -> list[int]:
    """List the classes that at most one of two models predicts, where neither is known to be right."""
    shares = torch.minimum(matrix.counts.sum(0), matrix.counts.sum(1)) / matrix.pixels
    return [k for k, share in enumerate(shares.tolist()) if share <= MIN_CLASS_SHARE]


def decide(evidence: Mapping[str, float]) -> Verdict:
    """Decide without labels whether an adapted model should replace its source model.

    It should if it agrees more with the larger model. If there is none, the labeled source frames decide.
    """
    for name, title in SCORES.items():
        if math.isfinite(change := 100 * evidence.get(name, math.nan)):
            return Verdict.without_labels(change, (f"its {title} changes by {change:+.1f} percentage points",))
    return Verdict.without_labels(0.0, ("nothing is known about the two models",))
