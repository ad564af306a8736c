"""Fit the sizes of a plan to the frames, to the source's labels and to a given model.

Each function changes `values`, which has the keys of a recipe in config/plans.yaml, with its presets written out.
"""

import copy
import math
from collections.abc import Sequence
from typing import Any

from crossfade.core.errors import UserError
from crossfade.data.dataset import fitted_size, rows_to_store, shrinking_note
from crossfade.data.scale_plan import plan_scale, plan_without_labels
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.pipeline.adaptation.given import Given
from crossfade.pipeline.adaptation.start import is_default_model
from crossfade.pipeline.config.students import FROZEN

MAX_CROP_PIXELS = 384 * 768
"""Pixels of the crops that a network for larger frames trains on."""
TEACHER_PIXELS = 480 * 640, 512 * 1024
"""The smallest and the largest frames of the teacher: its patches are 16 pixels wide, and its time grows with the
square of their number."""

Values = dict[str, Any]


def fit_sizes(values: Values, given: Given) -> Sequence[str]:
    """Set the sizes of the student, its crops, the teacher and the stored frames; return sentences on the choice."""
    start, usual = given.start, fitted_size(given.shape, values["size"])
    if given.fine_tuned is not None:
        _fit_to_model(values, given.fine_tuned)
    else:
        values["size"] = start.given.size if start.student is None and start.given else start.size or values["size"]
    size, reasons = fitted_size(given.shape, values["size"]), list[str]()
    if start.student == FROZEN and start.model is None and not start.is_sized:  # its teacher still needs all pixels
        plan = plan_without_labels([given.shape, *given.other_shapes], size)
        size, reasons = plan.size, [*plan.sentences]
    values["size"], values["streets"]["size"] = size, fitted_size(given.shape, tuple(values["streets"]["size"]))
    teacher = tuple(values["teacher"]["size"])
    if start.is_sized and given.recipe != "source" and math.prod(size) > math.prod(teacher):
        factor = min(1.0, (max(TEACHER_PIXELS[1], math.prod(teacher)) / math.prod(size)) ** 0.5)
        teacher = values["teacher"]["size"] = round(factor * size[0]), round(factor * size[1])
    read = fitted_size(given.shape, teacher)
    _store_rows(values["footage"], given, size, read)
    if given.recipe == "source":
        return _fit_to_labels(values, given, usual)
    if given.recipe == "model":
        training = values["adapted"]["training"]
        training["crop"] = [*map(min, fitted_size(given.shape, tuple(training["crop"])), size)]
    if note := shrinking_note(given.shape, size):
        reasons.append(f"note: {note}")
    if math.prod(size) > 2 * math.prod(read):
        reasons.append(
            f"note: the teacher reads frames at {read[1]} by {read[0]} pixels, so it labels no smaller things than "
            "show there; with --source, the student learns these from the source"
        )
    return reasons


def _store_rows(footage: Values, given: Given, *sizes: tuple[int, int]) -> None:
    """Store as many rows of each frame as a network reads at any of these sizes."""
    footage["height"] = max(footage["height"], *(rows_to_store(given.other_shapes, each) for each in sizes))


def _fit_to_labels(values: Values, given: Given, usual: tuple[int, int]) -> Sequence[str]:
    """Choose the size at which the source's thin things survive; an encoder reads at most the `usual` one."""
    start, labels = given.start, given.source_labels
    known = start.student is None and start.model and find_detailed(start.model.network.frame)
    chosen = values["size"] if known or start.is_sized else None
    plan = plan_scale(labels, start.space.classes, given.shape, usual if chosen else values["size"], chosen)
    values["size"] = plan.size
    if not known:
        values["network"]["shrink"] = plan.shrink
    for training in (values["network"]["pretraining"]["training"], values["adapted"]["training"]):
        training["crop"] = plan.crop(min(training["crop"]))
    _store_rows(values["footage"], given, plan.size)
    shapes = [(each.shape[0], each.shape[1]) for each in labels]
    values["source"]["height"] = max(values["footage"]["height"], rows_to_store(shapes, plan.size))
    return plan.sentences


def _fit_to_model(values: Values, model: Model) -> None:
    """Take the sizes, and what else follows from its layers, from a model that is fine-tuned."""
    streets, recipe = values["streets"], values["adapted"]
    streets["splits"]["train"]["frames"] = 2 if model.network.past else 1  # a temporal module reads no single images
    if is_default_model(model):
        if "size" in model.description.get("origins", {}):  # by --size, which holds for the student too
            values["size"] = model.size
        return
    pixels, wanted = math.prod(model.size), math.prod(values["teacher"]["size"])
    cropped = min(0.75, (MAX_CROP_PIXELS / pixels) ** 0.5)
    least, most = ((max(wanted, limit) / pixels) ** 0.5 for limit in TEACHER_PIXELS)
    enlarged = min(4.0, most, max(1.0, least))
    values["size"], streets["size"] = model.size, min(model.size, streets["size"], key=math.prod)
    values["teacher"]["size"] = [round(side * enlarged) for side in model.size]
    recipe["training"]["crop"] = [int(side * cropped) for side in model.size]
    recipe["training"]["optimizer"]["frozen_stride"] = frozen_stride(model.network.frame)
    # Published score fusion does not check its optical flow.
    recipe["method"]["mixing"]["check_origin"] = getattr(model.network.temporal, "validity", True)


def frozen_stride(frame: FrameModel) -> int:
    """Find the stride (8 or 4) up to which the encoder's first layers can be frozen; 0 if they cannot."""
    frame = copy.deepcopy(frame)
    for stride in (8, 4):
        frame.requires_grad_(True)
        try:
            frame.freeze(stride)
        except UserError:
            continue
        if any(parameter.requires_grad for parameter in frame.parameter_groups()["encoder"]):
            return stride
    return 0
