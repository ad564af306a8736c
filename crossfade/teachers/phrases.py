"""Turn the classes into the phrases that an image-text model reads."""

import re
from collections.abc import Sequence

from crossfade.data.label_space import CATCH_ALL_NAMES, LabelSpace, plain

PLACEHOLDER = re.compile(r"(class|cls|label|category|cat(?=\d)|object|obj|id|output|[a-z])?\d*")
"""Matches normalized names that say nothing about a class, such as `class_3`, `LABEL_0` or `b`."""
SURROUNDINGS = (
    "wall", "floor", "ceiling", "ground", "soil", "sand", "rock", "grass", "trees", "mountain", "sky",
    "water", "road", "building", "fence", "plain background",
)  # fmt: skip
"""What a catch-all class stands for. An image-text model finds no "background", but it finds these."""


def class_phrases(space: LabelSpace) -> list[tuple[str, ...]]:
    """List the phrases of each class: its name or description, and its synonyms; none if these say nothing."""
    given = [space.phrases.get(name, (name,)) for name in space.classes]
    own = [tuple(dict.fromkeys(_readable(text) for text in texts if _says_something(text))) for texts in given]
    catch_all = next((k for k, name in enumerate(space.classes) if CATCH_ALL_NAMES.fullmatch(plain(name))), None)
    if catch_all is not None and any(own) and not own[catch_all]:
        own[catch_all] = surroundings(own)
    return own


def surroundings(phrases: Sequence[tuple[str, ...]]) -> tuple[str, ...]:
    """List the usual surroundings that none of the classes' phrases mentions."""
    words = {word.removesuffix("s") for texts in phrases for text in texts for word in re.findall(r"\w+", text)}
    return tuple(each for each in SURROUNDINGS if not any(word.startswith(each.removesuffix("s")) for word in words))


def _says_something(text: str) -> bool:
    return not (PLACEHOLDER.fullmatch(plain(text)) or CATCH_ALL_NAMES.fullmatch(plain(text)))


def _readable(text: str) -> str:
    """Write `TrafficCone` and `traffic_cone` as "traffic cone"; SigLIP was trained on text in lower case."""
    return " ".join(re.sub(r"(?<=[a-z])(?=[A-Z])|_", " ", text).lower().split())
