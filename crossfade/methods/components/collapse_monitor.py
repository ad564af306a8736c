"""The collapse monitor, which rolls training back to the last good weights when a class vanishes from the labels.

On real targets, the same recipe can gain five points of mIoU on one data set and lose twelve on another, because one
class absorbs a similar one (road and sidewalk, sky and building). The monitor compares each class's share of the
pseudo-labels with its share of the source model's predictions on the target.
"""

import logging
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Any, final

import torch
import torch.distributed
from pydantic import Field
from torch import Tensor

from crossfade.core.validation import Section
from crossfade.data.clip import Clip
from crossfade.methods.components.forward import run
from crossfade.methods.components.mixing import class_counts
from crossfade.models.frame.base import best_classes
from crossfade.models.video_network import VideoNetwork

START_BATCHES = 30
"""Batches of target frames on which the source model's class shares are measured."""

MIN_SHARE = 0.01
"""Classes with a smaller share of the source model's predictions are not monitored."""

DROP = 0.1
"""A class has collapsed when its share falls below this fraction of its share under the source model."""

EVERY = 25
"""Steps between two checks; a check counts the pseudo-labels of all steps since the last one."""

_log = logging.getLogger(__name__)
Weights = dict[str, Tensor]


class CollapseConfig(Section):
    """The collapse monitor, which has no options."""


class GuardConfig(Section):
    """Options that guard against self-training making the network worse.

    Attributes:
        collapse: {}: if a class vanishes from the pseudo-labels, the training ends with the last weights before that;
            null: off.
        start_share: Weight of the source model when it is interpolated into the final weights and BatchNorm statistics,
            in [0, 1) (WiSE-FT, Wortsman et al., CVPR 2022). At 0.5, most of a gain remains, and little is lost where
            training did harm.
    """

    collapse: CollapseConfig | None = None
    start_share: float = Field(default=0.0, ge=0.0, lt=1.0)


@final
class CollapseMonitor:
    """Checks the pseudo-labels for collapsed classes, and keeps the weights of the last check that passed."""

    def __init__(self, class_names: Sequence[str]) -> None:
        self.class_names = tuple(class_names)
        self.reference = torch.zeros(len(class_names))
        self.counts = torch.zeros(len(class_names), dtype=torch.int64)
        self.lowest = 1.0
        self.good_step = 0
        self.good: tuple[Weights, Weights] | None = None
        self.stopped = False

    def start(self, student: VideoNetwork, teacher: VideoNetwork, target: Iterable[Clip]) -> None:
        """Measure the source model's class shares on the target, and keep the weights that training starts with.

        `student` is in the mode in which it will be trained, `teacher` in eval mode with its first statistics.
        """
        counts = torch.zeros_like(self.counts, device="cpu")
        with torch.no_grad():
            for clip in islice(target, START_BATCHES):
                predicted = best_classes(run(teacher, clip.frames, clip.optical_flow).logits)
                counts += torch.bincount(predicted.flatten().cpu(), minlength=len(counts))
        counts = summed_over_processes(counts)
        self.reference = counts / counts.sum()
        self.good = (_copy_weights(student), _copy_weights(teacher))

    @property
    def rule(self) -> str:
        """A phrase for the report that says which step's weights are deployed."""
        return f"step {self.good_step}, before a class collapsed" if self.stopped else "last step"

    def observe(self, labels: Tensor) -> None:
        """Count the classes of pseudo-labels (B, H, W) int64, 255 = none."""
        self.counts = self.counts.to(labels.device) + class_counts(labels, len(self.counts)).sum(0)

    def after_step(self, step: int, student: VideoNetwork, teacher: VideoNetwork) -> None:
        """Check the class shares every `EVERY` steps, and restore both networks after a collapse.

        Once the monitor has stopped the run, it restores the same weights after every further step.
        """
        if self.stopped:
            self._restore(student, teacher)
            return
        if (step + 1) % EVERY:
            return
        collapsed = self._find_collapsed()
        if not collapsed:
            self.good_step, self.good = step + 1, (_copy_weights(student), _copy_weights(teacher))
            return
        self._restore(student, teacher)
        self.stopped = True
        _log.warning(
            "step %d: class collapse: the pseudo-label share of %s fell below %g times the share that the source "
            "model predicts; restoring the weights of step %d, where the run ends",
            step + 1,
            ", ".join(collapsed),
            DROP,
            self.good_step,
        )

    def _find_collapsed(self) -> list[str]:
        """Return the names of the collapsed classes, and reset the counts."""
        counts = summed_over_processes(self.counts.cpu())
        self.counts = torch.zeros_like(self.counts)
        watched = self.reference >= MIN_SHARE
        if not bool(watched.any()) or not bool(counts.any()):
            return []
        ratio = torch.where(watched, counts / counts.sum() / self.reference.clamp_min(1e-8), 1.0)
        self.lowest = float(ratio.min())
        return [name for name, value in zip(self.class_names, ratio, strict=True) if value < DROP]

    def _restore(self, student: VideoNetwork, teacher: VideoNetwork) -> None:
        assert self.good is not None
        student.load_state_dict(self.good[0])
        teacher.load_state_dict(self.good[1])

    def state_dict(self) -> dict[str, Any]:
        """Return the reference shares, the current counts and the last good weights."""
        assert self.good is not None
        return {
            "reference": self.reference,
            "counts": self.counts,
            "lowest": self.lowest,
            "good_step": self.good_step,
            "good_student": self.good[0],
            "good_teacher": self.good[1],
            "stopped": self.stopped,
        }

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore a `state_dict`."""
        self.reference, self.counts = state["reference"].clone(), state["counts"].clone()
        self.lowest, self.good_step = float(state["lowest"]), int(state["good_step"])
        self.good = (dict(state["good_student"]), dict(state["good_teacher"]))
        self.stopped = bool(state["stopped"])


def summed_over_processes(values: Tensor) -> Tensor:
    """Sum a CPU tensor over all processes of a training, so that they all make the same decision."""
    if not (torch.distributed.is_available() and torch.distributed.is_initialized()):
        return values
    device = "cuda" if torch.distributed.get_backend() == "nccl" else "cpu"
    summed = values.to(device)
    torch.distributed.all_reduce(summed, torch.distributed.ReduceOp.SUM)
    return summed.cpu()


def _copy_weights(network: VideoNetwork) -> Weights:
    return {name: value.detach().clone() for name, value in network.state_dict().items()}
