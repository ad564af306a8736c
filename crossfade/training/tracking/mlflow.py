"""Log runs to MLflow without ever delaying or stopping a training.

Every entry is appended to a queue file, which a separate process uploads. A slow or unreachable server causes one
warning, and the next stage uploads whatever is left. MLflow's own asynchronous logging is not used because its queue is
in memory and drops a batch that fails, so an outage or a kill would lose metrics.
"""

import base64
import hashlib
import logging
import os
import secrets
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any, final

import numpy as np

from crossfade.core.environment import is_on
from crossfade.core.files import atomic_path, png_bytes
from crossfade.training.tracking.base import NoTracker, Status, Tracker, flattened
from crossfade.training.tracking.database import tracking_uri
from crossfade.training.tracking.origin import EXPERIMENT_TAG, origin_tags
from crossfade.training.tracking.spool import SPOOLS, Spool, new_path, project, spools

_log = logging.getLogger(__name__)


UPLOAD_WAIT_SECONDS = 20.0
"""Seconds to wait at the end of a run for the remaining entries to be uploaded."""

IMPORT_WAIT_SECONDS = 300.0
"""Additional seconds that a successful run waits for the uploader to import mlflow, which is slow on some disks."""


@final
class MlflowTracker(Tracker):
    """A tracker for one MLflow run, whose entries a separate process uploads."""

    def __init__(
        self, uri: str, experiment: str, run_name: str, run_id: str | None = None, memo: Path | None = None
    ) -> None:
        """Start or continue a run, and return immediately.

        Args:
            uri: the address of a tracking server, or "sqlite:///…".
            experiment: the name of the MLflow experiment, which is that of the domain pair.
            run_name: the displayed name, usually recipe and seed.
            run_id: a run to continue, as `close` returned it; its end time is kept. None continues the run in `memo` or
                starts a new one.
            memo: a file that stores the run's provisional name, so that a restarted training continues the run.
        """
        self._spool, self._warned = Spool(new_path(spools(uri))), False
        self._continues = run_id is not None
        self._run = run_id or (secrets.token_hex(16) if memo is None else _name(memo))
        self.name, tags = self._run, origin_tags()
        title = f"{run_name} ({tags[EXPERIMENT_TAG]})" if EXPERIMENT_TAG in tags else run_name
        self._add("run", experiment=experiment, name=title, id=self._run, time=_now(), tags=tags)
        self._sender = subprocess.Popen(
            [sys.executable, "-m", "crossfade.training.tracking.send", str(self._spool.path)],
            env={**os.environ, "MLFLOW_TRACKING_URI": uri},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,  # so that Ctrl-C reaches only this process, which then closes the run
        )

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """Queue scalar metrics for a step."""
        kept = {name: float(value) for name, value in values.items()}
        self._add("metrics", values=kept, step=step, time=_now())

    def scores(self, values: Mapping[str, float]) -> None:
        """Queue metrics of the run and of its model."""
        self._add("scores", values={name: round(float(value), 2) for name, value in values.items()}, time=_now())

    def annotate(self, run: str, scores: Mapping[str, float], tags: Mapping[str, str]) -> None:
        """Queue scores and tags for another run."""
        self._add("scores", values=dict(scores), time=_now(), run=run, tags=dict(tags))

    def describe_experiment(self, markdown: str) -> None:
        """Queue the experiment's description."""
        self._add("description", text=markdown)

    def nest(self) -> None:
        """Queue the run's parent."""
        self._add("nest")

    def parameters(self, values: Mapping[str, Any]) -> None:
        """Queue the run's parameters; nested mappings become dotted names."""
        self._add("parameters", values={name: str(value)[:500] for name, value in flattened(values).items()})

    def tags(self, values: Mapping[str, str]) -> None:
        """Queue tags for the run."""
        self._add("tags", values=dict(values))

    def data_set(self, name: str, digest: str, role: str, source: str) -> None:
        """Queue a data set as an input of the run."""
        self._add("data_set", name=name, digest=digest[:32], role=role, source=source)

    def figure(self, name: str, image: np.ndarray, step: int = 0) -> None:
        """Queue an image, (H, W, 3) uint8 RGB."""
        self._add("figure", name=name, image=base64.b64encode(png_bytes(image)).decode(), step=step, time=_now())

    def table(self, name: str, rows: Sequence[Mapping[str, Any]]) -> None:
        """Queue a table whose rows all have the same keys."""
        columns = [*rows[0]] if rows else []
        self._add("table", path=f"{name}.json", columns=columns, data=[[*row.values()] for row in rows])

    def file(self, path: Path, folder: str = "") -> None:
        """Queue a file for upload to a folder of the run's artifacts."""
        self._add("file", path=_in_project(path), folder=folder or None)

    def model(self, folder: Path, weights: str, frozen: Sequence[str]) -> None:
        """Queue a model folder for upload."""
        self._add("model", path=_in_project(folder), weights=weights, frozen=[*frozen])

    def close(self, status: Status = "FINISHED") -> str | None:
        """End the run, wait a bounded time for the upload, and return the run's id or provisional name."""
        self._add("end", status=status, time=None if self._continues else _now())
        # Only a finished run needs its id, and a process that was asked to stop has little time.
        limit = UPLOAD_WAIT_SECONDS + (IMPORT_WAIT_SECONDS if status == "FINISHED" else 0.0)
        try:
            printed, _ = self._sender.communicate("end", timeout=limit)
        except subprocess.TimeoutExpired:
            self._sender.kill()
            printed, _ = self._sender.communicate()
        return next(reversed(printed.split()), self._run)  # MLflow may print more before the run's id

    def _add(self, kind: str, **values: Any) -> bool:
        """Append an entry to the queue file, and return whether it could be written."""
        try:
            self._spool.add(kind, **values)
        except OSError as error:  # the training reports a full disk itself when it next writes
            if not self._warned:
                self._warned = True
                _log.warning("some entries of this run will be missing in MLflow: %s", error)
            return False
        return True


