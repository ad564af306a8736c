"""Draws progress bars on standard error, and formats file sizes. No other module draws a progress bar."""

import sys
import time
from collections.abc import Iterable, Iterator
from datetime import timedelta
from typing import Literal, Self, TypeVar, final

from rich.console import Console
from rich.progress import (
    BarColumn,
    DownloadColumn,
    MofNCompleteColumn,
    Progress,
    ProgressColumn,
    TaskProgressColumn,
    TextColumn,
    TimeElapsedColumn,
    TimeRemainingColumn,
    TransferSpeedColumn,
)

Item = TypeVar("Item")

_COUNTS: dict[str, tuple[type[ProgressColumn], ...]] = {
    "items": (MofNCompleteColumn,),
    "bytes": (DownloadColumn, TransferSpeedColumn),
    "percent": (TaskProgressColumn,),
}


@final
class ProgressBar:
    """A progress bar that is drawn while the object is open, as a context manager."""

    def __init__(
        self,
        title: str,
        total: float | None,
        unit: Literal["items", "bytes", "percent"] = "items",
        completed: int = 0,
        shown: bool = True,
    ) -> None:
        """Create a bar that is not drawn yet.

        `total` is how much there is to do, in any unit, if that is known. Progress is displayed as "3/10", as megabytes
        with their rate, or as a percentage.
        """
        columns = (TextColumn("{task.description}", markup=False), BarColumn(), *(column() for column in _COUNTS[unit]))
        times = (TimeElapsedColumn(), TimeRemainingColumn(), TextColumn("{task.fields[note]}", markup=False))
        self._progress = Progress(*columns, *times, console=Console(stderr=True), disable=not shown)
        self._task = self._progress.add_task(title, total=total, completed=completed, note="")

    def __enter__(self) -> Self:
        self._progress.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._progress.stop()

    def advance(self, amount: float = 1, note: str | None = None) -> None:
        """Advance the bar by `amount`, and replace the text beside it if `note` is given; this is thread-safe."""
        self._progress.advance(self._task, amount)
        if note is not None:
            self._progress.update(self._task, note=note)


@final
class StepProgress:
    """Shows training progress as a bar in a terminal, or as one line per fifth of the steps in a log file."""

    def __init__(self, title: str, first: int, total: int, shown: bool) -> None:
        """Create a bar that is not drawn yet, for a training of which `first` steps were done before."""
        self.title, self.first, self.total, self.seconds_per_step = title, first, total, 0.0
        shown, terminal = shown and total > first, Console(stderr=True).is_terminal
        self._bar = ProgressBar(title, total, completed=first, shown=shown and terminal)
        self._lines = shown and not terminal
        self._fifths = first * 5 // max(1, total)
        self._start = time.perf_counter()

    def __enter__(self) -> Self:
        self._bar.__enter__()
        return self

    def __exit__(self, *error: object) -> None:
        self._bar.__exit__(*error)

    def advance(self, done: int, loss: float | None) -> None:
        """Show that a step has been done; `done` counts from the beginning of the training."""
        self.seconds_per_step = (time.perf_counter() - self._start) / (done - self.first)
        note = None if loss is None else f"loss {loss:.3f}  {self.seconds_per_step:.2f} s/step"
        self._bar.advance(1, note)
        fifths = done * 5 // self.total
        if self._lines and note and fifths > self._fifths:
            self._fifths = fifths
            left = timedelta(seconds=round((self.total - done) * self.seconds_per_step))
            note += f"  {left} left" if left else ""
            print(f"{self.title}: step {done}/{self.total}  {note}", file=sys.stderr, flush=True)


def tracked(items: Iterable[Item], title: str, total: int) -> Iterator[Item]:
    """Yield the items, of which there are `total`, under a progress bar; without a title, none is drawn."""
    with ProgressBar(title, total, shown=bool(title)) as bar:
        for item in items:
            yield item
            bar.advance()


def readable(size: float) -> str:
    """Format a number of bytes with its unit, for example "22.5 GB"."""
    power = 0
    while size >= 1000 and power < 4:
        size, power = size / 1000, power + 1
    return f"{size:.{0 if power == 0 or size >= 100 else 1}f} {('bytes', 'KB', 'MB', 'GB', 'TB')[power]}"
