"""Choose the key frames of a video, run a slow model on them, and follow the way back to them from each later frame."""

from collections.abc import Callable
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from typing import Generic, TypeVar, final

from crossfade.inference.motion import Motion

MAX_DISTORTION = 0.75
"""Share of a key frame's weight that may be lost to distortion before the next key frame starts early."""
MAX_NOVELTY = 0.6
"""The novelty, as `KeyFrameMemory.recall` gives it, above which a frame shows something new and is a key frame."""

Result = TypeVar("Result")


@dataclass(frozen=True)
class Key(Generic[Result]):
    """A key frame as seen from a frame that is `distance` frames away.

    The motions are chained, and the result is warped only once. It therefore does not blur on the way, and need not be
    known before the end of it.
    """

    job: Future[Result]
    motion: Motion
    distance: int = 0

    def moved(self, step: Motion) -> "Key[Result]":
        """See the key frame from one frame further away, whose motion to the present one is `step`."""
        return Key(self.job, step.then(self.motion), self.distance + 1)

    def distortion(self) -> float:
        """Return the share of the frame, from 0 to 1, that the motion does not explain by the key frame."""
        return 1 - self.motion.trust * float(self.motion.likeness.mean())


@final
class Scheduler(Generic[Result]):
    """The key frames of one video: the first of a shot, and the next after `interval` frames or a large distortion."""

    def __init__(self, interval: int, background: Executor | None = None) -> None:
        """With `background`, the model runs there and no frame waits for it; a key frame starts when it is free."""
        self._interval, self._background = interval, background
        self._keys: list[Key[Result]] = []  # the latest one that is segmented, and the one that is being worked on
        self._job: Future[Result] | None = None

    def advance(self, step: Motion | None) -> None:
        """Go on to the next frame, whose motion to the one before is `step`; None: they are unrelated."""
        self._keys = [] if step is None or step.trust == 0 else [key.moved(step) for key in self._keys]

    def is_due(self, novelty: float = 0.0) -> bool:
        """Tell whether the present frame is to be a key frame."""
        if self._job is not None:
            if not self._job.done():
                return False
            self._job.result()  # raises the model's error, even if a cut has made its result useless
        if novelty > MAX_NOVELTY or not self._keys:
            return True
        return self._keys[-1].distance >= self._interval or self._keys[-1].distortion() > MAX_DISTORTION

    def start(self, segment: Callable[[], Result], still: Motion, wait: bool = False) -> None:
        """Make the present frame a key frame; `still` is its motion to itself."""
        if wait or self._background is None:
            self._job = Future[Result]()
            self._job.set_result(segment())
        else:
            self._job = self._background.submit(segment)
        self._keys.append(Key(self._job, still))

    def latest(self) -> Key[Result] | None:
        """Return the latest key frame of the shot whose result is known."""
        done = sum(key.job.done() for key in self._keys)  # they finish in order
        del self._keys[: max(done - 1, 0)]
        return self._keys[0] if done else None
