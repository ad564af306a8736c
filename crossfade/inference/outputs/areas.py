"""Write a table with the share of each class in each frame."""

import csv
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

import numpy as np

from crossfade.data.video.live import LiveVideo
from crossfade.errors import UserError
from crossfade.inference.outputs.base import Segmented, Video, Write
from crossfade.inference.outputs.masks import ids_by_name
from crossfade.io.files import atomic_path, writing
from crossfade.io.outputs import check_file
from crossfade.models.checkpoint_io import Model


@contextmanager
def area_writer(out: Path, video: Video, model: Model) -> Iterator[Write]:
    """Write a CSV file; that of live video grows by a line for each frame."""
    is_live, classes = isinstance(video, LiveVideo), ids_by_name(model)
    if out.suffix.lower() != ".csv":
        raise UserError(f"the table of --areas must end in .csv ({out})")
    check_file(out)
    if is_live and out.exists():
        raise UserError(f"{out} exists, and live video cannot be measured again: choose a new name for --areas")

    def write(frame: Segmented) -> None:
        shares = np.bincount(frame.labels.ravel(), minlength=len(model.classes)) / frame.labels.size
        seconds = "" if frame.seconds is None else f"{frame.seconds:.3f}"
        cells = (f"{shares[ids].sum():.6g}" for ids in classes.values())
        table.writerow([_as_text(frame.name), seconds, frame.labels.size, *cells])

    with (
        writing(out),
        nullcontext(out) if is_live else atomic_path(out) as path,
        path.open("w", buffering=1, encoding="utf-8", errors="replace", newline="") as file,
    ):
        table = csv.writer(file)
        table.writerow(["frame", "seconds", "pixels", *map(_as_text, classes)])
        yield write


def _as_text(name: str) -> str:
    """Keep a spreadsheet from taking a name for a formula."""
    return f"'{name}" if name.startswith(("=", "+", "-", "@", "\t", "\r")) else name
