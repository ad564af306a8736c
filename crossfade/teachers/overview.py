"""Show what a teacher knows before a student learns from it: a table of the classes, and a sheet of pseudo-labels."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from crossfade import visualization
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place
from crossfade.data.spacing import spread_evenly
from crossfade.io.files import atomic_path, jpeg_bytes
from crossfade.teachers.base import Teacher

PREVIEW = "teacher_preview.jpg"
"""The name of the sheet, in the folder of the pseudo-labels."""
COLUMNS, ROWS, HEIGHT = 4, 2, 240
"""How many frames the sheet shows, and their height in pixels."""
HEADER = ("class", "learned from", "% of the pseudo-labels")


def class_rows(teacher: Teacher, labeled: Domain, has_source_model: bool) -> list[tuple[str, str, float]]:
    """List each class with what it is learned from, and with its share of a domain's pseudo-labels, in [0, 1]."""
    counts = np.sum([np.bincount(labeled.label_of(*at).ravel(), minlength=IGNORE + 1) for at in _places(labeled)], 0)
    rows = []
    for k, name in enumerate(labeled.label_space.classes):
        origin = teacher.learned_from.get(name, "nothing" if k in teacher.unknown else "the teacher's own training")
        if k in teacher.unknown and has_source_model:
            origin = origin.replace("nothing", "the source model", 1)
        rows.append((name, origin, float(counts[k] / counts.sum())))
    return rows


def class_table(summary: Mapping[str, Any]) -> list[tuple[str, str, str]]:
    """Return the table of the classes as text, below its header; `summary` is that of `label_target`."""
    return [HEADER, *((name, origin, f"{100 * share:.1f}") for name, origin, share in summary.get("classes", ()))]


def class_lines(summary: Mapping[str, Any]) -> list[str]:
    """Return the table of the classes as aligned lines for a terminal."""
    rows = class_table(summary)
    first, second = (max(len(row[k]) for row in rows) for k in (0, 1))
    return [f"  {name:{first}}  {origin:{second}}  {share}" for name, origin, share in rows]


def write_preview(file: Path, labeled: Domain) -> None:
    """Draw some frames of a domain with their pseudo-labels, above a legend of the classes in them."""
    space, places = labeled.label_space, spread_evenly(_places(labeled), COLUMNS * ROWS)
    labels = [labeled.label_of(*place) for place in places]
    painted = [
        visualization.fit(visualization.overlay(labeled.image(*place), ids, space.colors), HEIGHT)
        for place, ids in zip(places, labels, strict=True)
    ]
    captions = [f"{video.name}, frame {k}" for video, k in places]
    rows = [
        visualization.strip(painted[k : k + COLUMNS], captions[k : k + COLUMNS]) for k in range(0, len(places), COLUMNS)
    ]
    present = [k for k in np.unique(labels).tolist() if k != IGNORE]
    legend = visualization.legend([space.classes[k] for k in present], space.colors[present], rows[0].shape[1])
    sheet = visualization.stacked([*rows, *legend], gap=4)
    with atomic_path(file) as temporary:
        temporary.write_bytes(jpeg_bytes(sheet, 90))


def _places(labeled: Domain) -> list[Place]:
    return [(video, k) for video in labeled.videos for k, frame in enumerate(video.frames) if frame.label]
