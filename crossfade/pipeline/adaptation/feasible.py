"""Refuse a plan that cannot work, before anything is written."""

from collections.abc import Mapping
from typing import Any

from crossfade.core.errors import UserError
from crossfade.datasets.given_labels import STREETS
from crossfade.datasets.street.towns import TOWNS, street_classes
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.config.students import FROZEN
from crossfade.teachers.names.phrases import class_phrases


def check_feasible(given: Given) -> None:
    """Raise a UserError if the source model cannot be trained, or an option does not fit the model or the data."""
    model, has_video = given.fine_tuned, not given.opened or not all(each.are_photos for each in given.opened)
    if given.streets and not TOWNS.fits(given.start.space):
        raise UserError(f"rendered streets show fewer than half of the classes: leave out --source {STREETS}")
    if given.memory and given.recipe == "model":
        raise UserError(f"only a student on DINOv2 can have a memory: leave out --memory, or add --student {FROZEN}")
    if given.memory and not has_video:
        raise UserError("a memory learns from video, and these are photos: leave out --memory")
    if model is None:
        return
    if any(isinstance(part, FrozenViT) for part in model.network.frame.modules()):
        raise UserError(
            "this model has a frozen transformer inside another network, and cannot be adapted: use it as it is, "
            "name it by --teacher, or choose another --student"
        )
    if isinstance(model.network.temporal.schedule, KeyFrames):
        raise UserError(
            "the model segments most frames from key frames, which cannot be adapted: adapt a model without a "
            "temporal module"
        )
    if model.network.past and not has_video:
        raise UserError("the model reads several frames, and these are photos: give video, or choose a --student")


def check_teachable(teacher: Mapping[str, Any], given: Given) -> None:
    """Say which classes only clicks can teach; raise a UserError if the teacher has nothing to start from."""
    if given.source is not None or given.labeled or teacher["kind"] != "foundation":
        return
    space, has_model = given.start.space, given.start.model is not None
    nothing: list[tuple[Any, ...]] = [()] * len(space.classes)
    read = class_phrases(space) if teacher.get("names") else nothing
    rendered = street_classes(space) if given.uses_street_models else nothing
    ways = zip(space.classes, read, rendered, strict=True)
    lacking = [name for name, *each in ways if not any(each) and name not in space.added]
    if lacking and not has_model and teacher.get("names"):
        print(
            f"only clicks can teach {', '.join(lacking)}, whose names say nothing about their looks: "
            "`crossfade review` opens the result for that"
        )
    elif len(lacking) == len(space.classes) or (lacking and not has_model):
        raise UserError(
            f"nothing can teach the classes {', '.join(lacking[:5])}: give labeled images by --source or --labels, "
            "or give the classes names that say what they look like by --classes"
        )
