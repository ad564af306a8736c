"""Keep every folder and every class in the part of a large source that is used."""

import json
from collections import Counter
from collections.abc import Iterable, Sequence

import numpy as np

from crossfade.core.progress import ProgressBar
from crossfade.core.spacing import spread_irregularly
from crossfade.data.label_space import IGNORE
from crossfade.labels.classes.id_table import IdTable
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Batch, Label, counted, short
from crossfade.media.images import image_size

RARE_SHARE, ENOUGH_CLIPS = 0.04, 40
"""A class is rare in a sample if less than this share of its clips show it, and fewer than this number."""


def sample_source(clips: Sequence[Sequence[Label]], count: int, table: IdTable) -> list[int]:
    """Choose the positions of `count` clips with labels, and of more for rare classes.

    Each folder of the source gets an equal part of `count`, and leaves to the others what it does not need.
    """
    folders: dict[Batch | None, list[int]] = {}
    for k, labels in enumerate(clips):
        if labels:
            folders.setdefault(labels[0].batch, []).append(k)
    chosen: list[int] = []
    for done, own in enumerate(sorted(folders.values(), key=len)):
        chosen += spread_irregularly(own, max(1, (count - len(chosen)) // (len(folders) - done)))
    return _with_rare_classes(chosen, clips, table)


def _with_rare_classes(chosen: Sequence[int], clips: Sequence[Sequence[Label]], table: IdTable) -> list[int]:
    """Add to the positions of the `chosen` clips those of others, as long as they show an id that is rare.

    All labels are read, unless the ids are listed and none is rare. Raises a UserError for an unreadable one.
    """
    kept, seen = {*chosen}, Counter[int]()
    enough = min(ENOUGH_CLIPS, max(1, int(RARE_SHARE * len(chosen))))
    others = [k for k, labels in enumerate(clips) if labels and k not in kept]
    if not others:
        return sorted(kept)
    reader = LabelReader([label for labels in clips for label in labels], table)
    listed = json.loads(reader.labels) if reader.labels.startswith("{") else {}
    possible = {int(k) for k, name in listed.items() if name} or {*range(IGNORE + 1)}
    with ProgressBar("looking for rare classes", len(chosen) + len(others)) as bar:
        for k in (*chosen, *others):
            shown = {each for label in clips[k] for each in shown_classes(reader.read(label.path, frame_size(label)))}
            if any(seen[each] < enough for each in shown):
                kept.add(k)
                seen.update(shown)
            if all(seen[each] >= enough for each in possible):
                break
            bar.advance()
    return sorted(kept)


def describe_subset(used: int, total: int) -> list[str]:
    """Say how many frames are used and how to use more, unless all are."""
    advice = "for more, raise the data set's `frames` in a project, or --minutes or --steps of `crossfade adapt`"
    return [f"{used} of the {total} frames are used; {advice}"] if used < total else []


def describe_folders(used: Iterable[Label], labels: Iterable[Label]) -> list[str]:
    """Say how many labels of each of several folders are used, unless all are."""
    some, every = (Counter(label.batch.place for label in each if label.batch) for each in (used, labels))
    parts = (f"{some[place]} of {count} in {short(place)}" for place, count in every.items())
    return [f"labeled frames in use: {', '.join(parts)}"] if some != every else []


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
