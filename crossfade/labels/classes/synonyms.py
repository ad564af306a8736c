"""Finds the names that the built-in label spaces have for the classes of any model."""

from collections.abc import Sequence
from typing import Any

from crossfade.core.validation import validated
from crossfade.data.label_space import IGNORE, VOID, label_space_names, load_label_space
from crossfade.data.rest import rest_class
from crossfade.data.spelling import plain
from crossfade.labels.classes.class_list import ClassList

COARSE_CLASSES = {
    "drivablearea": ("road",),
    "flat": ("road", "sidewalk"),
    "construction": ("building", "wall", "fence"),
    "nature": ("vegetation", "terrain"),
    "human": ("person", "rider"),
    "people": ("person", "rider"),
    "vehicle": ("car", "truck", "bus", "train", "motorcycle", "bicycle"),
}
"""Coarse classes that no built-in label space has, mostly Cityscapes categories, and the classes they contain."""


def with_synonyms(classes: Sequence[str], colors: Sequence[Sequence[int]]) -> ClassList:
    """List a model's classes together with the names that the built-in label spaces have for them.

    Two names mean one class if some label space maps both to the same class and none has both. So a truck is not a
    car, although CamVid counts it as one, because Cityscapes has both. Names that mean none of the classes are ignored.

    Args:
        classes: the names of the model's outputs, in order; their positions are the ids in the result. Outputs with
            the same name become one class, in the place and with the color of the first.
        colors: [red, green, blue] of each output.
    """
    outputs: dict[str, list[int]] = {}
    for k, name in enumerate(classes):
        outputs.setdefault(plain(name), []).append(k)
    classes, colors = [classes[ids[0]] for ids in outputs.values()], [colors[ids[0]] for ids in outputs.values()]
    spaces = [load_label_space(title) for title in label_space_names()]
    lists = [{*map(plain, space.classes)} for space in spaces]
    known, own = set().union(*lists), {plain(name): name for name in classes}
    # For each class, the names that also refer to it unless another class has that name.
    parts: dict[str, tuple[str, ...]] = {}
    for name in classes:
        first = plain(name.partition(",")[0])  # of "car, auto"
        parts[name] = COARSE_CLASSES.get(first.removesuffix("s"), (first, first.removesuffix("s")))
    # Specific classes choose first, and groups get what is left.
    for name in sorted(parts, key=lambda name: len({*parts[name]} & known)):
        own = {part: name for part in parts[name] if part in known} | own
    rest = None if (position := rest_class(classes)) is None else classes[position]
    also: dict[str | None, list[str]] = {}
    for name, mine in own.items():
        if name != plain(mine):
            also.setdefault(mine, []).append(name)
    for name in sorted(known - own.keys()):
        same = [mine for mine in own if any(s.names.get(name, IGNORE) == s.names.get(mine) != IGNORE for s in spaces)]
        only = [own[mine] for mine in same if not any({name, mine} <= both for both in lists)]
        also.setdefault(only[0] if only else None if same else rest, []).append(name)
    entries: list[dict[str, Any]] = []
    for name, color in zip(classes, colors, strict=True):
        ids = outputs[plain(name)]
        entry = {"name": name, "id": ids if len(ids) > 1 else ids[0], "color": tuple(color), "also": also.get(name, [])}
        # The model predicts this class, so it is renamed in order not to be dropped as void.
        if VOID.fullmatch(plain(name)):
            entry |= {"name": f"{name} pixels", "also": [name]}
        if any(entry["color"] == other.get("color") for other in entries):
            del entry["color"]
        entries.append(entry)
    return validated(ClassList, {"classes": entries, "ignored": also.get(None, [])}, "the model's classes")
