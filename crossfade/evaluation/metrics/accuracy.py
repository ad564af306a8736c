"""Accuracy against labels: mean IoU, IoU by class and pixel accuracy, all derived from one confusion matrix."""

from typing import ClassVar, final

from crossfade.data.confusion import ConfusionMatrix
from crossfade.evaluation.metrics.base import Metric, Need, Number, Result, Sample


class ConfusionMetric(Metric):
    """The base class of metrics that are derived from the confusion matrix of all labeled frames."""

    needs: ClassVar[frozenset[Need]] = frozenset({"label"})

    def reset(self) -> None:
        """Clear the confusion matrix."""
        self.matrix = ConfusionMatrix(self.num_classes)

    def update(self, sample: Sample) -> None:
        """Add the pixels of a labeled frame."""
        self.matrix.counts += sample.confusion


@final
class MeanIoU(ConfusionMetric):
    """Mean IoU over the classes that occur in the ground truth, excluding the unscored ones.

    >>> import torch
    >>> metric = MeanIoU(["road", "car", "sky"])
    >>> metric.update(Sample(3, prediction=torch.tensor([[0, 0, 1, 1]]), label=torch.tensor([[0, 1, 1, 1]])))
    >>> round(metric.compute(), 4)  # road: 1 / 2, car: 2 / 3
    0.5833
    """

    name, title = "miou", "mIoU"

    def compute(self) -> float:
        """Return the mIoU in [0, 1], or nan if no frame was labeled."""
        return self.matrix.miou(leave_out=self.unscored)

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare the mIoU column, which is shown even on narrow terminals."""
        return (Number(cls.name, cls.name, cls.title, brief=True),)


@final
class MeanIoUOverOtherClasses(ConfusionMetric):
    """Mean IoU over the sets of classes that other publications average over; see `ConfusionMatrix.iou`."""

    name, title = "miou_over", "mIoU over other classes"

    def compute(self) -> dict[str, Result]:
        """Return the mIoU in [0, 1] over labeled or predicted classes ("either") and over all classes ("all")."""
        return {"either": self.matrix.miou("either", self.unscored), "all": self.matrix.miou("all", self.unscored)}

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare the mIoU variants "either" and "all" for comparison.csv and MLflow; the report does not show them."""
        return (
            Number("miou_over_either", "miou_over.either", "mIoU over labeled or predicted classes", tables=()),
            Number("miou_over_all", "miou_over.all", "mIoU over all classes", tables=()),
        )


@final
class ClassIoU(ConfusionMetric):
    """IoU of each class."""

    name, title = "iou", "IoU"

    def compute(self) -> dict[str, Result]:
        """Return the IoU in [0, 1] by class name; it is nan for a class that is absent from the ground truth."""
        return dict(zip(self.classes, self.matrix.iou().tolist(), strict=True))

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare no columns: the classes depend on the domain pair, and the report has a separate table for them."""
        return ()


@final
class PixelAccuracy(ConfusionMetric):
    """Fraction of the labeled pixels whose predicted class is right."""

    name, title = "pixel_accuracy", "pixels"

    def compute(self) -> float:
        """Return the pixel accuracy in [0, 1], or nan if no frame was labeled."""
        return self.matrix.pixel_accuracy()
