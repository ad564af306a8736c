"""Turn the classes into the phrases that an image-text model reads."""

import re

from crossfade.data.label_space import CATCH_ALL_NAMES, LabelSpace
from crossfade.data.rest import rest_class
from crossfade.data.spelling import plain

PLACEHOLDER = re.compile(r"(class|cls|label|category|cat(?=\d)|object|obj|id|output|[a-z])?\d*")
"""Matches normalized names that say nothing about a class, such as `class_3`, `LABEL_0` or `b`."""
SURROUNDINGS = (
    "wall", "floor", "ceiling", "ground", "soil", "sand", "rock", "grass", "trees", "mountain", "sky",
    "water", "road", "building", "fence", "plain background", "table", "shelf", "door", "window", "sidewalk",
    "shadow", "fabric", "paper", "metal surface", "wood",
)  # fmt: skip
THINGS = (
    "person", "animal", "vehicle", "furniture", "plant", "food", "machine", "tool", "container", "cable", "sign",
    "text", "electronic device", "pole", "clothing", "toy",
)  # fmt: skip
"""What the rest of a picture consists of. An image-text model finds no "background", but it finds these."""


def own_phrases(space: LabelSpace) -> list[tuple[str, ...]]:
    """List the phrases of each class: its name or description, and its synonyms; none if these say nothing."""
    given = [space.phrases.get(name, (name,)) for name in space.classes]
    if (rest := rest_class(space.classes)) is not None:
        given[rest] = tuple(text for text in given[rest] if text != space.classes[rest])
    return [tuple(dict.fromkeys(_readable(text) for text in texts if _says_something(text))) for texts in given]


def rest_words(space: LabelSpace) -> tuple[str, ...]:
    """List the usual surroundings and things that are no class. `road sign` and "a car on a road" are not the road."""
    texts = [*map(_readable, space.classes), *(text for texts in own_phrases(space) for text in texts)]
    taken = {re.sub("^(an?|the) |s$", "", text) for text in texts}
    return tuple(word for word in (*SURROUNDINGS, *THINGS) if word.removesuffix("s") not in taken)


def class_phrases(space: LabelSpace) -> list[tuple[str, ...]]:
    """List all that is read for each class: its `own_phrases`, and the `rest_words` for the rest."""
    phrases = own_phrases(space)
    if (rest := rest_class(space.classes)) is not None and any(phrases):
        phrases[rest] += rest_words(space)
    return phrases


def _says_something(text: str) -> bool:
    return not (PLACEHOLDER.fullmatch(plain(text)) or CATCH_ALL_NAMES.fullmatch(plain(text)))


def _readable(text: str) -> str:
    """Write `TrafficCone` and `traffic_cone` as "traffic cone"; SigLIP was trained on text in lower case."""
    return " ".join(re.sub(r"(?<=[a-z])(?=[A-Z])|_", " ", text).lower().split())
