"""The stage `teach`, which fits one of the `teachers` in params.yaml."""

import shutil
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from crossfade.core.device import choose_device
from crossfade.core.files import atomic_path, read_note, write_json
from crossfade.core.results import checksums
from crossfade.core.steps import NOTE, make_once
from crossfade.core.versions import CORRECTION, options_of, up_to_date
from crossfade.inference.averaging import ONCE
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model
from crossfade.models.frozen.precision import Precision
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import with_classes
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.logged import log_data, log_model
from crossfade.pipeline.versions import label_space_version, teacher_version
from crossfade.pipeline.workspace import STAND_IN, Workspace
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import (
    discard_stand_in,
    fit_teacher,
    fitted_options,
    fitted_version,
)
from crossfade.training.config import Runtime
from crossfade.training.tracking.mlflow import tracked_run
from crossfade.training.tracking.provenance import write_run


def teach(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    teacher: str,
    seed: int,
    runtime: Runtime,
    points: Collection[LabeledPoint] = (),
    workers: int = 1,
    has_stand_in: bool = True,
) -> Path:
    """Fit a teacher to a domain pair in its own MLflow run, unless it is up to date, and return its folder.

    Args:
        points: points of the target whose classes are known. They correct a foundation teacher after its fit, which is
            kept, so that other points need no new fit.
        workers: processes that render an extra source; their number changes no result.
        has_stand_in: whether a source model can label if an optional teacher cannot be downloaded.

    Raises:
        UserError: the pair is not indexed, or the teacher cannot be downloaded or has nothing to learn from.
    """
    pair, config = indexed_pair(workspace, params, pair_name), params.teachers[teacher]
    folder, context = workspace.teacher(pair_name, teacher, seed), teacher_context(pair, runtime, workers)
    uncorrected = workspace.uncorrected_teacher(pair_name, teacher, seed)
    tags = {"stage": "teach", "pair": pair_name, "teacher": teacher, "seed": seed}
    parameters = {"pair": options_of(pair.config), "teacher": options_of(config)}
    del parameters["teacher"]["vote"]  # it comes after the fit
    sides = pair.facts(*pair.sides, reads_labels=config.train_labels is not None)
    facts = tags | {"data": sides, "parameters": parameters}
    versions = {"teacher": teacher_version(config, workspace), "label_space": label_space_version(pair.label_space)}
    inputs = facts | {"versions": versions}

    def fit(place: Path, known: Collection[LabeledPoint]) -> None:
        runtime.announce("teach")
        few = None if config.train_labels is None else pair.few_labels(config.train_labels)
        model = named_source_model(pair, config)
        asked = None if model is None else ModelTeacher(model.network.to(context.device), ONCE, model.size)
        name = f"teach {teacher} seed-{seed}"
        with tracked_run(workspace.experiment(pair_name), name, runtime.track, tags, parameters) as run:
            log_data(run.tracker, pair, sides)
            fit_teacher(
                config, pair.source, pair.target, few, context, place, seed, run.tracker.metrics, [*known],
                source_model=asked, has_stand_in=has_stand_in,
            )  # fmt: skip
            if (place / DESCRIPTION).is_file():
                log_model(run.tracker, place)
        if fitted_version(place) != config.variant:
            write_json(place / STAND_IN, {"wanted": config.variant})
        formats = Precision.fastest(context.device) if vars(config).get("precision") == "fastest" else Precision()
        write_run(place, context.device, **facts, precision={"features": str(formats)}, mlflow_run=run.name)

    def correct() -> None:
        make_once(uncorrected, inputs, partial(fit, uncorrected, ()))
        for name in checksums(uncorrected, without=[NOTE]):
            with atomic_path(folder / name) as copy:
                shutil.copyfile(uncorrected / name, copy)
        if isinstance(options := fitted_options(folder), FoundationOptions):  # unless none could be downloaded
            data = TeacherData(pair.source, pair.target, varied_frames(pair.target, config.frames), None, [*points])
            FoundationTeacher.correct(options, data, context, folder, seed, lambda values, step: None)

    for place in (folder, uncorrected):
        discard_stand_in(place, config)
    corrects = bool(points) and isinstance(config, FoundationOptions)
    if corrects and up_to_date((read_note(folder / NOTE) or {}).get("inputs"), inputs):
        shutil.rmtree(uncorrected, ignore_errors=True)
        uncorrected.parent.mkdir(parents=True, exist_ok=True)
        folder.rename(uncorrected)
    make_once(folder, inputs | as_inputs(points), correct if corrects else partial(fit, folder, points))
    return folder


def as_inputs(points: Collection[LabeledPoint]) -> dict[str, Any]:
    """Describe labeled points as inputs of a teacher."""
    rows = [[p.place[0].name, p.place[1], p.x, p.y, p.label, p.region, *map(list, p.stroke)] for p in points]
    return {"answers": rows, "correction": CORRECTION} if rows else {}


def are_learned(params: Params, teacher: str, network: str) -> bool:
    """Tell whether a recipe trains on a teacher's pseudo-labels for a network; DVC writes them for every network."""
    sources = (each.method.other_teacher for each in map(params.recipe, params.recipe_names) if each.network == network)
    return any(source is not None and source.name == teacher for source in sources)


def teacher_context(pair: DomainPair, runtime: Runtime, workers: int = 1) -> TeacherContext:
    """Return the classes, folders and device with which the teachers of a pair work."""
    place, device = pair.workspace, choose_device(runtime.device)
    return TeacherContext(pair.label_space, place.user_files, place.predictions, device, workers)


def named_source_model(pair: DomainPair, config: TeacherOptions) -> Model | None:
    """Load the model that a teacher's options name, with the classes of the pair."""
    if config.source_model is None:
        return None
    model = load_model(model_path(config.source_model, pair.workspace.root)).without_memory()
    return replace(model, network=with_classes(model, pair.label_space))
