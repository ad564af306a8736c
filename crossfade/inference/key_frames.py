"""Key frames: a teacher segments a few frames, and its probabilities are carried to the others along optical flow.

This is the scheme of DAVSS (Zhuang et al., TCSVT 2021), without networks of its own. The student, which segments every
frame, is the correction network, and a comparison of colors tells where the warp is distorted. Each frame's result is
the normalized sum of votes: the student's probabilities, and those of the key frames around it, each with a weight.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor
from dataclasses import dataclass, replace
from typing import final

import numpy as np
import torch
from torch import Tensor

from crossfade.inference.motion import Motion
from crossfade.inference.scheduler import Key, Scheduler
from crossfade.models.frame.base import upsample

DECAY = 0.97
"""Factor by which the weight of a key frame shrinks with each frame of distance."""
STUDENT_WEIGHT, STUDENT_WEIGHT_BOTH_WAYS = 0.5, 0.7
"""Weight of the student beside one key frame and beside two; a key frame starts with the weight 1."""
MAX_WAITING = 32
"""Number of frames that may wait for the next key frame, which bounds the memory for any interval."""


@dataclass(frozen=True)
class KeyFrameTeacher:
    """A teacher with the student's classes, and how often it runs.

    Attributes:
        logits: maps a frame (H, W, 3) uint8 RGB to logits (1, K, h, w).
        interval: the largest number of frames from one key frame to the next.
        unknown: ids of the classes that the teacher does not know, which are left to the student.
        precision: the number formats that it computes in, for the user.
    """

    logits: Callable[[np.ndarray], Tensor]
    interval: int
    unknown: tuple[int, ...] = ()
    precision: str = "fp32"

    @torch.inference_mode()
    def probabilities(self, frame: "Frame") -> Tensor:
        """Segment a frame whose votes are the student's probabilities; the result has their shape and device."""
        student = frame.votes
        found = upsample(self.logits(frame.image).to(student), (student.shape[-2], student.shape[-1])).softmax(1)
        if not self.unknown:
            return found
        unknown = list(self.unknown)
        found[:, unknown] = 0
        found *= 1 - student[:, unknown].sum(1, keepdim=True)
        found[:, unknown] = student[:, unknown]
        return found + (1 - found.sum(1, keepdim=True)).clamp_min(0) * student  # the share of none of its classes


@dataclass(frozen=True)
class Frame:
    """A frame on its way from the student to the result.

    Attributes:
        image: (H, W, 3) uint8 RGB.
        votes: (1, K, h, w), at first the student's probabilities; in the result they do not add up to 1.
        to_previous, from_previous: the motions on that grid; None at the first frame of a size, and the latter also
            where key frames are carried forward only.
        is_key: whether the teacher was started on it.
    """

    image: np.ndarray
    votes: Tensor
    to_previous: Motion | None
    from_previous: Motion | None = None
    is_key: bool = False


def _votes(key: Key[Tensor]) -> Tensor:
    weight = DECAY**key.distance * key.motion.trust * key.motion.likeness
    return weight * key.motion.fetch(key.job.result())


@final
class Forward:
    """Adds the votes of the latest key frame to each frame of one video."""

    def __init__(
        self, teacher: KeyFrameTeacher, background: Executor | None = None, student_weight: float = STUDENT_WEIGHT
    ) -> None:
        """`background` is as for `Scheduler`."""
        self._teacher, self._student_weight = teacher, student_weight
        self._scheduler = Scheduler[Tensor](teacher.interval, background)

    def __call__(self, frame: Frame) -> Frame:
        """Take the next frame from the student, and return it with all of its votes."""
        self._scheduler.advance(frame.to_previous)
        if is_key := self._scheduler.is_due():
            self._scheduler.start(lambda: self._teacher.probabilities(frame), Motion.still(frame.votes))
        key, votes = self._scheduler.latest(), self._student_weight * frame.votes
        return replace(frame, votes=votes if key is None else votes + _votes(key), is_key=is_key)

    def carry_back(self, waiting: Iterable[Frame], step: Motion | None) -> list[Frame]:
        """Add the votes of the key frame that was just taken to the frames before it; `step` leads from these to it."""
        frames, key = list(waiting), self._scheduler.latest()
        assert key is not None
        for k in reversed(range(len(frames))):
            if step is None or step.trust == 0:
                break
            key, step = key.moved(step), frames[k].from_previous
            frames[k] = replace(frames[k], votes=frames[k].votes + _votes(key))
        return frames


def both_ways(frames: Iterable[Frame], teacher: KeyFrameTeacher) -> Iterator[Frame]:
    """Yield the student's frames in order, with the votes of the key frames before and after each of them."""
    forward, waiting = Forward(teacher, student_weight=STUDENT_WEIGHT_BOTH_WAYS), deque[Frame]()
    for frame in map(forward, frames):
        if frame.is_key:
            yield from forward.carry_back(waiting, frame.from_previous)
            waiting.clear()
        elif len(waiting) == MAX_WAITING:
            yield waiting.popleft()
        waiting.append(frame)
    yield from waiting
