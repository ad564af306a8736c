"""Is an adapted model better than the one it started from? An answer without labels.

No score without labels can be trusted alone: self-training lowers the entropy of right and of wrong predictions, and a
model that sees road everywhere is perfectly steady. `evidence` therefore compares two models in numbers that fail in
different ways, and `decide` estimates the gain in mIoU by a weighted sum of a few of them. `python -m
benchmarks.verdict` fits it to adaptations whose true gain is known, and counts how often it is right on other targets.

Where a larger third model has labeled the frames, the model that agrees more with it is nearly always the better one:
how much more is then the estimate, and no other number counts.
"""

import logging
import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Literal, Self

import torch
from torch import Tensor

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import ClipDataset, Domain
from crossfade.data.spacing import spread_evenly
from crossfade.data.transforms.target_style import match_histograms
from crossfade.errors import UserError
from crossfade.evaluation.difference import NO_DIFFERENCE, in_words
from crossfade.io.files import read_json
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.base import best_classes, resized_labels, upsample
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.validation import Section, validated

_log = logging.getLogger(__name__)

THIRD_MODEL = "street-dinov2"
"""The larger model, with whose labels of the target both are compared."""
THIRD_HEIGHT = 480
"""Pixels of the height to which frames are resized for it."""
COMPARED = 24
"""The largest number of frames of each domain."""
BATCH, BATCH_PIXELS = 8, 8 * 384 * 512
"""The largest number of frames, and of their pixels, in a forward pass."""
WATCHED = 0.005
"""Smallest share of the start model's pixels with which a class counts in "classes"."""

FILE = Path(__file__).with_name("verdict.json")
"""The estimator that `benchmarks.verdict` has fitted."""
WITH_REFERENCE = FILE.with_name("verdict_with_reference.json")
"""The estimator for frames that a third model has labeled."""
CLEAR = 0.5
"""A smaller estimated difference, in points of mIoU, is not clear."""
WEIGHTY = 0.1
"""A score that moves the estimate by fewer points is no reason."""
ALIKE = 0.01
"""Share of pixels with another label below which two models hardly differ."""
REASONS = {
    "change": ("it sees parts of the video differently, which mostly pays", "it sees the video as the start model"),
    "mirrored": ("it sees mirrored frames the same way", "it sees mirrored frames differently"),
    "source": ("it segments labeled frames in the colors of the video well", "it makes more errors on labeled frames"),
}
"""The scores that count, and what is said of each when it speaks for and against the adapted model."""
REFERENCE = {
    "reference": ("a larger model sees the video more as it does", "a larger model sees the video less as it does")
}
"""The same where a third model has labeled the frames."""

Answer = Literal["better", "no clear difference", "worse"]


@dataclass(frozen=True)
class ComparisonFrames:
    """The frames that two models are compared on.

    Attributes:
        target: (N, 3, H, W) float32 RGB in [0, 1], unlabeled.
        source: (M, 3, H, W), labeled frames of the source, each with the colors of a target frame.
        labels: (M, H, W) int64 class ids of `source`, 255 = ignored.
        reference: the same of `target`, as a third model sees it, see `seen_by`; None: without one.
    """

    target: Tensor
    source: Tensor
    labels: Tensor
    reference: Tensor | None = None

    def resized(self, size: tuple[int, int]) -> "ComparisonFrames":
        """The same for a model that reads frames of another size (h, w)."""
        reference = None if self.reference is None else resized_labels(self.reference, size)
        target, source = upsample(self.target, size), upsample(self.source, size)
        return ComparisonFrames(target, source, resized_labels(self.labels, size), reference)

    @torch.inference_mode()
    def seen_by(self, network: VideoNetwork, start: VideoNetwork | None = None, height: int = THIRD_HEIGHT) -> Self:
        """The same frames with a third model's labels, to compare the two models with.

        Args:
            network: that model, in eval mode and on the frames' device, with the same classes.
            start: the model before the adaptation. Where it sees a class that the third model does not know, that one
                has no say; None: it knows all of them.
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
    return frames_of(pair.source, pair.target, COMPARED, device, reference, start)


def frames_of(
    source: Domain,
    target: Domain,
    count: int,
    device: torch.device | str = "cpu",
    reference: bool = True,
    start: VideoNetwork | None = None,
) -> ComparisonFrames:
    """As `comparison_frames`, of at most `count` frames each of a labeled and of an unlabeled domain."""
    labeled, unlabeled = ClipDataset(source, labels=True), ClipDataset(target)
    clips = [labeled[k] for k in spread_evenly(range(len(labeled)), count)]
    images = torch.cat([unlabeled[k].now for k in spread_evenly(range(len(unlabeled)), count)])
    recolored = match_histograms(torch.cat([c.frames for c in clips]), images[torch.arange(len(clips)) % len(images)])
    labels = torch.cat([clip.labels_now for clip in clips])
    frames = ComparisonFrames(images.to(device), recolored[:, -1].to(device), labels.to(device))
    if not reference:
        return frames
    try:
        network = with_classes(load_model(model_path(THIRD_MODEL)), target.label_space, partly=True)
    except UserError as error:
        _log.warning("models are compared without '%s', because %s", THIRD_MODEL, error)
        return frames
    return frames.seen_by(network.to(device), start=start, height=THIRD_HEIGHT)


@dataclass(frozen=True)
class View:
    """What one model makes of the frames, see `view`.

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
    seen = before.shares > WATCHED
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
    """Class ids (B, *size) of frames (B, 3, h, w), each segmented by itself."""
    return best_classes(network.enlarged(network.frame(frames).logits, size))


