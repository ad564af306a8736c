"""Choose the labeled frames that a foundation teacher learns from, and decide whether an extra source joins them."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Self

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain, Place
from crossfade.data.extra_source import ExtraSource, Parts
from crossfade.data.label_space import IGNORE
from crossfade.data.scans import scan
from crossfade.models.frame.frozen_vit import BLOCKS
from crossfade.teachers.base import TeacherData
from crossfade.teachers.select import labeled_frames, varied_frames

COMPARED_FRAMES = 4
"""The number of frames of an extra source, and half that of the target, whose looks are compared."""
MIN_RESEMBLANCE = 0.42
"""The cosine between mean DINOv2 features from which on two frames show the same kind of scene. To rendered streets,
drives have more than 0.5, and rooms, reefs and aerial pictures of towns less than 0.35."""


@dataclass(frozen=True)
class Sources:
    """The labeled data of a teacher.

    Attributes:
        source, given: the frames that are read of the source, and of the labeled target.
        shown: the ids of the classes that occur in their labels.
        rendered: those of them that occur only in a source that crossfade has rendered.
        extra: the extra source that joins them, if any.
        parts: the classes that it has.
    """

    source: Sequence[Place]
    given: Sequence[Place]
    shown: frozenset[int]
    rendered: frozenset[int]
    extra: ExtraSource | None
    parts: Parts

    @classmethod
    def of(cls, data: TeacherData, count: int, extra: ExtraSource | None) -> Self:
        """Choose about `count` frames of the source, and all labeled ones of the target."""
        space = data.target.label_space
        parts = [()] * len(space.classes) if extra is None else extra.parts(space)
        source = _source_frames(data.source, count, parts)
        given = [] if data.labeled_target is None else labeled_frames(data.labeled_target)
        in_source = _classes_in(data.source, source)
        in_given = _classes_in(data.labeled_target, given)
        is_rendered = any(video.truth is not None for video, _ in source)  # only these have exact optical flow
        rendered = frozenset(in_source - in_given if is_rendered else ())
        return cls(source, given, frozenset(in_source | in_given), rendered, extra, parts)


def resembles(extra: Domain, data: TeacherData, embed: Callable[[Domain, Place], Tensor]) -> bool:
    """Return whether most frames of the target show the same kind of scene as those of an extra source."""

    def looks(domain: Domain, places: Sequence[Place]) -> Tensor:
        return torch.stack([embed(domain, place).chunk(BLOCKS)[-1].float().mean((1, 2)) for place in places])

    theirs = looks(extra, varied_frames(extra, COMPARED_FRAMES)).mean(0, keepdim=True)
    ours = looks(data.target, spread_evenly(data.frames, 2 * COMPARED_FRAMES))
    return bool(F.cosine_similarity(ours, theirs).median() >= MIN_RESEMBLANCE)


def _source_frames(domain: Domain | None, count: int, parts: Parts) -> list[Place]:
    """Choose `count` varied labeled frames, and one more for each class that is in neither these nor `parts`."""
    if domain is None:
        return []
    chosen = varied_frames(domain, count, labeled=True)
    missing = {k for k, ids in enumerate(parts) if not ids} - _classes_in(domain, chosen)
    places = labeled_frames(domain) if missing else []
    for place, shown in zip(places, _classes_of_each(domain, places), strict=True):
        if not missing:
            break
        if found := missing & shown:
            chosen.append(place)
            missing -= found
    return chosen


def _classes_in(domain: Domain | None, places: Sequence[Place]) -> set[int]:
    """Return the ids of the classes that occur in the labels of some frames."""
    if domain is None:
        return set()
    return set[int]().union(*_classes_of_each(domain, places))


def _classes_of_each(domain: Domain, places: Sequence[Place]) -> Iterator[set[int]]:
    return scan(lambda place: {*np.unique(domain.label_of(*place)).tolist()} - {IGNORE}, places)