def _in_project(path: Path) -> str:
    """Name a file relative to the project, which may move before the upload."""
    path = path.resolve()
    return str(path.relative_to(project()) if path.is_relative_to(project()) else path)


def _now() -> int:
    """Return the current time in milliseconds; an entry carries its own timestamp because it may be sent later."""
    return int(time.time() * 1000)


def _name(memo: Path) -> str:
    """Return a provisional name that identifies a training's MLflow run, even while the server is unreachable.

    The same training in the same project always gets the same name. It is stored in `memo` for other machines.
    """
    if not memo.is_file():
        known = project() / SPOOLS / "project"
        if not known.is_file():
            with atomic_path(known) as temporary:
                temporary.write_text(secrets.token_hex(16), encoding="utf-8")
        facts = f"{known.read_text(encoding='utf-8')} {os.path.relpath(memo)}"
        with atomic_path(memo) as temporary:
            temporary.write_text(hashlib.sha256(facts.encode()).hexdigest()[:32], encoding="utf-8")
    return memo.read_text(encoding="utf-8")


@dataclass
class TrackedRun:
    """The tracker of a run; `name` is set to the run's MLflow id or provisional name once the run has finished."""

    tracker: Tracker
    name: str | None = None


@contextmanager
def tracked_run(
    experiment: str, run_name: str, track: bool, tags: Mapping[str, Any], parameters: Mapping[str, Any]
) -> Iterator[TrackedRun]:
    """Record a `with` block as a shared step that ends as FINISHED, FAILED or KILLED, if it is to `track`."""
    run = TrackedRun(open_tracker(experiment, run_name) if track else NoTracker())
    run.tracker.nest()
    run.tracker.tags({key: str(value) for key, value in tags.items()})
    run.tracker.parameters(parameters)
    try:
        yield run
    except BaseException as error:
        run.tracker.close("FAILED" if isinstance(error, Exception) else "KILLED")
        raise
    run.name = run.tracker.close()


def open_tracker(experiment: str, run_name: str, run_id: str | None = None, memo: Path | None = None) -> Tracker:
    """Open the tracker of a run: MLflow at $MLFLOW_TRACKING_URI (default: a SQLite file in the project's folder).

    Arguments are those of `MlflowTracker`. The result records nothing if mlflow is not installed, if
    CROSSFADE_TRACKING=off, or in all but the first of several processes.

    Raises:
        UserError: CROSSFADE_TRACKING is neither "on" nor "off".
    """
    if not is_on("CROSSFADE_TRACKING", default=True) or os.environ.get("RANK", "0") != "0":
        return NoTracker()
    return MlflowTracker(tracking_uri(), experiment, run_name, run_id, memo) if _has_mlflow() else NoTracker()


@cache
def _has_mlflow() -> bool:
    """Tell whether mlflow is installed; a process that runs many stages says only once that it is not."""
    if not (is_installed := find_spec("mlflow") is not None):
        _log.warning("mlflow is not installed, so runs are not recorded: pip install 'crossfade[pipeline]'")
    return is_installed
