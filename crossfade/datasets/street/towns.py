"""Rendered towns as a labeled source for any classes that have the names of a street's."""

from dataclasses import replace
from pathlib import Path

from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain
from crossfade.data.label_space import OWN, LabelSpace, load_label_space, plain
from crossfade.data.synonyms import REST, with_synonyms
from crossfade.datasets.street.dataset import LABELS, SplitConfig, StreetConfig, prepare

SIZE = (384, 512)
"""Height and width at which the towns are rendered."""


def street_classes(space: LabelSpace) -> list[tuple[int, ...]]:
    """For each class of a label space, the ids of the renderer's classes that it consists of; none if it has none."""
    table = _table(space)
    parts = [tuple(old for old, new in enumerate(table) if new == k) for k in range(len(space.classes))]
    named = any(ids and not REST.fullmatch(plain(name)) for name, ids in zip(space.classes, parts, strict=True))
    return parts if named else [()] * len(parts)  # a street that is all "background" teaches nothing


def rendered_towns(count: int, space: LabelSpace, folder: Path, workers: int = 1) -> Domain:
    """One frame each of so many towns, rendered into a folder unless they are there; unknown classes are ignored."""
    splits = {"train": SplitConfig(videos=count, frames=1)}
    manifest = prepare(StreetConfig(look="varied", size=SIZE, rate=0.7, splits=splits, spans=()), folder, workers)
    return Domain(manifest, None, with_street_table(space), SIZE, ("train",))


def street_synonyms(space: LabelSpace) -> dict[str, str]:
    """{class of the renderer: the class of a label space that means the same under another usual name}."""
    known = with_synonyms(space.classes, space.colors.tolist()).label_space(OWN)
    names, parts = load_label_space(LABELS).classes, street_classes(known)
    found = {names[old]: name for name, ids in zip(space.classes, parts, strict=True) for old in ids}
    return {street: own for street, own in found.items() if plain(street) not in space.names}


def with_street_table(space: LabelSpace) -> LabelSpace:
    """The same classes, with a table for the ids in rendered labels."""
    return replace(space, tables=space.tables | {LABELS: dict(enumerate(_table(space)))})


def _table(space: LabelSpace) -> list[int]:
    """The id in a label space of each of the renderer's classes, by the space's table or by name; 255: it has none."""
    names = load_label_space(LABELS).classes
    if LABELS in space.tables:
        return [space.tables[LABELS].get(k, IGNORE) for k in range(len(names))]
    return [space.names.get(plain(name), IGNORE) for name in names]
