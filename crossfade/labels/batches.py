"""Tells batches of labels apart, in which one id may mean different classes. `LabelReader` joins them by name."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import list_in, read_classes
from crossfade.labels.matches import Batch, Key, Label


def with_own_lists(labels: Mapping[Key, Label], place: Path) -> Mapping[Key, Label]:
    """Give each label image below `place` the nearest list of classes above it, unless all of these agree."""

    def nearest(folder: Path) -> Path | None:
        return next(
            filter(None, (list_in(each) for each in (folder, *folder.parents) if each.is_relative_to(place))), None
        )

    lists = {folder: nearest(folder) for folder in {label.path.parent for label in labels.values()}}
    files = {*lists.values()}
    if len(files) < 2 or len({_meaning(file) if file else None for file in files}) < 2:
        return labels
    batches = {folder: Batch(file.parent, str(file)) if file else Batch(place) for folder, file in lists.items()}
    return {key: replace(label, batch=batches[label.path.parent]) for key, label in labels.items()}


def in_batch(label: Label, batch: Batch) -> Label:
    """Put a label into a batch; one that has its own only takes the list of classes, if it lacks that."""
    own = label.batch or batch
    return replace(label, batch=Batch(own.place, own.table or batch.table))


def joined(*groups: Collection[Label]) -> list[Label]:
    """Join the labels for scores and those to train on. If only some come from exports, each group is a batch."""
    labels = [label for group in groups for label in group]
    if len(groups) < 2 or len({label.annotation is None for label in labels if label.batch is None}) < 2:
        return labels
    return [
        replace(label, batch=label.batch or Batch(next(iter(group)).path.parent)) for group in groups for label in group
    ]


def by_batch(labels: Iterable[Label]) -> dict[Batch, list[Label]]:
    """Group labels, so that each group can be read as if there were no other; empty if no label has a batch."""
    groups: dict[Batch, list[Label]] = {}
    for label in labels:
        groups.setdefault(label.batch or Batch(), []).append(replace(label, batch=None) if label.batch else label)
    return {} if [*groups] == [Batch()] else groups


def _meaning(file: Path) -> frozenset[object]:
    return frozenset((plain(entry.name), entry.id, entry.color) for entry in read_classes(file).classes)
