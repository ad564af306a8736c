"""The planner of `crossfade adapt` and `crossfade init`, with three layers of which each overrides the one before:

1. the recipe of the experiment `footage`,
2. the presets that apply, from the section `adapt` of config/presets.yaml,
3. what is computed from the model, the frames and the user's options.

A student that learns from the user's source takes only its footage and its teacher from these layers. Its trainings and
its sizes are planned in `crossfade.pipeline.adaptation.source_plan`.
"""

import copy
import math
from collections.abc import Mapping
from dataclasses import replace
from functools import reduce
from typing import Any

from torch import nn

from crossfade.core.errors import UserError, error_context
from crossfade.data.dataset import fitted_size, rows_to_store, shrinking_note
from crossfade.data.rest import rest_class
from crossfade.data.scale_plan import plan_without_labels
from crossfade.data.survival import InputPlan
from crossfade.datasets.folder.config import OwnFolderConfig
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.given_labels import paths_of
from crossfade.datasets.source_folder import source_config
from crossfade.datasets.street.dataset import StreetConfig
from crossfade.datasets.street.towns import street_classes
from crossfade.methods.frozen_head import USEFUL_STEPS, FrozenHeadConfig
from crossfade.methods.memory import TrainMemoryConfig
from crossfade.methods.stcl import STCLConfig
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.frozen_vit import FrozenViT
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.frozen.encoder import ENCODERS
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.pipeline.adaptation.config import AdaptConfig, updated
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES as DEFAULT_MINUTES
from crossfade.pipeline.adaptation.given import Given as Given
from crossfade.pipeline.adaptation.params import START
from crossfade.pipeline.adaptation.source_plan import fitted_to_source, two_trainings
from crossfade.pipeline.adaptation.start import is_default_model
from crossfade.pipeline.config.paths import NO_SOURCE as NO_SOURCE
from crossfade.pipeline.config.presets import KEY, beyond, merged, preset, read_presets, resolved_network
from crossfade.pipeline.config.schema import Continued
from crossfade.pipeline.config.students import DISTILLED, FROZEN, MEMORY_RECIPE, SMALL_NETWORK, STUDENTS
from crossfade.pipeline.named_models import model_folder
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.model import ModelOptions
from crossfade.training.config import TrainingConfig

LONG_STEPS = 1200
"""The steps from which the preset `long` applies."""
MAX_CROP_PIXELS = 384 * 768
"""Pixels of the crops that a network for larger frames trains on."""
TEACHER_PIXELS = 480 * 640, 512 * 1024
"""The smallest and the largest frames of the teacher: its patches are 16 pixels wide, and its time grows with the
square of their number."""
SOURCE_FRAMES_PER_TARGET = 25
"""So many frames of the user's source are indexed for each frame that the teacher labels."""
DISTILLED_SCALE = 2 / 3
"""The sides of the small network's input, as a share of the student's."""

Values = dict[str, Any]


def applying_presets(given: Given) -> list[str]:
    """Name the presets that apply, in the order in which they override each other."""
    start, model = given.start, given.fine_tuned
    frame = None if model is None or is_default_model(model) else model.network.frame
    is_street = start.is_street
    has_labels = given.mixes_towns or bool(paths_of(given.source)) or given.labels is not None
    has_background = rest_class(start.space.classes) is not None
    applies = {
        "any_classes": not given.mixes_towns and not is_street,
        "street_with_names": not given.mixes_towns and is_street,
        "frozen_student": start.is_frozen,
        "tuned_student": given.detail is not None and start.is_tuned,
        "trained_head": start.is_frozen and not start.is_new and given.detail is None,
        "target_alone": start.is_frozen and not has_labels,
        "new_student": start.is_new and not start.is_frozen,
        "other_model": frame is not None,
        "transformer": frame is not None and any(isinstance(layer, nn.LayerNorm) for layer in frame.modules()),
        "other_library": isinstance(frame, OwnModel),
        "distilled_source": given.distill and bool(paths_of(given.source)),
        "distilled_objects": given.distill and not paths_of(given.source) and has_background,
        "distilled_street": given.distill and all(street_classes(start.space)),
        "gpu": given.budget == "gpu",
    }
    return [name for name, holds in applies.items() if holds]


