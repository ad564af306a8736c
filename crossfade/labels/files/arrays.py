"""Finds the labels, and the frames, that a renderer has saved as arrays below a folder."""

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.labels.files.paths import Picture, describe
from crossfade.media.pictures.array_formats import layer_kinds


@dataclass(frozen=True)
class Arrays:
    """The files of arrays by kind; one that holds a frame and its label is in both lists.

    Attributes:
        unused: {reason: the files that are neither}.
    """

    images: list[Picture] = field(default_factory=list)
    labels: list[Picture] = field(default_factory=list)
    unused: dict[str, list[Picture]] = field(default_factory=dict)


def sort_arrays(root: Path, paths: Sequence[str]) -> Arrays:
    """Classify files by their paths, or else by the names of the layers in the first file of their series."""
    series: dict[tuple[str, str], list[Picture]] = defaultdict(list)
    for picture in map(describe, paths):
        series[picture.kind, re.sub(r"\d+", "", picture.path)].append(picture)
    found = Arrays()
    for (kind, _), pictures in series.items():
        kinds, reason = {kind} - {"image"}, "neither its name nor one of its layers says that it is a label"
        if kind == "image" and not pictures[0].path.lower().endswith(".npy"):
            try:
                kinds = layer_kinds(root / pictures[0].path)
            except UserError as error:  # it may have nothing to do with the data set
                reason = str(error)
        if "image" in kinds:
            found.images.extend(pictures)
        if "label" in kinds:
            found.labels.extend(replace(picture, kind="label") for picture in pictures)
        if not kinds & {"image", "label"}:
            found.unused.setdefault(reason, []).extend(pictures)
    return found
