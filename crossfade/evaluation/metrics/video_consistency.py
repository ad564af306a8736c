"""Measure video consistency: whether the prediction stays constant where the ground truth does over C frames.

VC (Miao et al., CVPR 2021) only requires a constant prediction, so predicting one class everywhere scores 1. VEC
(DTERN) also requires it to be correct. Both need labels on C consecutive frames, so sparsely labeled videos have
neither.

VEC is PROVISIONAL: its paper could not be checked and its code was never published. The two definitions here are those
of public re-implementations; do not compare them with published numbers before checking them against the paper.
"""

import math
from dataclasses import dataclass
from typing import final

import torch
from torch import Tensor

from crossfade.data.label_space import IGNORE
from crossfade.evaluation.metrics.base import Metric, Number, Result, Sample

WINDOWS = (8, 16)
"""The window lengths C, in frames."""
MAX_GAP_SECONDS = 0.25
"""Maximum seconds between two labeled frames for them to count as consecutive."""


@final
class VideoConsistency(Metric):
    """Video consistency over windows of C frames: VC requires a constant prediction, and VEC also a correct one.

    A window is C consecutive labeled frames; let g be the pixels whose true class is the same in all of them, and p the
    pixels whose predicted class is.

        VC_C           mean over all windows of all videos that have a g of |g ∧ p| / |g|.
        VC_C (VSPW)    the same as the published script of VSPW computes it: the last window of a video is left out, and
                       255 is a true class like any other.
        VEC_C          mean over the windows of the mean over classes k, of those in either set, of the IoU of
                       {truth = k in all C frames} and {prediction = k in all C frames}.
        VEC_C matrix   mIoU of one confusion matrix over the g of all windows; a prediction that does not stay has no
                       class (so it is wrong, and lowers the IoU of no other class).

    A pixel without a true class (255) in a frame of the window belongs to neither g nor p, except in the VSPW form.
    Memory: three counts for each pixel of the current frame, whatever C is, and the frame before.
    """

    name, title = "video_consistency", "video consistency"
    windows: tuple[int, ...] = WINDOWS

    def reset(self) -> None:
        """Clear the accumulated sums."""
        self._sums = {window: _Sums(self.num_classes) for window in self.windows}
        self._last_of_video = dict.fromkeys(self.windows, math.nan)
        self._before: tuple[str, float] | None = None
        self._run = _Run()

    def update(self, sample: Sample) -> None:
        """Add the next frame of a video, labeled or not.

        Raises:
            ValueError: prediction and label differ in shape, or an id is outside [0, K).
        """
        before, self._before = self._before, (sample.video, sample.time)
        if before is None or before[0] != sample.video or sample.time - before[1] > MAX_GAP_SECONDS:
            self._last_of_video = dict.fromkeys(self.windows, math.nan)
            self._run = _Run()
        if sample.label is None:
            self._run = _Run()
            return
        _ = sample.confusion  # checks shapes and ids, and is counted once for all metrics
        prediction, truth = sample.prediction.flatten().long(), sample.label.flatten().long()
        self._run.extend(prediction, truth)
        for window in self.windows:
            if self._run.frames >= window:
                self._add_window(window, prediction, truth)

    def compute(self) -> dict[str, Result]:
        """Return every variant at every window length, in [0, 1]; nan if there was no full window.

        Returns:
            For each length C: "vc<C>", "vc<C>_vspw", "vec<C>", "vec<C>_matrix", and "windows<C>", the number of windows
            that "vc<C>" is the mean of.
        """
        found: dict[str, Result] = {}
        for window, sums in self._sums.items():
            found[f"vc{window}"] = sums.vc.value
            found[f"vc{window}_vspw"] = sums.vc_vspw.value
            found[f"vec{window}"] = sums.vec.value
            found[f"vec{window}_matrix"] = float(_iou(sums.hits, sums.true, sums.predicted)[sums.true > 0].mean())
            found[f"windows{window}"] = sums.vc.count
        return found

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare a column for every variant at every window length."""
        forms = {"vc{}": "VC{}", "vc{}_vspw": "VC{} (VSPW)", "vec{}": "VEC{} †", "vec{}_matrix": "VEC{} ‡"}
        return tuple(
            Number(name.format(c), f"{cls.name}.{name.format(c)}", title.format(c), tables=("video",), marked=False)
            for name, title in forms.items()
            for c in cls.windows
        )

    def _add_window(self, window: int, prediction: Tensor, truth: Tensor) -> None:
        """Add the window that ends with this frame."""
        truth_stays, prediction_stays, known = (run >= window for run in self._run.lengths)
        g, p = truth_stays & known, prediction_stays & known
        sums = self._sums[window]
        sums.vc.add(_fraction(g & prediction_stays, g))
        sums.vc_vspw.add(self._last_of_video[window])
        self._last_of_video[window] = _fraction(truth_stays & prediction_stays, truth_stays)

        k = self.num_classes
        true, predicted = torch.bincount(truth[g], minlength=k).cpu(), torch.bincount(prediction[p], minlength=k).cpu()
        hits = torch.bincount(truth[g & p & (truth == prediction)], minlength=k).cpu()
        either = (true + predicted) > 0
        if bool(either.any()):
            sums.vec.add(float(_iou(hits, true, predicted)[either].mean()))
        sums.hits += hits
        sums.true += true
        sums.predicted += torch.bincount(prediction[g & p], minlength=k).cpu()


@final
class _Run:
    """Per-pixel run lengths over the consecutive labeled frames that end at the current one.

    Attributes:
        frames: the number of those frames.
        lengths: (3, P) int32: for how many frames each pixel's ground truth has been constant, its prediction has been
            constant, and it has been labeled.
    """

    def __init__(self) -> None:
        self.frames = 0
        self.lengths = torch.zeros(3, 0)
        self._before: tuple[Tensor, Tensor] | None = None

    def extend(self, prediction: Tensor, truth: Tensor) -> None:
        """Add the next frame; a frame of another size starts a new run."""
        if self._before is None or self._before[0].shape != prediction.shape:
            self.lengths = torch.zeros(3, prediction.numel(), dtype=torch.int32, device=prediction.device)
            self._before, self.frames = (prediction, truth), 0
        unknown = truth == IGNORE
        stays = torch.stack([truth == self._before[1], prediction == self._before[0], ~unknown])
        self.lengths = torch.where(stays, self.lengths + 1, 1)
        self.lengths[2][unknown] = 0
        self._before = prediction, truth
        self.frames += 1


@dataclass
class _Mean:
    """A running mean that ignores nan."""

    total: float = 0.0
    count: int = 0

    def add(self, value: float) -> None:
        if math.isfinite(value):
            self.total += value
            self.count += 1

    @property
    def value(self) -> float:
        return self.total / self.count if self.count else math.nan


class _Sums:
    """Means and pixel counts over the windows of one length."""

    def __init__(self, num_classes: int) -> None:
        self.vc, self.vc_vspw, self.vec = _Mean(), _Mean(), _Mean()
        self.hits, self.true, self.predicted = torch.zeros(3, num_classes, dtype=torch.int64)


def _fraction(part: Tensor, whole: Tensor) -> float:
    total = int(whole.sum())
    return int(part.sum()) / total if total else math.nan


def _iou(hits: Tensor, true: Tensor, predicted: Tensor) -> Tensor:
    """Return the IoU by class, (K,) float64; it is 0 for a class that is neither labeled nor predicted."""
    return hits.double() / (true + predicted - hits).clamp(min=1)