def resolve(given: Given) -> AdaptConfig:
    """Return the settings; raises a UserError if the source model cannot be adapted, or an option is wrong."""
    start, recipe, names = given.start, AdaptConfig.of_recipe(given.videos), applying_presets(given)
    values = reduce(merged, map(read_presets()["adapt"].__getitem__, names), _values_of(recipe))
    values["teacher"].pop(KEY, None)
    if "street_with_names" in names:  # the teacher renders the streets that are otherwise the source
        values["teacher"]["towns"] = values["teacher"]["source_frames"]
    usual = fitted_size(given.shape, values["size"])
    values = merged(values, _for_model(given, values))
    plan = _input_plan(given, fitted_size(given.shape, values["size"]))
    values = merged(values, _for_shape(given.shape, plan.size, values))
    values = merged(values, _for_size(given, values))

    teacher = _teacher(given, planned := FoundationOptions(**values["teacher"]))
    if "vote" in planned.model_fields_set - teacher.model_fields_set:  # it suits the student, whoever the teacher is
        teacher = updated(teacher, vote=planned.vote)
    teacher = teacher if start.model is None else updated(teacher, source_model=START)
    config = AdaptConfig(
        **(_one_training(given, values) if given.detail is None else two_trainings(given.detail)),
        label_space=start.space,
        size=values["size"],
        footage=FootageConfig(**values["footage"], **_train_labels(given), batches=given.batches),
        optical_flow=recipe.optical_flow,
        source=_source(given, values),
        teacher=teacher,
        past=0 if given.fine_tuned is None else given.fine_tuned.network.past,
        memory=TrainMemoryConfig(**values["memory"]) if start.is_frozen else None,
        presets=tuple(names),
        network=_network(given),
        budget=given.budget,
        flip=given.flip,
        reasons=plan.sentences,
    )
    factor = given.minutes / DEFAULT_MINUTES if given.steps is None else given.steps / config.steps
    config = replace(config, teacher=updated(teacher, frames=round(teacher.frames * max(1.0, factor) ** 0.5)))
    if given.detail is None:  # a trial or the seconds of a frozen head leave no need for fewer steps
        steps = round(config.steps * max(1.0, factor))
        config = config.with_steps(given.steps or (min(steps, USEFUL_STEPS) if start.is_frozen else steps))
    else:
        config = fitted_to_source(config.with_steps(max(1, round(config.steps * factor))), given, recipe.size)
    if not given.distill:
        return config
    size = config.size
    if start.is_frozen and given.detail is None and not start.is_sized:  # a small network needs small frames enlarged
        size = max(size, usual, key=math.prod)
    return replace(config, distilled=_distilled(config, given, values[DISTILLED], size, factor))


def _one_training(given: Given, values: Mapping[str, Any]) -> Values:
    """Describe the training of a student without a detail branch, as fields of `AdaptConfig`."""
    training = TrainingConfig(**values["training"])
    if given.start.is_frozen:
        return {"recipe": STUDENTS[FROZEN].recipe, "method": FrozenHeadConfig(**values["head"]), "training": training}
    return {"method": STCLConfig(**values["stcl"]), "training": training}


def _distilled(config: AdaptConfig, given: Given, recipe: Values, size: tuple[int, int], factor: float) -> Continued:
    """Fit the recipe of the small network to a student's `size`, and to a training that is `factor` times as long."""
    recipe = copy.deepcopy(recipe)
    offline, training = recipe["method"]["distillation"]["teacher"]["offline"], recipe["training"]
    height, width = (32 * max(2, round(DISTILLED_SCALE * side / 32)) for side in size)
    if 0 < (share := config.footage.expected_frames(given.opened) / offline["frames"]) < 1:
        # Many passes over few frames harm the network in other scenes; the preset's own steps suit a short clip.
        training["steps"] = max(preset("recipes", DISTILLED)["training"]["steps"], share * training["steps"])
    offline["frames"] = round(offline["frames"] * max(1.0, factor))
    training["steps"] = max(1, round(training["steps"] * factor))
    training["crop"] = [*map(min, training["crop"], (height, width))]
    # It would inherit what the student's training sets and its own does not, such as a constant learning rate.
    meant = TrainingConfig(**training).model_dump(mode="json")
    recipe["training"] = merged(training, beyond(meant, merged(config.training.model_dump(mode="json"), training)))
    return Continued(name=DISTILLED, start=config.recipe, network=SMALL_NETWORK, size=(height, width), **recipe)


def size_notes(config: AdaptConfig, shape: tuple[int, int]) -> list[str]:
    """Say what of frames of (H, W) is too small for the student or for the teacher."""
    if config.pretraining is not None:  # the source's labels tell more
        return []
    notes = [shrinking_note(shape, config.size)]
    read = fitted_size(shape, config.teacher.size) if isinstance(config.teacher, FoundationOptions) else config.size
    if math.prod(config.size) > 2 * math.prod(read):
        notes.append(
            f"the teacher reads frames at {read[1]} by {read[0]} pixels, so it labels no smaller things than show "
            "there; with --source, the student learns these from the source"
        )
    return [note for note in notes if note]


def with_final_steps(config: AdaptConfig, steps: int) -> AdaptConfig:
    """Set the steps that fit into the time, which only a trial tells, and the one preset that depends on them."""
    config, method = config.with_steps(steps), config.method
    interpolates = isinstance(method, STCLConfig) and method.guards.start_share > 0
    if not interpolates or not isinstance(config.source, StreetConfig) or steps < LONG_STEPS:
        return config
    method = STCLConfig(**merged(method.model_dump(exclude_unset=True), read_presets()["adapt"]["long"]["stcl"]))
    return replace(config, method=method, presets=(*config.presets, "long"))


