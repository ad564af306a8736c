"""Upload the queued entries of a run to MLflow: ``python -m crossfade.training.tracking.send SPOOL``.

This is a separate process because importing MLflow takes seconds, and because a training can deadlock on Python's
import lock while one of MLflow's threads is importing.
"""

import atexit
import gc
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from importlib import import_module
from importlib.util import find_spec
from itertools import chain
from pathlib import Path
from select import select
from typing import Any, Literal, final

from crossfade.core.environment import connect_directly_to_this_machine
from crossfade.core.errors import OutputFormatter, first_line
from crossfade.core.lease import has_ended
from crossfade.training.tracking.database import create_database
from crossfade.training.tracking.entries import SEND, WITH_FILES, is_there
from crossfade.training.tracking.relocation import follow_project
from crossfade.training.tracking.spool import SPOOLS, Spool, left_behind

_log = logging.getLogger(__name__)

HEAD_START = 30.0
"""Seconds by which the import of MLflow is delayed, unless the run ends earlier; a starting training needs the CPU."""

PAUSE = 60.0
"""Maximum seconds between two attempts to send an entry; the pause starts at one second and doubles."""

MAX_REJECTIONS = 3
"""Number of rejections by a reachable server after which an entry is skipped."""

POLL = 0.1
"""Seconds between two checks for new entries."""

TIMEOUT_VARIABLE, SHORT_TIMEOUT = "MLFLOW_HTTP_REQUEST_TIMEOUT", "5"
"""The seconds after which a server counts as away, unless the request carries a file."""


@final
class Sender:
    """Uploads the queues that dead processes left behind, then the entries of the current run as they arrive."""

    def __init__(self, uri: str, spool: Spool, wait_for_end: Callable[[float], bool]) -> None:
        """Store the arguments; `wait_for_end(seconds)` waits at most that long and returns whether the run ended."""
        self.uri, self.spool, self._wait_for_end = uri, spool, wait_for_end
        self._client: Any = None
        self._warned = False

    def run(self) -> None:
        """Upload until the run has ended; any exception is caught and reported as a single warning."""
        try:
            self._client = _connect(self.uri)
            for spool in chain(left_behind(self.spool.path.parent), [self.spool]):
                self._send(spool)
        except Exception as error:
            self._warn(error)

    def _send(self, spool: Spool) -> None:
        """Upload all entries of one queue, then delete its files.

        An unreachable server is retried as long as the run lasts. An entry that the server rejects is skipped.
        """
        own, failures, monitor = spool is self.spool, 0, None
        while True:
            entry = spool.first()
            if entry is None:
                if own and not self._wait_for_end(POLL):
                    continue
                last = int(spool.path.stat().st_mtime * 1000)
                entry = spool.first() or {"kind": "end", "status": "KILLED", "time": last}
            kind = entry.pop("kind")
            if kind == "end" and monitor is not None:
                monitor.finish()
            try:
                with time_for_files() if kind in WITH_FILES else nullcontext():
                    SEND[kind](self._client, spool, **entry)
            except Exception as error:
                failures += 1
                cause = self._cause(None if kind == "run" else spool.run)
                if cause == "deleted":
                    spool.restart()  # a new run gets all entries
                    continue
                if cause == "away":
                    self._warn(error)
                    if failures > 1 and self._wait_for_end(0):
                        raise
                if cause == "away" or failures < MAX_REJECTIONS:
                    if self._wait_for_end(min(2.0 ** (failures - 1), PAUSE)):
                        time.sleep(min(PAUSE, 1.0))
                    continue
                if kind == "run":
                    _log.warning("MLflow refuses a run (%s): its entries are kept in %s", first_line(error), SPOOLS)
                    return
                _log.warning("MLflow refuses an entry (%s: %s): it is left out", kind, first_line(error))
            failures = 0
            if kind == "end":
                spool.remove()
                return
            spool.take()
            if kind == "run" and own:
                monitor = _system_monitor(spool.run)

    def _cause(self, run: str | None) -> Literal["away", "deleted", "refused"]:
        """Diagnose a failed upload: the server is unreachable, the run was deleted, or the entry was rejected."""
        try:
            self._client.search_experiments(max_results=1)
            return "refused" if run is None or is_there(self._client, run) else "deleted"
        except Exception:  # MLflow's exceptions have no common base
            return "away"

    def _warn(self, error: BaseException) -> None:
        """Warn, once only, that entries do not reach the server."""
        if not self._warned:
            self._warned = True
            _log.warning(
                "MLflow does not answer (%s): the run continues, and its entries are queued in %s and sent later",
                first_line(error), SPOOLS,
            )  # fmt: skip


