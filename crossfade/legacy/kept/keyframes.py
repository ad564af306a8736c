"""Accuracy by key frame interval and by distance from the key frame, with the interface of release 0.1.0."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from crossfade.data.dataset import Domain
from crossfade.errors import UserError
from crossfade.evaluation.evaluator import Options, evaluate
from crossfade.evaluation.keyframes import DISTANCES, Curve, scheduled
from crossfade.metrics.confusion import ConfusionMatrix, Presence
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.models.video_network import VideoNetwork

INTERVALS = (1, 2, 5, 10)


@dataclass(frozen=True)
class IntervalPoint:
    """Accuracy and speed at one interval of key frames.

    Attributes:
        interval: frames from one key frame to the next, or fewer with a threshold; 1 is the per-frame network alone.
        miou: in [0, 1], None without labels.
        consistency: temporal consistency in [0, 1], None without optical flow.
        rate: frames per second, with the time that estimating the optical flow takes where the network reads it; None
            if that time is unknown.
    """

    interval: int
    miou: float | None
    consistency: float | None
    rate: float | None


def key_frame_schedule(network: VideoNetwork) -> KeyFrames:
    """Return the network's key frame schedule.

    Raises:
        UserError: the network has no key frames.
    """
    schedule = network.temporal.schedule
    if not isinstance(schedule, KeyFrames):
        raise UserError("the network has no key frames: give a model whose temporal module is davss")
    return schedule


def accuracy_by_interval(
    network: VideoNetwork,
    domain: Domain,
    intervals: Sequence[int] = INTERVALS,
    device: torch.device | str = "cpu",
) -> list[IntervalPoint]:
    """Evaluate the network once for every interval of key frames; its own schedule is restored afterwards.

    Args:
        network: a network with key frames.
        domain: the target of a pair, with its splits set to the evaluation split.
        intervals: frames from one key frame to the next, each at least 1.
        device: where to run.

    Raises:
        UserError: the network has no key frames.
    """
    schedule = key_frame_schedule(network)
    points = []
    for interval in intervals:
        with scheduled(network, KeyFrames(interval, schedule.reach, schedule.threshold)):
            options = Options(strips=0, clip_frames=0)
            metrics = evaluate(network, domain, device=device, options=options).metrics
        consistency = metrics["temporal_consistency"]["value"]
        rate = metrics["frames_per_second"]["network" if interval == 1 else "with_optical_flow"]
        points.append(IntervalPoint(interval, metrics["miou"], consistency, rate))
    return points


class PropagationDistance:
    """mIoU by the number of frames since the last key frame, each over all labeled frames scored at that distance.

    In the published protocol, every labeled frame is scored at each distance d, with a key frame d frames before it.
    Streaming a video once scores each labeled frame at only one distance. That is cheaper, and equivalent if the choice
    of key frames does not depend on which frames are labeled.

    >>> import torch
    >>> metric = PropagationDistance(num_classes=2, distances=(0, 1))
    >>> metric.update(torch.tensor([0, 1]), torch.tensor([0, 1]), distance=0)
    >>> metric.compute()
    {0: 1.0, 1: nan}
    """

    def __init__(
        self,
        num_classes: int,
        distances: Iterable[int] = DISTANCES,
        present: Presence = "either",
        leave_out: Sequence[int] = (),
    ) -> None:
        """Create an empty confusion matrix for each distance.

        Args:
            num_classes: K.
            distances: frames since the key frame; others are rejected.
            present: the classes of the mean, see `ConfusionMatrix.iou`; published: "either".
            leave_out: ids of classes that are not part of the mean.
        """
        self.present, self.leave_out = present, leave_out
        self._matrices = {distance: ConfusionMatrix(num_classes) for distance in sorted(set(distances))}

    @property
    def distances(self) -> tuple[int, ...]:
        """The distances in ascending order."""
        return tuple(self._matrices)

    def update(self, prediction: Tensor, label: Tensor, distance: int) -> None:
        """Add a labeled frame.

        Args:
            prediction: class ids in [0, K).
            label: class ids in [0, K) or 255 (not counted), the same shape.
            distance: frames since the last key frame; 0 for the key frame itself.

        Raises:
            ValueError: the distance is not one of `distances`, the shapes differ, or an id is outside [0, K).
        """
        if distance not in self._matrices:
            raise ValueError(f"distance {distance} is not one of {', '.join(map(str, self.distances))}")
        self._matrices[distance].update(prediction, label)

    def compute(self) -> dict[int, float]:
        """Compute {distance: mIoU in [0, 1]}; the value is NaN for a distance without frames."""
        return {distance: matrix.miou(self.present, self.leave_out) for distance, matrix in self._matrices.items()}


class CurveAndMetric(dict[int, float], PropagationDistance):
    """The result of `accuracy_by_distance`, usable both as a dict and as the metric object of release 0.1.0."""

    def __init__(self, curve: Curve) -> None:
        dict.__init__(self, curve)
        self.present, self.leave_out, self._matrices = "either", curve.leave_out, dict(sorted(curve.matrices.items()))

    def update(self, *arguments: Any, **named: Any) -> None:
        """Score a labeled frame if given (prediction, label, distance); with other arguments, act as `dict.update`."""
        if "distance" in named or len(arguments) == 3:
            PropagationDistance.update(self, *arguments, **named)
            dict.update(self, self.compute())
        else:
            dict.update(self, *arguments, **named)
