"""The interface of extra sources: labeled frames that can join a user's source where they fit the classes."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from crossfade.data.dataset import Domain
from crossfade.data.label_space import LabelSpace
from crossfade.data.rest import rest_class

Parts = Sequence[tuple[int, ...]]
"""For each class of a label space, the ids of the extra source's classes that it consists of; there may be none."""


@dataclass(frozen=True)
class ExtraSource:
    """Labeled frames of one kind of scene, such as streets, with classes of their own.

    Attributes:
        title: what its frames are called in messages, in the plural.
        classes: the number of its classes.
        parts: maps the classes of a label space to its own.
        frames: takes a number of frames, a label space, a cache folder and a number of worker processes, and returns
            that many frames with labels in the label space.
        heads: {encoder: the name or folder of a model whose head was trained on many of its frames}.
    """

    title: str
    classes: int
    parts: Callable[[LabelSpace], Parts]
    frames: Callable[[int, LabelSpace, Path, int], Domain]
    heads: Mapping[str, str] = field(default_factory=dict)

    def fits(self, space: LabelSpace) -> bool:
        """Return whether it has at least half of the classes; a room is no street because both have walls."""
        rest = rest_class(space.classes)
        has = [
            bool(ids) for k, ids in enumerate(self.parts(space)) if k != rest and space.classes[k] not in space.added
        ]
        return 2 * sum(has) >= len(has) > 0
