"""Joins the folders of a source, each of which is read as if it were the only one."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.folder.splits import Files
from crossfade.datasets.footage.config import EarlierLabels, FootageConfig, FootageLabels
from crossfade.datasets.footage.files import open_videos
from crossfade.labels.batches import in_batch
from crossfade.labels.classes.class_list import find_classes
from crossfade.labels.files.paths import Picture
from crossfade.labels.matches import Batch, Label, counted
from crossfade.media.folders import existing_folder


def keys_for(more_roots: Sequence[Path]) -> dict[str, Any]:
    """Return the keys in params.yaml of a source that has further folders."""
    return {"folders": 1 + len(more_roots), "splits": {"train": 1.0}} if more_roots else {}


def parts_of(config: OwnFolderConfig) -> list[OwnFolderConfig]:
    """Configure each of several folders, or none if there is only one; raises UserError if they cannot be joined."""
    if config.folders > 1 + len(config.more_roots):
        raise UserError(
            f"it has {config.folders} folders, and paths.yaml names {1 + len(config.more_roots)}: list the others "
            "there, as in `{root: FIRST, more_roots: [SECOND]}`"
        )
    if not config.more_roots:
        return []
    if config.label_places:
        raise UserError("several sources cannot share one path of labels: put the labels of each into its folder")
    if not config.is_all_for_training:
        raise UserError("only a source can have `more_roots`: give it `splits: {train: 1.0}` in params.yaml")
    roots = [
        existing_folder(config.root),
        *(existing_folder(each, "more_roots in paths.yaml") for each in config.more_roots),
    ]
    for inner, outer in permutations(roots, 2):
        if inner.is_relative_to(outer):
            raise UserError(f"{inner} is a part of {outer}, so it would be read twice: give only one of them")
    tables = {root: str(find_classes(root) or config.table_file or config.table) for root in roots}
    return [
        config.model_copy(update={"root": root, "table": tables[root], "more_roots": (), "folders": 1})
        for root in roots
    ]


def joined_files(parts: Sequence[Files]) -> Files:
    """Join the images of several folders, which get absolute paths; raises UserError if one has no labeled images."""
    if not any(part.images for part in parts):
        return parts[0]
    images: list[Picture] = []
    labels: dict[str, Path] = {}
    matched: dict[Path, Label] = {}
    for part in parts:
        if not part.images:
            raise UserError(f"{part.root} has no images, as the other sources do: if it has videos, save their frames")
        if not part.labels:
            raise no_labels_error(part.root, part.notes[1:])
        batch = Batch(part.root, str(file) if (file := find_classes(part.root)) else None)
        images += [replace(image, path=str(part.root / image.path)) for image in part.images]
        labels |= {str(part.root / image): label for image, label in part.labels.items()}
        matched |= {path: in_batch(label, batch) for path, label in part.matched.items()}
    total = f"{counted(len(images), 'image')} and {counted(len(labels), 'label')} in {len(parts)} folders"
    return Files(parts[0].root, images, labels, matched, [total, *(note for part in parts for note in part.notes)])


def joined_footage(parts: Sequence[FootageConfig]) -> FootageConfig:
    """Join the videos of several folders, whose labels stay with them; raises UserError if one has no labels."""
    labels, end = [], 0
    for part in parts:
        if part.labels is None:
            raise no_labels_error(Path(part.patterns[0]), ())
        first, end = end, end + len(open_videos(part.patterns)[0])
        labels.append(EarlierLabels(folder=part.labels.folder, table=part.labels.table, videos=(*range(first, end),)))
    videos = tuple(pattern for part in parts for pattern in part.patterns)
    return parts[0].model_copy(update={"videos": videos, "labels": FootageLabels.of(labels, for_oracle=1.0)})


def no_labels_error(root: Path, notes: Sequence[str]) -> UserError:
    """Make the error for a source without labels; `notes` say what was left out."""
    reasons = "".join(f" ({note})" for note in notes)
    return UserError(f"there are no labels in {root}{reasons}: put PNGs into labels/ there")
