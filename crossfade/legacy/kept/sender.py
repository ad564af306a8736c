"""A sender as in release 0.1.0, which read the end of a run from its spool."""

import math
import os
import time

from crossfade.tracking.send import POLL, Sender
from crossfade.tracking.spool import Spool


def is_closed(self: Spool) -> bool:
    """Whether no entry will follow: the last one is the end of the run, or the file is gone."""
    if not self.path.exists():
        return True
    with self.path.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - 100))  # longer than that entry
        return b'{"kind": "end", ' in file.read()  # within other entries, quotation marks are escaped


def sender(self: Sender, uri: str, spool: Spool) -> None:
    """A sender whose run has ended when its spool is closed."""

    def wait_for_end(seconds: float) -> bool:
        limit = time.monotonic() + seconds
        while not is_closed(spool) and time.monotonic() < limit:
            time.sleep(POLL)
        return is_closed(spool)

    Sender.__init__(self, uri, spool, wait_for_end)


def end_in_time(self: Sender, patience: float) -> None:
    """End this process with the one that records the run, or if the server has not answered when that waits.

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
