"""Checks the user's labels before an adaptation starts, and says how they were understood."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np

from crossfade.core.errors import UserError, error_context
from crossfade.core.files import write_png
from crossfade.data import visualization
from crossfade.data.label_space import OWN
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.frames_with_labels import open_footage
from crossfade.datasets.source_folder import find_labels
from crossfade.evaluation.agreement import agreement, describe_contradictions, predictions_by_id
from crossfade.labels.batches import by_batch
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.matches import Label, short
from crossfade.labels.overview import (
    is_black_and_white,
    mapping_lines,
    read_classes_at_full_size,
    read_examples,
    sheet_rows,
    white_is_ignored,
)
from crossfade.pipeline.adaptation.start import Start

CHECKED_LABELS = 8
"""Number of labels of each folder that are read."""


class _Labels(NamedTuple):
    """Some labels, notes on how they found their frames, and their label mapping."""

    labels: Sequence[Label]
    notes: Sequence[str]
    table: str


def check_labels(
    start: Start, footage: FootageConfig, source: OwnFolderConfig | None, sheet: Path
) -> tuple[int, list[np.ndarray]]:
    """Print which id of `--labels` and `--source` is which class, and draw some of their labels on a sheet.

    Without a list of classes, the ids are assumed to be those of the source model, or the positions of the classes.

    Returns:
        The number of the footage's labeled frames, and some labels of the source as (H, W) class ids.

    Raises:
        UserError: labels cannot be read, or the model's predictions contradict that assumption.
    """
    rows, space, model, given = [], start.space, start.model, _given(footage, source)
    for option, (labels, notes, table) in _batches(given):
        with error_context(option):
            reader = LabelReader(labels, read_table(table))
            examples = read_examples(labels, reader, CHECKED_LABELS)
            said = [*notes, *mapping_lines(examples, reader, space)]
            found = model and agreement(predictions_by_id(model, examples), model, space, reader.labels, reader)
            contradictions = found.contradictions if found else []
            is_assumed = table == OWN and not reader.exports
            if is_assumed and is_black_and_white(examples, reader, space):
                raise UserError(f"{white_is_ignored(space)} in a classes.txt in their folder")
            if is_assumed and contradictions:
                raise UserError(
                    f"the labels do not seem to use the model's ids ({'; '.join(contradictions)}): put a "
                    "classes.txt with lines such as `3 sky` into their folder, or give --table"
                )
        if is_assumed:
            whose = "the positions of the classes as ids" if model is None else "the model's ids or colors"
            said.insert(0, f"assumed: the labels use {whose}; --table corrects it")
        elif contradictions:
            said.append(f"warning: {describe_contradictions(contradictions, reader)}")
        print("\n".join(f"{option}: {sentence}" for sentence in said))
        rows.append(sheet_rows(option, examples, reader, space))
    if rows:
        write_png(sheet, visualization.stacked(rows))
        print(f"check the labels on {sheet}", flush=True)
    labeled = len(given["--labels"].labels) if "--labels" in given else 0
    if source is None:
        return labeled, []
    labels, _, table = given["--source"]
    with error_context("--source"):
        return labeled, read_classes_at_full_size(labels, LabelReader(labels, read_table(table)), space)


def _batches(given: Mapping[str, _Labels]) -> Iterator[tuple[str, _Labels]]:
    """Yield the items of `_given`, with each batch of labels by itself, after printing the notes on all."""
    for option, (labels, notes, table) in given.items():
        if not (batches := by_batch(labels)):
            yield option, given[option]
            continue
        print("".join(f"{option}: {note}\n" for note in notes), end="")
        assumed = [] if table == OWN else [f"assumed: the ids are those of {read_table(table).where}"]
        for batch, own in batches.items():
            yield f"{option} {short(batch.place)}", _Labels(own, [] if batch.table else assumed, batch.table or table)


def _given(footage: FootageConfig, source: OwnFolderConfig | None) -> dict[str, _Labels]:
    """Find the labels of the options that are given."""
    given = {}
    if (labels := footage.train_labels) is not None:
        with error_context("--labels"):
            opened = open_footage(footage.patterns, labels)
        given["--labels"] = _Labels(opened.labels, opened.notes[1:], labels.table)
    if source is not None:
        with error_context("--source"):
            given["--source"] = _Labels(*find_labels(source), str(source.table_file or source.table))
    return given
