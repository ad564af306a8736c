"""Compares two models: their difference in mIoU, its confidence interval, and the conclusion in words."""

from dataclasses import dataclass

import numpy as np

from crossfade.core.errors import UserError
from crossfade.evaluation.result import Evaluation

NO_DIFFERENCE = "no clear difference"
MIN_JACKKNIFE_VIDEOS = 10
"""With at least this many videos, the jackknife leaves out whole videos, because frames within one are correlated."""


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
        units: the number of frames or videos that the jackknife left out in turn.
        unit: "frames" or "videos".
    """

    gain: float
    margin: float
    units: int
    unit: str

    @property
    def words(self) -> str:
        """The conclusion, from "better" to "worse"; see `in_words`.

        A difference counts as clear if it exceeds half the margin, where its sign is right in 4 of 5 cases.
        """
        return in_words(self.gain, self.margin, abs(self.gain) > self.margin / 2)


def difference(first: Evaluation, second: Evaluation) -> Difference:
    """Compare two models by leaving out each labeled frame, or each video, in turn (the jackknife).

    Consecutive frames are correlated, so the margin is widened by the autocorrelation of their effects.
    Fewer than two labeled frames are a UserError.
    """
    from scipy.stats import t as student_t

    shown = [k for k, (_, pixels) in enumerate(first.by_frame) if pixels[1].any()]  # a label may ignore every pixel
    if len(shown) < 2:
        raise UserError("one labeled frame gives no confidence interval for a difference: label at least two")
    videos, unit = [first.by_frame[k][0] for k in shown], "frames"
    counts = np.stack([[model.by_frame[k][1] for k in shown] for model in (first, second)])
    if len(set(videos)) >= MIN_JACKKNIFE_VIDEOS:
        unit, starts = "videos", np.unique(videos, return_index=True)[1]
        counts = np.add.reduceat(counts, np.sort(starts), axis=1)
    n = counts.shape[1]
    without = _miou_percent(counts.sum(1, keepdims=True) - counts)
    effects = without[0] - without[1]
    effects -= effects.mean()
    alike = max(0.0, float((effects[1:] * effects[:-1]).sum() / max((effects**2).sum(), 1e-12)))
    deviation = np.sqrt((n - 1) / n * (effects**2).sum() * (1 + alike) / (1 - alike))
    margin = float(student_t.ppf(0.95, n - 1) * deviation)  # A two-sided 90% interval ends at the 95% quantile.
    return Difference(100 * (first.metrics["miou"] - second.metrics["miou"]), margin, n, unit)


def _miou_percent(counts: np.ndarray) -> np.ndarray:
    """Compute mIoU in percent from the (…, 3, K) counts of `Evaluation.by_frame`, over the classes in the labels."""
    right, labeled, predicted = np.moveaxis(counts.astype(float), -2, 0)
    iou = np.where(labeled > 0, right / np.maximum(labeled + predicted - right, 1), np.nan)
    return np.asarray(100 * np.nanmean(iou, -1))