def _connect(uri: str) -> Any:
    quiet_environment()
    import mlflow

    for name in ("mlflow", "alembic", "urllib3"):
        logging.getLogger(name).setLevel(logging.ERROR)
    create_database(uri)
    follow_project(uri)
    mlflow.set_tracking_uri(uri)
    return mlflow.MlflowClient()


def _system_monitor(run: str | None) -> Any:
    """Start recording the use of CPU, GPU, memory, disk and network; returns None if psutil is not installed."""
    if find_spec("psutil") is None:
        return None
    from mlflow.system_metrics.system_metrics_monitor import SystemMetricsMonitor

    for name in ("mlflow.tracking.client", "mlflow.utils.autologging_utils"):
        import_module(name)  # else the thread does it, and two threads that import at the same time may wait forever
    monitor = SystemMetricsMonitor(run, resume_logging=True)
    monitor.start()
    return monitor


def quiet_environment() -> None:
    """Disable telemetry and progress bars, and shorten timeouts; the user's own settings take precedence."""
    for name, value in {
        "MLFLOW_DISABLE_TELEMETRY": "true",
        "DO_NOT_TRACK": "true",
        TIMEOUT_VARIABLE: SHORT_TIMEOUT,
        "MLFLOW_HTTP_REQUEST_MAX_RETRIES": "1",
        # Files pass through the server, which may be the only machine that reaches its store.
        "MLFLOW_ENABLE_PROXY_MULTIPART_DOWNLOAD": "false",
        "MLFLOW_ENABLE_PROXY_MULTIPART_UPLOAD": "false",
        "MLFLOW_ENABLE_ARTIFACTS_PROGRESS_BAR": "false",
        "MLFLOW_SUPPRESS_PRINTING_URL_TO_STDOUT": "true",
        "GIT_PYTHON_REFRESH": "quiet",
    }.items():
        os.environ.setdefault(name, value)
    connect_directly_to_this_machine()


@contextmanager
def time_for_files() -> Iterator[None]:
    """Lift the short timeout inside the block: a server answers only after copying a file to or from its store."""
    if os.environ.get(TIMEOUT_VARIABLE) != SHORT_TIMEOUT:  # the user has chosen another
        yield
        return
    del os.environ[TIMEOUT_VARIABLE]
    try:
        yield
    finally:
        os.environ[TIMEOUT_VARIABLE] = SHORT_TIMEOUT


def main() -> None:
    """Upload the queue file that the first argument names, and print the id of the run.

    The logging process signals the end of the run by writing to this process's standard input.
    """
    spool = Spool(Path(sys.argv[1]))
    recorder = spool.path.stem.rpartition("-")[0]

    def wait_for_end(seconds: float) -> bool:
        ended = bool(select([sys.stdin], [], [], seconds)[0])
        if has_ended(recorder):  # it was killed: the next stage sends the rest
            sys.exit()
        return ended

    gc.set_threshold(50_000)  # garbage collection would take a third of the time of importing MLflow
    atexit.register(gc.freeze)
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(OutputFormatter("%(message)s"))
    logging.basicConfig(handlers=[handler], level=logging.WARNING)
    wait_for_end(HEAD_START)
    Sender(os.environ["MLFLOW_TRACKING_URI"], spool, wait_for_end).run()
    print(spool.run or "")


if __name__ == "__main__":
    main()
