"""Recording of runs in MLflow, which never delays or stops a training.

Every entry is written to a file first, and another process sends what is there. A server that is slow, down or gone
costs one warning; what it did not take by the end of the run is sent by the next stage that runs.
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
from importlib.util import find_spec
from pathlib import Path
from typing import Any, final

import numpy as np

from crossfade.io.environment import is_on
from crossfade.io.files import atomic_path, png_bytes
from crossfade.tracking.base import NoTracker, Status, Tracker, flattened
from crossfade.tracking.spool import SPOOLS, Spool, new_path, project, spools

_log = logging.getLogger(__name__)

DATABASE = "mlflow.db"
DEFAULT_URI = f"sqlite:///{DATABASE}"

PATIENCE = 20.0
"""Seconds that the end of a run waits for the server to receive the remaining entries, if it is not finished."""

IMPORT = 300.0
"""Seconds that the end of a run waits, besides, for the import of mlflow, which is slow on some disks."""


@final
class MlflowTracker(Tracker):
    """One MLflow run, sent by a process of its own."""

    def __init__(
        self, uri: str, experiment: str, run_name: str, run_id: str | None = None, memo: Path | None = None
    ) -> None:
        """Start or continue a run; returns at once.

        Args:
            uri: address of a tracking server, or "sqlite:///…".
            experiment: name of the MLflow experiment, which is that of the pair.
            run_name: recipe and seed.
            run_id: the run to add to, as `close` has named it, which does not change when it ended; None: the run in
                `memo`, or a new one.
            memo: a file that keeps what the run is called, so that a restarted training continues it.
        """
        self._spool, self._warned = Spool(new_path(spools(uri))), False
        self._continues = run_id is not None
        self._run = run_id or (secrets.token_hex(16) if memo is None else _name(memo))
        self._add("run", experiment=experiment, name=run_name, id=self._run, time=_now())
        self._sender = subprocess.Popen(
            [sys.executable, "-m", "crossfade.tracking.send", str(self._spool.path)],
            env={**os.environ, "MLFLOW_TRACKING_URI": uri},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,  # so that Ctrl-C reaches only this process, which then closes the run
        )

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """See Tracker."""
        kept = {name: float(value) for name, value in values.items()}
        self._add("metrics", values=kept, step=step, time=_now())

    def parameters(self, values: Mapping[str, Any]) -> None:
        """See Tracker."""
        self._add("parameters", values={name: str(value)[:500] for name, value in flattened(values).items()})

    def tags(self, values: Mapping[str, str]) -> None:
        """See Tracker."""
        self._add("tags", values=dict(values))

    def data_set(self, name: str, digest: str, role: str, source: str) -> None:
        """See Tracker."""
        self._add("data_set", name=name, digest=digest[:32], role=role, source=source)

    def figure(self, name: str, image: np.ndarray, step: int = 0) -> None:
        """See Tracker."""
        self._add("figure", name=name, image=base64.b64encode(png_bytes(image)).decode(), step=step, time=_now())

    def table(self, name: str, rows: Sequence[Mapping[str, Any]]) -> None:
        """See Tracker."""
        columns = [*rows[0]] if rows else []
        self._add("table", path=f"{name}.json", columns=columns, data=[[*row.values()] for row in rows])

    def file(self, path: Path, folder: str = "") -> None:
        """See Tracker."""
        self._add("file", path=str(path.resolve()), folder=folder or None)

    def close(self, status: Status = "FINISHED") -> str | None:
        """See Tracker."""
        self._add("end", status=status, time=None if self._continues else _now())
        # Others need no id of the run, and a process that was asked to stop has little time.
        limit = PATIENCE + (IMPORT if status == "FINISHED" else 0.0)
        try:
            printed, _ = self._sender.communicate("end", timeout=limit)
        except subprocess.TimeoutExpired:
            self._sender.kill()
            printed, _ = self._sender.communicate()
        return next(reversed(printed.split()), self._run)  # MLflow may print more before the run's id

    def _add(self, kind: str, **values: Any) -> bool:
        """Write an entry; returns whether the disk took it."""
        try:
            self._spool.add(kind, **values)
        except OSError as error:  # the training itself stops with a sentence when it writes to a full disk
            if not self._warned:
                self._warned = True
                _log.warning("MLflow is not sent everything about this run: %s", error)
            return False
        return True


def _now() -> int:
    """The time of an entry as MLflow counts it, in milliseconds: it may be sent later."""
    return int(time.time() * 1000)


def _name(memo: Path) -> str:
    """What the run of a training is called from its first second on, whether or not MLflow answers.

    The same training in the same project always has the same name; `memo` carries it to other machines.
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
    """The tracker of a run, and what `Tracker.close` has called the run once it is over."""

    tracker: Tracker
    name: str | None = None


@contextmanager
def tracked_run(
    experiment: str, run_name: str, track: bool, tags: Mapping[str, Any], parameters: Mapping[str, Any]
) -> Iterator[TrackedRun]:
    """Record a `with` block as a run, which ends as the block does; without `track`, nothing is recorded."""
    run = TrackedRun(open_tracker(experiment, run_name) if track else NoTracker())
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
    if find_spec("mlflow") is None:
        _log.warning("mlflow is not installed, so the run is not recorded: pip install 'crossfade[pipeline]'")
        return NoTracker()
    uri = os.environ.get("MLFLOW_TRACKING_URI", f"sqlite:///{project()}/{DATABASE}")
    return MlflowTracker(uri, experiment, run_name, run_id, memo)
