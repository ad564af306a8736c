"""Record when the stages of a run start and end, and estimate the remaining time."""

import csv
import io
import math
import threading
import time
from collections.abc import Collection
from datetime import timedelta
from pathlib import Path
from typing import final

from tasks.graph import GraphError
from tasks.repro import replace_text

TIMELINE = Path(".prefect/timeline.csv")
"""The file with the last run's stages: name, start and end in seconds since the start of the run."""

DAMPING_SECONDS = 30.0
"""Seconds added to both runs' elapsed times when their pace is compared, to damp the estimate at the start."""


@final
class Timeline:
    """A thread-safe record of when stages start and end."""

    def __init__(self, stages: Collection[str], earlier: str | None = None) -> None:
        """Start the clock; `earlier` is a copy of the `TIMELINE` file from a run of the same stages.

        Raises:
            GraphError: `earlier` is not a timeline, or lacks one of the stages.
        """
        self._total, self._skipped = len(stages), 0
        self._ends = [] if earlier is None else [0.0, *sorted(_ends(Path(earlier), stages))]
        self._begun: dict[str, float] = {}
        self._ended: dict[str, float] = {}
        self._lock, self._start = threading.Lock(), time.monotonic()

    def skip(self) -> None:
        """Count a stage that was already up to date."""
        with self._lock:
            self._skipped += 1

    def begin(self, stage: str) -> None:
        """Record the start of a stage; repeated calls are ignored."""
        self._begun.setdefault(stage, time.monotonic() - self._start)

    def end(self, stage: str) -> str:
        """Record the end of a stage, and return a progress message with the estimated time left."""
        with self._lock:
            self.begin(stage)
            now = self._ended[stage] = time.monotonic() - self._start
            done = self._skipped + len(self._ended)
            sentence = f"{done} of {self._total} stages are done"
            if not self._ends or done == self._total:
                return sentence
            pace = (now + DAMPING_SECONDS) / (self._ends[done] - self._ends[self._skipped] + DAMPING_SECONDS)
            left = 5 * math.ceil(pace * (self._ends[-1] - self._ends[done]) / 5)
            return f"{sentence}, about {timedelta(seconds=left)} left"

    def save(self) -> None:
        """Write `TIMELINE`, if a stage has run."""
        if self._ended:
            text = io.StringIO()
            rows = [(name, f"{self._begun[name]:.1f}", f"{end:.1f}") for name, end in self._ended.items()]
            csv.writer(text, lineterminator="\n").writerows([("stage", "start", "end"), *rows])
            TIMELINE.parent.mkdir(exist_ok=True)
            replace_text(TIMELINE, text.getvalue())


def _ends(file: Path, stages: Collection[str]) -> list[float]:
    """Read the end times of these stages from a timeline file."""
    advice = f"name a copy of {TIMELINE} of a run of the same stages, or leave the option out"
    try:
        with file.open(newline="", encoding="utf-8-sig") as rows:
            known = {row["stage"]: float(row["end"]) for row in csv.DictReader(rows)}
    except OSError as error:
        raise GraphError(f"--expect {file} cannot be read ({error.strerror}): {advice}") from error
    except (KeyError, TypeError, ValueError, csv.Error) as error:
        raise GraphError(f"--expect {file} is not a timeline: {advice}") from error
    for name in stages:
        if not 0 <= known.get(name, math.nan) < 1e8:
            raise GraphError(f"--expect {file} does not say when {name} ended: {advice}")
    return [known[name] for name in stages]
