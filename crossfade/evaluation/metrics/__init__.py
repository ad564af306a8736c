"""The metrics that an evaluation computes.

The evaluator updates every metric in `METRICS` with every frame and stores its result under its name in the run's
metrics. The report, comparison.csv and MLflow show the values. `examples/new_metric.py` shows how to add a metric.
"""

from crossfade.core.registry import load_classes
from crossfade.evaluation.metrics.base import Metric, Motion, Number, Sample

_CLASSES = {
    "miou": "accuracy.MeanIoU",
    "miou_over": "accuracy.MeanIoUOverOtherClasses",
    "iou": "accuracy.ClassIoU",
    "pixel_accuracy": "accuracy.PixelAccuracy",
    "temporal_consistency": "temporal_consistency.TemporalConsistency",
    "video_consistency": "video_consistency.VideoConsistency",
    "label_free": "label_free.LabelFreeScores",
}

METRICS = load_classes(__name__, _CLASSES, Metric)  # type: ignore[type-abstract]
"""Metric classes by name, in the order of a run's metrics."""

__all__ = ["METRICS", "Metric", "Motion", "Number", "Sample"]
