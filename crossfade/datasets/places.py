"""Takes the places of labels out of params.yaml, so that paths.yaml alone says where the data are."""

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from crossfade.datasets.footage.config import FootageLabels
from crossfade.labels.classes.id_table import is_file_table


def make_portable(section: dict[str, Any], entry: dict[str, Any]) -> None:
    """Make the absolute paths in a data set's `section` relative to a folder in its `entry` of paths.yaml."""
    if section["kind"] == "folder" and is_file_table(table := section.get("table", "")) and Path(table).is_absolute():
        section["table"] = os.path.relpath(table, entry["root"])
    if section["kind"] == "footage" and section.get("train_labels") and "labels_root" not in entry:
        labels = FootageLabels.model_validate(section["train_labels"])
        root = entry["labels_root"] = os.path.commonpath(
            [os.path.normpath(each.folder.parent) for each in labels.parts]
        )
        relative = labels.with_paths(lambda path: Path(os.path.relpath(path, root)))
        section["train_labels"] = relative.model_dump(mode="json", exclude_unset=True)
    if Path(test := section.get("test") or "").is_absolute():
        key = "root" if section["kind"] == "folder" else "labels_root"
        section["test"] = os.path.relpath(test, entry.setdefault(key, str(Path(test).parent)))


def with_places(entry: Mapping[str, Any], change: Callable[[Path], Path]) -> dict[str, Any]:
    """Change each path in an entry of paths.yaml that has only paths and lists of them."""
    return {
        key: str(change(Path(value))) if isinstance(value, str) else [str(change(Path(each))) for each in value]
        for key, value in entry.items()
    }


def within_project(entry: Mapping[str, Any], project: Path) -> dict[str, Any]:
    """Make the paths of such an entry relative if they lie inside of the project, so that all can move together."""
    root = project.resolve()
    return with_places(entry, lambda path: path.relative_to(root) if path.is_relative_to(root) else path)
