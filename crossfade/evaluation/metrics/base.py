"""The interface of a metric, its per-frame input, and the description of its columns in reports."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, ClassVar, Literal

from torch import Tensor

from crossfade.data.confusion import count_pixels
from crossfade.media.optical_flow.field import OpticalFlow

Need = Literal["label", "logits", "motion"]
Direction = Literal["max", "min"]
TableName = Literal["results", "results without labels", "temporal", "video", "gap", "speed"]

Result = float | int | str | None | Mapping[str, "Result"]
"""The result of a metric: a number (nan if nothing was measured), or a mapping of named values."""


@dataclass(frozen=True)
class Motion:
    """The predictions for two consecutive frames and the optical flow between them, all at one resolution.

    Attributes:
        current: (1, h, w) int64 predicted class ids of this frame.
        previous: (1, h, w) int64 predicted class ids of the frame before.
        backward: optical flow current → previous, or None if it is unknown.
        forward: optical flow previous → current, or None if it is unknown.
        source: where the optical flow comes from: "exact" or the name of an estimator.
    """

    current: Tensor
    previous: Tensor
    backward: OpticalFlow | None
    forward: OpticalFlow | None
    source: str


@dataclass(frozen=True)
class Sample:
    """One video frame with everything that metrics may use: prediction, label, logits and motion.

    Attributes:
        num_classes: the number of classes, K.
        prediction: (1, H, W) int64 predicted class ids in [0, K), on the CPU, at the size of the label.
        label: (1, H, W) int64 class ids in [0, K) or 255 (ignored), on the CPU; None if the frame is not labeled.
        logits: (1, K, h, w) at the network's output resolution, on its device; None if they are not available.
        motion: the link to the previous frame; None for the first frame of a video or without any optical flow.
        video: name of the video, unique within an evaluation.
        index: number of the frame in its video, from 0.
        time: seconds since the video began.
    """

    num_classes: int
    prediction: Tensor
    label: Tensor | None = None
    logits: Tensor | None = None
    motion: Motion | None = None
    video: str = ""
    index: int = 0
    time: float = 0.0

    @cached_property
    def confusion(self) -> Tensor:
        """Return the frame's confusion matrix, (K, K) int64 with row = label; it is cached for all metrics.

        Raises:
            ValueError: the frame has no label, the shapes differ, or an id is outside [0, K).
        """
        if self.label is None:
            raise ValueError("a frame without a label has no confusion matrix")
        device = self.label.device if self.logits is None else self.logits.device
        return count_pixels(self.prediction.to(device), self.label.to(device), self.num_classes)


@dataclass(frozen=True)
class Number:
    """Describes one scalar result of a run, and how the report, comparison.csv and MLflow display it.

    Attributes:
        name: its column in comparison.csv; the tracker calls it "eval/<name>".
        path: its place in the run's metrics, keys joined by dots: "temporal_consistency.value".
        title: heading of its column, without the unit.
        unit: "%" for a fraction in [0, 1] that is shown in percent; any other unit is shown as stored.
        direction: whether larger ("max") or smaller ("min") is better.
        tables: tables of the report that show it; comparison.csv and the tracker always have it.
        marked: whether the best recipe is shown in bold; False where a trivial prediction can score best.
        brief: whether it is always printed in the terminal; other columns are printed only if they fit.
        digits: digits after the decimal point.
    """

    name: str
    path: str
    title: str
    unit: str = "%"
    direction: Direction = "max"
    tables: tuple[TableName, ...] = ("results",)
    marked: bool = True
    brief: bool = False
    digits: int = 1

    @property
    def scale(self) -> float:
        """Return the factor by which the stored value is multiplied for display: 100 for percentages, else 1."""
        return 100.0 if self.unit == "%" else 1.0

    def heading(self, with_unit: bool = True) -> str:
        """Return the column heading: the title, "%" for percentages, and an arrow if smaller is better."""
        unit = " %" if with_unit and self.unit == "%" else ""
        return self.title + unit + (" ↓" if self.direction == "min" else "")

    def read(self, metrics: Mapping[str, Any]) -> float | None:
        """Look the value up in a run's metrics; return None if it was not measured."""
        value: Any = metrics
        for key in self.path.split("."):
            value = value.get(key) if isinstance(value, Mapping) else None
        return value


class Metric(ABC):
    """The base class of metrics, which accumulate over frames one at a time.

    A subclass with one number sets `name`, `title`, `unit` and `direction`, and its `compute` returns a float. One that
    measures several returns them by name and overrides `numbers`.

    Attributes:
        name: key of the result in a run's metrics, and of the class in METRICS.
        title: heading of its column in the report, without the unit.
        unit: "%" for a fraction in [0, 1] that is shown in percent; any other unit is shown as stored.
        direction: whether larger ("max") or smaller ("min") is better.
        needs: the fields of `Sample` that must be present for `update` to be called.
        classes: names of the K classes in order.
        unscored: ids of the classes that are excluded from means over classes.
    """

    name: ClassVar[str]
    title: ClassVar[str]
    unit: ClassVar[str] = "%"
    direction: ClassVar[Direction] = "max"
    needs: ClassVar[frozenset[Need]] = frozenset()

    def __init__(self, classes: Sequence[str], unscored: Sequence[str] = ()) -> None:
        self.classes = tuple(classes)
        self.unscored = tuple(self.classes.index(name) for name in unscored)
        self.reset()

    @property
    def num_classes(self) -> int:
        """Return the number of classes, K."""
        return len(self.classes)

    @abstractmethod
    def reset(self) -> None:
        """Clear the accumulated state."""

    @abstractmethod
    def update(self, sample: Sample) -> None:
        """Accumulate a frame that has all fields in `needs`; frames arrive in order, one video after another."""

    @abstractmethod
    def compute(self) -> Result:
        """Return the result over all frames so far (nan if nothing was measured), without changing the state."""

    @classmethod
    def numbers(cls) -> tuple[Number, ...]:
        """Declare the scalar results that the report, comparison.csv and MLflow show."""
        return (Number(cls.name, cls.name, cls.title, cls.unit, cls.direction),)

    def observe(self, sample: Sample) -> None:
        """Call `update` if the sample has all the fields that the metric needs."""
        if all(getattr(sample, need) is not None for need in self.needs):
            self.update(sample)