def _disputed(matrix: ConfusionMatrix) -> list[int]:
    """The classes that only one of two models sees, or neither: which of them is right cannot be known."""
    shares = torch.minimum(matrix.counts.sum(0), matrix.counts.sum(1)) / matrix.pixels
    return [k for k, share in enumerate(shares.tolist()) if share <= WATCHED]


class Estimator(Section):
    """A linear model of the gain in points of mIoU, which is 0 for two equal models.

    Attributes:
        margin: the true gain, if it is below ten points, is within so many points of the estimate in nine of ten cases.
        scores: score → the points that one unit of it adds, at least 0.
        clear: the estimated gain above which a model is called better.
    """

    margin: float
    scores: dict[str, float]
    clear: float = CLEAR

    def contributions(self, evidence: Mapping[str, float]) -> dict[str, float]:
        """The points that each score adds to the estimated gain."""
        known = counted(evidence)
        return {name: weight * known[name] for name, weight in self.scores.items()}


def counted(evidence: Mapping[str, float]) -> dict[str, float]:
    """The scores as they count: seeing mirrored frames the same way proves nothing, seeing them differently does."""
    if "reference" in evidence:
        return {"reference": evidence["reference"]}
    return {name: min(evidence[name], 0.0) if name == "mirrored" else evidence[name] for name in REASONS}


@dataclass(frozen=True)
class Verdict:
    """The answer.

    Attributes:
        answer: "better", "no clear difference" or "worse", for programs; `words` is for people.
        gain: estimated difference in mIoU between the adapted model and its start model, in points.
        margin: see Estimator.
        reasons: one to three, the weightiest first.
    """

    answer: Answer
    gain: float
    margin: float
    reasons: tuple[str, ...]

    @property
    def words(self) -> str:
        """The answer, with "probably" where the gain is within the margin."""
        return in_words(self.gain, self.margin, self.answer != NO_DIFFERENCE)

    @property
    def points(self) -> str:
        """The estimated gain with its margin, "+2.5 ± 3.6"."""
        return f"{self.gain:+.1f} ± {self.margin:.1f}"

    @property
    def deploy(self) -> bool:
        """Whether the adapted model should replace its start model."""
        return self.answer == "better"


@cache
def estimator(with_reference: bool = False) -> Estimator:
    """The fitted estimator; with or without a third model's labels."""
    file = WITH_REFERENCE if with_reference else FILE
    return validated(Estimator, read_json(file), file.name)


def decide(evidence: Mapping[str, float], known: Estimator | None = None) -> Verdict:
    """Decide whether an adapted model should replace its start model, by default with the fitted estimator."""
    known = known or estimator("reference" in evidence)
    contributions = known.contributions(evidence)
    gain = sum(contributions.values())
    answer: Answer = "better" if gain > known.clear else "worse" if gain < -CLEAR else "no clear difference"
    parts = sorted(contributions.items(), key=lambda part: -abs(part[1]))
    against = answer != "better"
    reasons = [
        (REASONS | REFERENCE)[name][against] for name, points in parts if (-points if against else points) > WEIGHTY
    ]
    if not reasons:
        alike = evidence["change"] < ALIKE
        reasons = ["the two models hardly differ" if alike else "the estimated difference is too small to be sure of"]
    return Verdict(answer, gain, known.margin, tuple(reasons[:3]))
