"""The MLflow `Sender` of release 0.1.0, which detected the end of a run from its spool file."""

import math
import os
import time

from crossfade.tracking.send import POLL, Sender
from crossfade.tracking.spool import Spool


def is_closed(self: Spool) -> bool:
    """Return whether a run's spool (its file of entries for MLflow) records the end of the run, or is gone."""
    if not self.path.exists():
        return True
    with self.path.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - 100))  # longer than that entry
        return b'{"kind": "end", ' in file.read()  # within other entries, quotation marks are escaped


def sender(self: Sender, uri: str, spool: Spool) -> None:
    """Initialize an MLflow `Sender` that treats its run as ended once the spool file records the end or is deleted."""

    def wait_for_end(seconds: float) -> bool:
        limit = time.monotonic() + seconds
        while not is_closed(spool) and time.monotonic() < limit:
            time.sleep(POLL)
        return is_closed(spool)

    Sender.__init__(self, uri, spool, wait_for_end)


def end_in_time(self: Sender, patience: float) -> None:
    """Exit this process when the training process ends, or when the MLflow server does not answer after the run.

    Args:
        patience: seconds that a closed run waits for the server, besides those for importing MLflow.
    """
    recorder, limit = int(self.spool.path.stem.split("-")[1]), math.inf
    while os.getppid() == recorder:
        if time.monotonic() > limit:
            self._warn(TimeoutError(f"no answer within {patience:.0f} s"))
            break
        if limit == math.inf and self._client is not None and is_closed(self.spool):
            limit = time.monotonic() + patience
        time.sleep(POLL)
    os._exit(0)
