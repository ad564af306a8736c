"""Compares two models: their difference in mIoU, its confidence interval, and the conclusion in words."""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from crossfade.core.errors import UserError
from crossfade.evaluation.frames import ByFrame
from crossfade.evaluation.result import Evaluation

NO_DIFFERENCE = "no clear difference"
MIN_CLIPS = 5
"""With fewer clips, the interval of whole clips would be too wide to say anything, and frames are left out instead."""


def in_words(gain: float, margin: float, clear: bool) -> str:
    """Put a difference into words: "better", "probably better", "no clear difference", "probably worse" or "worse".

    A `gain` above 0 favors the first model; `margin` is half the width of its 90% confidence interval.
    """
    if not clear:
        return NO_DIFFERENCE
    words = "better" if gain > 0 else "worse"
    return words if abs(gain) > margin else f"probably {words}"


def sentence(first: str, words: str, second: str) -> str:
    """Combine the result of `in_words` with the names of both models into a sentence without a final period."""
    return f"{first} is {'not clearly better or worse' if words == NO_DIFFERENCE else words} than {second}"


@dataclass(frozen=True)
class Difference:
    """The difference in mIoU between two models that were scored on the same labeled frames.

    Attributes:
        gain: in points; above 0, the first model is better.
        margin: half the width of the 90% confidence interval of `gain`, in points.
        units: the number of frames or clips that the jackknife left out in turn.
        unit: "frames" or "clips".
    """

    gain: float
    margin: float
    units: int
    unit: str

    @property
    def words(self) -> str:
        """The conclusion: "better" or "worse" if the interval leaves out 0, and otherwise `NO_DIFFERENCE`."""
        return in_words(self.gain, self.margin, abs(self.gain) > self.margin)


def difference(first: Evaluation, second: Evaluation) -> Difference:
    """Compare two models as `paired_difference` does."""
    return paired_difference([first.by_frame], [second.by_frame])


def paired_difference(first: Sequence[ByFrame], second: Sequence[ByFrame]) -> Difference:
    """Compare two models, each trained with the same seeds, by leaving out each clip in turn (the jackknife).

    Neighbors are correlated, so the margin is widened by the autocorrelation of their effects, and with several seeds
    by the spread over these. Fewer than two labeled frames are a UserError.
    """
    from scipy.stats import t as student_t

    shown = [k for k, (_, pixels) in enumerate(first[0]) if pixels[1].any()]  # a label may ignore every pixel
    if len(shown) < 2:
        raise UserError("one labeled frame gives no confidence interval for a difference: label at least two")
    clips, unit = [first[0][k][0] for k in shown], "frames"
    counts = np.array([[[frames[k][1] for k in shown] for frames in model] for model in (first, second)])
    if MIN_CLIPS <= len({*clips}) < len(clips):
        unit, starts = "clips", np.unique(clips, return_index=True)[1]
        counts = np.add.reduceat(counts, np.sort(starts), axis=2)
    n, total = counts.shape[2], counts.sum(2, keepdims=True)
    gains = np.subtract(*miou_percent(total))[:, 0]
    effects = np.subtract(*miou_percent(total - counts)).mean(0)
    effects -= effects.mean()
    alike = max(0.0, float((effects[1:] * effects[:-1]).sum() / max((effects**2).sum(), 1e-12)))
    # A two-sided 90% interval ends at the 95% quantile.
    margin = student_t.ppf(0.95, n - 1) * np.sqrt((n - 1) / n * (effects**2).sum() * (1 + alike) / (1 - alike))
    if len(gains) > 1:
        margin = np.hypot(margin, student_t.ppf(0.95, len(gains) - 1) * gains.std(ddof=1) / np.sqrt(len(gains)))
    return Difference(float(gains.mean()), float(margin), n, unit)


def miou_percent(counts: np.ndarray) -> np.ndarray:
    """Compute mIoU in percent from the (…, 3, K) counts of `Evaluation.by_frame`, over the classes in the labels."""
    right, labeled, predicted = np.moveaxis(counts.astype(float), -2, 0)
    iou = np.where(labeled > 0, right / np.maximum(labeled + predicted - right, 1), np.nan)
    return np.asarray(100 * np.nanmean(iou, -1))
