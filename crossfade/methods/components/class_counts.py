"""Per-class sums over label maps, computed on the labels' device.

`torch.bincount` is not used, because it makes the host wait for a GPU and has no deterministic form with weights.
"""

from torch import Tensor


def class_sums(labels: Tensor, values: Tensor, num_classes: int) -> Tensor:
    """Sum `values` (B, H, W) over the pixels of each class in `labels` (B, H, W); returns (B, K) in their dtype.

    Ignored pixels (255) are left out.
    """
    # Each row has its own bins, so that few threads of a GPU add to the same number and float32 stays accurate.
    rows = values.new_zeros(*labels.shape[:2], num_classes + 1)
    return rows.scatter_add_(2, labels.clamp(max=num_classes), values).sum(1)[:, :num_classes]


def class_counts(labels: Tensor, num_classes: int) -> Tensor:
    """Count the pixels of each class in `labels` (B, H, W), without ignored ones; returns (B, K) int64."""
    return class_sums(labels, labels.new_ones(()).expand_as(labels), num_classes)
