"""When a training writes a checkpoint: at regular intervals, after its last step, and when a signal stops it."""

import signal
import threading
import time
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, final

import torch

if TYPE_CHECKING:
    from accelerate import Accelerator

INTERVAL_SECONDS = 3.0
"""The time after which a checkpoint is written, however few steps were done, as far as `MAX_TIME_SHARE` allows."""

MAX_TIME_SHARE = 0.02
"""The largest share of the training time that these timed checkpoints may take."""

INTERVAL_STEPS = 100
"""The default steps between checkpoints. Only who asks for fewer gets them regardless of `MAX_TIME_SHARE`."""

STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
"""Signals that ask a training to stop."""


@final
class SavePoints:
    """Decides when to write a checkpoint, and defers stop signals until the current step is done.

    Inside a `with` block, SIGTERM or Ctrl-C sets `stopping` after the current step. When the caller then leaves the
    block, the process ends as the signal would have ended it: with KeyboardInterrupt after Ctrl-C, and with exit status
    143 after SIGTERM. A second Ctrl-C ends it at once.
    """

    def __init__(self, every: int, accelerator: "Accelerator") -> None:
        """Start the timer; `every` is the number of steps between checkpoints, see `INTERVAL_STEPS`."""
        self.every, self.accelerator = every, accelerator
        self.saved, self.cost, self.request, self.stopping = time.monotonic(), 0.0, 0, False
        self._former: dict[signal.Signals, Any] = {}

    def __enter__(self) -> Self:
        if threading.current_thread() is threading.main_thread():  # signals arrive nowhere else
            self._former = {request: signal.signal(request, self._handle_signal) for request in STOP_SIGNALS}
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        for request, handler in self._former.items():
            signal.signal(request, handler)
        if self.request and error is None:
            self._exit_as_signaled()

    def save_if_due(self, done: int, last: bool, save: Callable[[int], None], is_idle: bool = True) -> None:
        """Call `save(done)` in all processes if a checkpoint is due in any; a timed one waits until it `is_idle`."""
        start = time.monotonic()
        elapsed, counted = start - self.saved, done % self.every == 0
        affordable = elapsed >= self.cost / MAX_TIME_SHARE
        request, late = self.request, int(affordable and (counted or (is_idle and elapsed > INTERVAL_SECONDS)))
        if self.accelerator.num_processes > 1:
            own = torch.tensor([[request, late]], device=self.accelerator.device)
            request, late = self.accelerator.gather(own).amax(0).tolist()
        self.request, self.stopping = self.request or request, request > 0
        if last or late or self.stopping or (counted and self.every < INTERVAL_STEPS):
            save(done)
            self.saved = time.monotonic()
            self.cost = self.saved - start

    def _handle_signal(self, request: int, _: object) -> None:
        again = request == self.request == signal.SIGINT
        self.request = self.request or request
        if again:
            self._exit_as_signaled()

    def _exit_as_signaled(self) -> None:
        if self.request == signal.SIGINT:
            raise KeyboardInterrupt
        raise SystemExit(128 + self.request)
