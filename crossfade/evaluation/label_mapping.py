"""Chooses the label space in which models are evaluated, and guesses the label mapping if the user gives none."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import numpy as np

from crossfade.core.errors import UserError
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, label_space_names, load_label_space, published_table
from crossfade.data.spelling import plain
from crossfade.evaluation.agreement import agreement, looks
from crossfade.labels.classes.id_table import read_table
from crossfade.labels.classes.synonyms import with_synonyms
from crossfade.labels.masks.reader import LabelReader
from crossfade.labels.overview import Example
from crossfade.models.checkpoint_io import Model
from crossfade.models.starting_weights import class_merging

MIN_PIXEL_ACCURACY = 0.3
"""Minimum pixel accuracy of a model for a label mapping to count as plausible."""

MAPPING_ADVICE = (
    'say what the ids mean, with --table and a list of classes, such as a JSON file {"0": "road", "1": "car", "2": '
    "null}, or the name of a built-in mapping (`crossfade labels NAME` shows them)"
)


def shared_spaces(models: Sequence[Model]) -> list[LabelSpace]:
    """List the label spaces in which all models can be scored, beginning with that of the first model."""
    first = models[0]
    spaces = sorted(map(load_label_space, label_space_names()), key=lambda space: space.name != first.label_space)
    # The model has custom classes, so all built-in mappings are translated to them by class name.
    if spaces[0].name != first.label_space:
        own = with_synonyms(first.classes, first.colors.tolist()).label_space(first.label_space)
        tables = {title: own.own_table(published_table(title), title) for space in spaces for title in space.tables}
        spaces.insert(0, replace(own, tables=tables | own.tables | {own.name: own.tables[OWN]}))
    return [space for space in spaces if all(_can_be_mapped(model, space) for model in models)]


def scored_space(models: Sequence[Model], reader: LabelReader) -> LabelSpace:
    """Choose the first label space that the labels and all models know.

    The user's class list is tried first if it merges classes of a model, and otherwise last.

    Raises:
        UserError: there is none.
    """
    spaces, table = shared_spaces(models), reader.table
    if table.listed is not None:
        with suppress(UserError):  # a list of one class is no label space
            listed = table.listed.label_space(table.where)
            joins = any(listed.also.get(plain(name), IGNORE) != IGNORE for model in models for name in model.classes)
            if all(_can_be_mapped(model, listed) for model in models):
                spaces.insert(0 if joins else len(spaces), listed)
    for space in spaces:
        if space.knows(reader.labels):
            return space
    where = str(reader.exports[0].path) if reader.exports else table.where
    if reader.labels.startswith("{"):
        try:
            shared_spaces(models[:1])[0].own_table(json.loads(reader.labels), where)
        except UserError as error:
            raise UserError(
                f"{str(error).partition('. Add such names')[0]}. In a list for --table, a line such as `plants = "
                "vegetation, terrain` merges classes, and `ignored = pole` leaves one out"
            ) from error
    names = " and ".join(f"'{model.label_space}'" for model in models)
    raise UserError(
        f"the ids of {where} cannot be mapped to classes that the model knows ({names}): give --table a list with the "
        "names of the model's classes"
    )


def guess_table(
    models: Sequence[Model], counts: Sequence[np.ndarray], examples: Sequence[Example], reader: LabelReader
) -> str:
    """Guess the built-in label mapping for which a model's predictions confirm every frequent id and contradict none.

    `counts` are the `predictions_by_id` of each model.

    Raises:
        UserError: there is no such mapping, or two that differ in a rarer id.
    """
    spaces = shared_spaces(models)
    shares: dict[str, float] = {}
    meanings: dict[str, tuple[LabelSpace, np.ndarray]] = {}
    present = np.flatnonzero(np.sum([example.counts for example in examples], 0)).astype(np.uint8)
    first = [OWN] if models[0].label_space not in label_space_names() else [models[0].label_space]
    built_in = sorted({name for title in label_space_names() for name in load_label_space(title).tables})
    for name in dict.fromkeys([*first, *built_in]):
        labels = reader.labels_by(read_table(name))
        space = next((space for space in spaces if space.knows(labels)), None)
        if space is None or not _can_read(space, labels, present):
            continue
        for model, seen in zip(models, counts, strict=True):
            found = agreement(seen, model, space, labels, reader)
            if found.share >= MIN_PIXEL_ACCURACY and not found.unconfirmed and not found.contradictions:
                shares[name] = max(found.share, shares.get(name, 0.0))
                meanings[name] = space, space.map(present, labels, name)
    if not shares:
        predicted = looks(counts[0], models[0], reader) or "no labeled pixel"
        raise UserError(
            f"no built-in label mapping fits the labels, where the model mostly predicts {predicted}: {MAPPING_ADVICE}"
        )
    best = max(shares.values())
    # Equivalent mappings score slightly differently, so the first one near the best is chosen.
    chosen, *others = (name for name, share in shares.items() if share >= best - 0.01)
    space, ids = meanings[chosen]
    for name in (each for each in others if meanings[each][0] is space):
        for k in np.flatnonzero((meanings[name][1] != ids) & (meanings[name][1] != IGNORE) & (ids != IGNORE)):
            raise UserError(
                f"the label mappings {chosen} and {name} both fit, and differ in the id {present[k]}: {MAPPING_ADVICE}"
            )
    return chosen


def _can_read(space: LabelSpace, labels: str, ids: np.ndarray) -> bool:
    """Return whether the label mapping `labels` has an entry for each of `ids`, and tells some of them apart.

    One that takes all ids for the background would be confirmed by any model that finds nothing.
    """
    try:
        mapped = space.map(ids, labels, "")
    except UserError:
        return False
    return len({*mapped[mapped != IGNORE]}) > 1 or np.count_nonzero(mapped != IGNORE) == 1


def _can_be_mapped(model: Model, space: LabelSpace) -> bool:
    """Return whether a model's classes can be mapped to all classes of a label space."""
    try:
        class_merging(model, space)
    except UserError:
        return False
    return True
