"""The interface of experiment trackers."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

import numpy as np

Status = Literal["FINISHED", "FAILED", "KILLED"]
"""How a run ended."""
NOTE, COLOR = "mlflow.note.content", "mlflow.runColor"
"""The tags with a description in Markdown, and with the color of a run in charts."""


class Tracker:
    """The interface for logging one run; this base class discards everything.

    Methods return immediately and never raise errors of the tracking server.
    """

    name: str | None = None
    """What `close` returns if the server does not answer."""

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """Log scalars for a step."""

    def scores(self, values: Mapping[str, float]) -> None:
        """Log results of the run that describe its model too."""

    def annotate(self, run: str, scores: Mapping[str, float], tags: Mapping[str, str]) -> None:
        """Add scores and tags to another run of the experiment, which is named as `close` returned it."""

    def describe_experiment(self, markdown: str) -> None:
        """Replace the description of the run's experiment, unless a person has written it."""

    def nest(self) -> None:
        """Put the run below the one that holds the steps which recipes share."""

    def parameters(self, values: Mapping[str, Any]) -> None:
        """Log the parameters of the run; nested mappings become dotted names."""

    def tags(self, values: Mapping[str, str]) -> None:
        """Set tags that describe the origin of the model: method, source, target, hashes."""

    def data_set(self, name: str, digest: str, role: str, source: str) -> None:
        """Log a data set that the run reads."""

    def figure(self, name: str, image: np.ndarray, step: int = 0) -> None:
        """Log an image, (H, W, 3) uint8 RGB."""

    def table(self, name: str, rows: Sequence[Mapping[str, Any]]) -> None:
        """Log a table, whose rows have the same keys."""

    def file(self, path: Path, folder: str = "") -> None:
        """Upload a file to a folder of the run."""

    def model(self, folder: Path, weights: str, frozen: Sequence[str]) -> None:
        """Upload a model folder whose weights have this checksum, without the tensors that begin with `frozen`."""

    def close(self, status: Status = "FINISHED") -> str | None:
        """End the run, waiting a bounded time for the server.

        Returns:
            An identifier with which the run can be continued: its id, or a provisional name if the server has not
                assigned one yet. None if nothing is recorded.
        """
        return None


class NoTracker(Tracker):
    """A tracker that records nothing. Subclass it to record only some calls, such as `metrics`."""


def flattened(values: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Flatten nested mappings into one mapping with dotted keys."""
    flat: dict[str, Any] = {}
    for name, value in values.items():
        if isinstance(value, Mapping):
            flat |= flattened(value, f"{prefix}{name}.")
        else:
            flat[f"{prefix}{name}"] = value
    return flat
