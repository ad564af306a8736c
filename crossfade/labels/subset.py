"""Keep every class in the part of a large source that is used."""

import json
from collections.abc import Sequence

import numpy as np

from crossfade.data.images import image_size
from crossfade.data.label_space import IGNORE
from crossfade.labels.classes.id_table import IdTable
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, counted
from crossfade.progress import ProgressBar


def with_every_class(chosen: Sequence[int], clips: Sequence[Sequence[Label]], table: IdTable) -> list[int]:
    """Add to the positions of the `chosen` clips that of one clip for each id that only the others show.

    All labels are read, unless the ids are listed and have all been found. Raises a UserError for an unreadable one.
    """
    kept, seen = {*chosen}, set[int]()
    others = [k for k, labels in enumerate(clips) if labels and k not in kept]
    if not others:
        return sorted(kept)
    reader = LabelReader([label for labels in clips for label in labels], table)
    listed = json.loads(reader.labels) if reader.labels.startswith("{") else {}
    possible = {int(k) for k, name in listed.items() if name} or {*range(IGNORE + 1)}
    with ProgressBar("looking for rare classes", len(chosen) + len(others)) as bar:
        for k in (*chosen, *others):
            shown = {each for label in clips[k] for each in shown_classes(reader.read(label.path, frame_size(label)))}
            if shown - seen:
                kept.add(k)
                seen |= shown
            if seen >= possible:
                break
            bar.advance()
    return sorted(kept)


def describe_subset(used: int, total: int) -> list[str]:
    """Say how many frames are used and how to use more, unless all are."""
    advice = "for more, raise the data set's `frames` in a project, or --minutes or --steps of `crossfade adapt`"
    return [f"{used} of the {total} frames are used; {advice}"] if used < total else []


def describe_scored_labels(scored: int, total: int, lacking: Sequence[str] = (), split: str = "val") -> str:
    """Say how many labels are held out; `lacking` names the videos with labels of which none is."""
    names = f", none of {', '.join(lacking[:5])}{', …' * (len(lacking) > 5)}" if lacking else ""
    return f"held out in the split {split}: {scored} of {counted(total, 'label')}{names}"


def frame_size(label: Label) -> tuple[int, int]:
    """Return the (H, W) of the frame or photo that a label belongs to."""
    return label.frame[0].size_of(label.frame[1]) if label.frame else image_size(label.photo or label.path)


def shown_classes(ids: np.ndarray) -> set[int]:
    """Return the ids that occur in a label image (H, W)."""
    return set(np.flatnonzero(np.bincount(ids.ravel())).tolist())
