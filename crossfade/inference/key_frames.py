"""Key frames: a teacher segments a few frames, and its probabilities are carried to the others along optical flow.

This is the scheme of DAVSS (Zhuang et al., TCSVT 2021), without networks of its own. The student, which segments every
frame, is the correction network, and a comparison of colors tells where the warp is distorted. Each frame's result is
the normalized sum of votes: the student's probabilities, and those of the key frames around it, each with a weight.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, Future
from dataclasses import dataclass, replace
from typing import final

import numpy as np
import torch
from torch import Tensor

from crossfade.inference.motion import Motion
from crossfade.models.frame.base import upsample
from crossfade.models.temporal.schedule import KeyFrames

DECAY = 0.97
"""Factor by which the weight of a key frame shrinks with each frame of distance."""
STUDENT_WEIGHT, STUDENT_WEIGHT_BOTH_WAYS = 0.5, 0.7
"""Weight of the student beside one key frame and beside two; a key frame starts with the weight 1."""
MAX_DISTORTION = 0.75
"""Share of a key frame's weight that may be lost to distortion before the next key frame starts early."""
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


@dataclass(frozen=True)
class _Key:
    """A key frame as seen from a frame that is `distance` frames away.

    The motions are chained, and the probabilities are warped only once. They therefore do not blur on the way, and
    need not be known before the end of it.
    """

    probabilities: Future[Tensor]
    motion: Motion
    distance: int = 0

    def moved(self, step: Motion) -> "_Key":
        """See the key frame from one frame further away, whose motion to the present one is `step`."""
        return _Key(self.probabilities, step.then(self.motion), self.distance + 1)

    def distortion(self) -> float:
        return 1 - self.motion.trust * float(self.motion.likeness.mean())

    def votes(self) -> Tensor:
        weight = DECAY**self.distance * self.motion.trust * self.motion.likeness
        return weight * self.motion.fetch(self.probabilities.result())


@final
class Forward:
    """Chooses the key frames of one video, and adds the votes of the latest one to each frame."""

    def __init__(
        self, teacher: KeyFrameTeacher, background: Executor | None = None, student_weight: float = STUDENT_WEIGHT
    ) -> None:
        """With `background`, the teacher runs there and no frame waits for it; a key frame starts when it is free."""
        self._teacher, self._background, self._student_weight = teacher, background, student_weight
        self._schedule = KeyFrames(teacher.interval, threshold=MAX_DISTORTION)
        self._keys: list[_Key] = []  # the latest one that is segmented, and the one that the teacher works on
        self._job: Future[Tensor] | None = None

    def __call__(self, frame: Frame) -> Frame:
        """Take the next frame from the student, and return it with all of its votes."""
        step = frame.to_previous
        keys = [] if step is None or step.trust == 0 else [key.moved(step) for key in self._keys]
        is_key = self._is_free() and self._is_due(keys)
        if is_key:
            self._job = self._start(frame)
            keys.append(_Key(self._job, Motion.still(frame.votes)))
        done = sum(key.probabilities.done() for key in keys)  # they finish in order
        self._keys = keys[max(done - 1, 0) :]
        votes = self._student_weight * frame.votes
        return replace(frame, votes=votes + self._keys[0].votes() if done else votes, is_key=is_key)

    def carry_back(self, waiting: Iterable[Frame], step: Motion | None) -> list[Frame]:
        """Add the votes of the key frame that was just taken to the frames before it; `step` leads from these to it."""
        frames, key = list(waiting), self._keys[-1]
        for k in reversed(range(len(frames))):
            if step is None or step.trust == 0:
                break
            key, step = key.moved(step), frames[k].from_previous
            frames[k] = replace(frames[k], votes=frames[k].votes + key.votes())
        return frames

    def _is_free(self) -> bool:
        if self._job is not None and self._job.done():
            self._job.result()  # raises the teacher's error, even if a cut has made its result useless
            self._job = None
        return self._job is None

    def _is_due(self, keys: list[_Key]) -> bool:
        return not keys or not self._schedule.reads(keys[-1].distance, [0], lambda _: keys[-1].distortion())

    def _start(self, frame: Frame) -> Future[Tensor]:
        if self._background is not None:
            return self._background.submit(self._teacher.probabilities, frame)
        job = Future[Tensor]()
        job.set_result(self._teacher.probabilities(frame))
        return job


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
