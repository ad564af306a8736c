"""Provides rendered street scenes as a labeled source domain for any label space that has street classes."""

from dataclasses import replace
from pathlib import Path

from crossfade.data.dataset import Domain
from crossfade.data.extra_source import ExtraSource
from crossfade.data.label_space import IGNORE, OWN, LabelSpace, load_label_space
from crossfade.data.rest import rest_class
from crossfade.data.spelling import plain
from crossfade.datasets.renderer.class_ids import ROAD as ROAD
from crossfade.datasets.street.dataset import LABELS, SplitConfig, StreetConfig, prepare
from crossfade.labels.classes.synonyms import with_synonyms

SIZE = (384, 512)
"""Height and width at which the streets are rendered."""
HEADS = {"dinov2-small": "street-dinov2", "dinov2-base": "street-dinov2-base"}
"""The models that come with crossfade whose heads were trained on hundreds of streets, by their encoders."""


def street_classes(space: LabelSpace) -> list[tuple[int, ...]]:
    """List, for each class of a label space, the ids of the renderer's classes that map to it; there may be none."""
    table = _map_classes(space)
    parts = [tuple(old for old, new in enumerate(table) if new == k) for k in range(len(space.classes))]
    rest = rest_class(space.classes)
    named = any(ids for k, ids in enumerate(parts) if k != rest)
    return parts if named else [()] * len(parts)  # a street that is all "background" teaches nothing


def rendered_towns(count: int, space: LabelSpace, folder: Path, workers: int = 1) -> Domain:
    """Render one frame each of `count` random street scenes into `folder`, unless cached; return them as a domain."""
    splits = {"train": SplitConfig(videos=count, frames=1)}
    manifest = prepare(StreetConfig(look="varied", size=SIZE, rate=0.7, splits=splits, spans=()), folder, workers)
    return Domain(manifest, None, with_street_table(space), SIZE, ("train",))


def street_synonyms(space: LabelSpace) -> dict[str, str]:
    """Map renderer classes to the classes of a label space that mean the same but have a different name."""
    known = with_synonyms(space.classes, space.colors.tolist()).label_space(OWN)
    names, parts = load_label_space(LABELS).classes, street_classes(known)
    found = {names[old]: name for name, ids in zip(space.classes, parts, strict=True) for old in ids}
    return {street: own for street, own in found.items() if plain(street) not in space.names}


def with_street_table(space: LabelSpace) -> LabelSpace:
    """Return the label space with an added mapping from the street renderer's class ids to its own classes."""
    return replace(space, tables=space.tables | {LABELS: dict(enumerate(_map_classes(space)))})


def _map_classes(space: LabelSpace) -> list[int]:
    """Map each renderer class to its id in a label space, by the space's mapping or by name; 255 if it has none."""
    names = load_label_space(LABELS).classes
    if LABELS in space.tables:
        return [space.tables[LABELS].get(k, IGNORE) for k in range(len(names))]
    return [space.names.get(plain(name), IGNORE) for name in names]


TOWNS = ExtraSource("rendered streets", len(load_label_space(LABELS).classes), street_classes, rendered_towns, HEADS)
