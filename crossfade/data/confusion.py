"""The confusion matrix, and the IoU and pixel accuracy that are derived from it."""

from collections.abc import Sequence
from typing import Literal, final

import torch
from torch import Tensor

from crossfade.data.label_space import IGNORE

Presence = Literal["truth", "either", "all"]


def count_pixels(prediction: Tensor, label: Tensor, num_classes: int) -> Tensor:
    """Compute the confusion matrix of a prediction, ignoring pixels whose label is 255.

    Both inputs hold class ids in [0, K), of any integer type and shape. The result is (K, K) int64 on the CPU, with row
    = label and column = prediction.

    Raises:
        ValueError: the shapes differ, or a counted pixel has an id outside [0, K).
    """
    if prediction.shape != label.shape:
        raise ValueError(f"prediction {tuple(prediction.shape)} and label {tuple(label.shape)} differ in shape")
    counted = label != IGNORE
    rows, columns = label[counted].long(), prediction[counted].long()
    for name, ids in (("the label", rows), ("the prediction", columns)):
        if ids.numel() and not (int(ids.min()) >= 0 and int(ids.max()) < num_classes):
            raise ValueError(f"{name} has a class id outside 0..{num_classes - 1}")
    counts = torch.bincount(rows * num_classes + columns, minlength=num_classes**2)
    return counts.view(num_classes, num_classes).cpu()


@final
class ConfusionMatrix:
    """Pixel counts by (labeled class, predicted class), accumulated over any number of images.

    Attributes:
        counts: (K, K) int64 on the CPU; row = label, column = prediction.

    >>> matrix = ConfusionMatrix(2)
    >>> matrix.update(prediction=torch.tensor([0, 0, 1, 1]), label=torch.tensor([0, 1, 1, 255]))
    >>> matrix.counts.tolist(), matrix.miou()
    ([[1, 0], [1, 1]], 0.5)
    """

    def __init__(self, num_classes: int) -> None:
        self.counts = torch.zeros(num_classes, num_classes, dtype=torch.int64)

    @property
    def num_classes(self) -> int:
        """Return the number of classes, K."""
        return self.counts.shape[0]

    @property
    def pixels(self) -> int:
        """Return the number of counted pixels."""
        return int(self.counts.sum())

    def update(self, prediction: Tensor, label: Tensor) -> None:
        """Add the pixels of an image or a batch; see `count_pixels` for the arguments and errors."""
        self.counts += count_pixels(prediction, label, self.num_classes)

    def iou(self, present: Presence = "truth") -> Tensor:
        """Return the IoU of each class, TP / (TP + FP + FN): (K,) float64 in [0, 1], nan for absent classes.

        Args:
            present: which classes count as present. "truth": those in the ground truth, so that all recipes are
                averaged over the same classes, as in VSPW and DTERN; predicting an absent class still lowers the IoU of
                the true class. "either": those in the ground truth or the prediction, as in the scripts of ADVENT,
                TMANet and DAVSS; a class that is only predicted scores 0. "all": every class, as in ETC's script; a
                class that never occurs scores 0.
        """
        hits = self.counts.diagonal().double()
        labeled, predicted = self.counts.sum(1).double(), self.counts.sum(0).double()
        union = labeled + predicted - hits
        shown = {"truth": labeled > 0, "either": union > 0, "all": (labeled.sum() > 0).expand_as(hits)}[present]
        return torch.where(shown, hits / union.clamp(min=1), torch.full_like(hits, torch.nan))

    def miou(self, present: Presence = "truth", leave_out: Sequence[int] = ()) -> float:
        """Return the mean IoU over the present classes, in [0, 1], or nan if nothing was counted.

        Args:
            present: see `iou`.
            leave_out: ids of classes that the mean leaves out; their pixels still count as errors of other classes (the
                published SYNTHIA protocol drops "fence" in this way).
        """
        iou = self.iou(present)
        iou[list(leave_out)] = torch.nan
        return float(iou.nanmean())

    def pixel_accuracy(self) -> float:
        """Return the fraction of counted pixels that are classified correctly, or nan if nothing was counted."""
        return float(self.counts.diagonal().sum()) / self.pixels if self.pixels else float("nan")