def _values_of(recipe: AdaptConfig) -> Values:
    """Return the settings that the presets override, for both kinds of student."""
    assert recipe.source is not None
    parts = {
        "footage": recipe.footage,
        "towns": recipe.source,
        "teacher": recipe.teacher,
        "stcl": recipe.method,
        "training": recipe.training,
    }
    values: Values = {name: part.model_dump(exclude_unset=True) for name, part in parts.items()}
    head, memory = (preset("recipes", name)["method"] for name in (STUDENTS[FROZEN].recipe, MEMORY_RECIPE))
    return values | {"size": recipe.size, "head": head, "memory": memory, DISTILLED: preset("recipes", DISTILLED)}


def _for_model(given: Given, values: Mapping[str, Any]) -> Values:
    """Compute the sizes, and what else follows from the layers of a source model."""
    start, model = given.start, given.fine_tuned
    if model is None:
        return {"size": start.given.size if start.student is None and start.given else start.size or values["size"]}
    _check_trainable(model)
    # A network with a temporal module reads no single images.
    towns: Values = {"splits": {"train": {"frames": 2 if model.network.past else 1}}}
    if is_default_model(model):
        is_resized = "size" in model.description.get("origins", {})  # by --size, which holds for the student too
        return {"size": model.size if is_resized else values["size"], "towns": towns}
    pixels, wanted = math.prod(model.size), math.prod(FoundationOptions(**values["teacher"]).size)
    cropped = min(0.75, (MAX_CROP_PIXELS / pixels) ** 0.5)
    least, most = ((max(wanted, limit) / pixels) ** 0.5 for limit in TEACHER_PIXELS)
    enlarged = min(4.0, most, max(1.0, least))
    return {
        "size": model.size,
        "towns": towns | {"size": min(model.size, values["towns"]["size"], key=math.prod)},
        "teacher": {"size": [round(side * enlarged) for side in model.size]},
        # Published score fusion does not check its optical flow.
        "stcl": {"mixing": {"check_origin": getattr(model.network.temporal, "validity", True)}},
        "training": {
            "crop": tuple(int(side * cropped) for side in model.size),
            "optimizer": {"frozen_stride": frozen_stride(model.network.frame)},
        },
    }


def _input_plan(given: Given, usual: tuple[int, int]) -> InputPlan:
    """Let a new head on a frozen transformer read small frames with fewer pixels; its teacher still needs them all."""
    if given.start.student == FROZEN and given.start.model is None and not given.start.is_sized:
        return plan_without_labels([given.shape, *given.other_shapes], usual)
    return InputPlan(usual, 1.0)


def _for_shape(shape: tuple[int, int], size: tuple[int, int], values: Mapping[str, Any]) -> Values:
    """Set the student's size, and fit the other sizes to the aspect ratio of frames (H, W)."""
    crop = map(min, fitted_size(shape, values["training"]["crop"]), size)
    towns = fitted_size(shape, tuple(values["towns"]["size"]))
    return {"size": size, "towns": {"size": towns}, "training": {"crop": [*crop]}}


def _for_size(given: Given, values: Mapping[str, Any]) -> Values:
    """Let the teacher follow a size that the user has chosen, and store as many rows as any network reads."""
    size, teacher = values["size"], FoundationOptions(**values["teacher"]).size
    if given.start.is_sized and given.detail is None and math.prod(size) > math.prod(teacher):
        factor = min(1.0, (max(TEACHER_PIXELS[1], math.prod(teacher)) / math.prod(size)) ** 0.5)
        teacher = round(factor * size[0]), round(factor * size[1])
    rows = (rows_to_store(given.other_shapes, each) for each in (size, fitted_size(given.shape, teacher)))
    return {"teacher": {"size": teacher}, "footage": {"height": max(FootageConfig(**values["footage"]).height, *rows)}}


def _network(given: Given) -> Values:
    """Describe the student: a copy of the source model, a new network, or one that starts from a street model."""
    if given.start.student is None:
        return {"start": START}
    student = given.detail or STUDENTS[given.start.student]
    new = {key: value for key, value in resolved_network(student.network).items() if key != "pretraining"}
    if not all(street_classes(given.start.space)):
        return new
    return {"start": student.for_streets} | (new if given.detail else {})


def _check_trainable(model: Model) -> None:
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


def _train_labels(given: Given) -> Values:
    return {} if given.labels is None else {"train_labels": given.labels}


def _source(given: Given, values: Mapping[str, Any]) -> StreetConfig | OwnFolderConfig | None:
    if not (folders := paths_of(given.source)):
        return StreetConfig(**values["towns"]) if given.mixes_towns else None
    return updated(source_config(folders, given.table), frames=SOURCE_FRAMES_PER_TARGET * values["teacher"]["frames"])


def _teacher(given: Given, default: FoundationOptions) -> TeacherOptions:
    """Choose the teacher by the short name of an encoder, the name or folder of a model, or its options."""
    if not isinstance(name := given.teacher, str):
        return name or default
    if name in ENCODERS:
        return updated(default, encoder=name, optional=False)
    with error_context(f"--teacher, if it is none of {', '.join(ENCODERS)}"):
        folder = model_folder(name, copies=given.copies).absolute()
    return ModelOptions(folder=str(folder), frames=default.frames, refine=default.refine, propagate=default.propagate)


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
