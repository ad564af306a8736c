"""Wrappers that accept the argument order of release 0.1.0 for calls whose arguments have been reordered."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from torch import Tensor

from crossfade.evaluation.evaluator import Options
from crossfade.losses import distillation
from crossfade.pretrained.base import Size, State, System


def options(
    self: Options,
    recipe: str = "prediction",
    reference: str = "source_only",
    strips: int = 4,
    clip_frames: int = 24,
    rate: float = 8.0,
) -> None:
    """Initialize `Options` from the old argument order, in which `reference` came second."""
    Options.__init__(self, recipe, strips=strips, clip_frames=clip_frames, reference=reference, rate=rate)


def self_distillation(
    student: Sequence[Tensor], teacher: Sequence[Tensor], weights: Sequence[float] = (1.0, 0.4, 0.4), pool: int = 2
) -> Tensor:
    """Call `self_distillation` with the old argument order, in which `weights` came third."""
    return distillation.self_distillation(student, teacher, pool=pool, weights=weights)


def system(
    self: System,
    title: str,
    sign: tuple[str, ...],
    classifier: str,
    model: Callable[[State], dict[str, Any]],
    rename: Callable[[str], str | None],
    published: Mapping[int, tuple[str, Size]],
    prefixes: tuple[str, ...] = (),
    prepare: Callable[[State], State] = lambda state: state,
) -> None:
    """Initialize `System` from the old argument order, in which `prepare` followed `prefixes`."""
    System.__init__(self, title, sign, classifier, model, rename, published, prefixes, prepare=prepare)
