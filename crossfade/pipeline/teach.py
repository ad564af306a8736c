"""The pipeline stages for the `teachers` in params.yaml: `teach` fits one, and `label` writes its pseudo-labels."""

import shutil
from collections.abc import Collection
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from crossfade.config.schema import Params
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.inference.averaging import ONCE
from crossfade.io.files import atomic_path, read_json, read_note, write_json
from crossfade.io.results import checksums
from crossfade.io.steps import NOTE, inputs_of, is_made, make_once
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model, read_description
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import with_classes
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.logged import log_data, log_model
from crossfade.pipeline.restyle import restyle
from crossfade.pipeline.versions import label_space_version, teacher_version
from crossfade.pipeline.workspace import LEFT_OUT, STAND_IN, Workspace
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.candidates import PRETRAINED, RESTYLED, Candidates, Student
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.label import reading_version
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.overview import PREVIEW, class_lines
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import (
    LABELS,
    TEACHER,
    discard_stand_in,
    fit_teacher,
    fitted_options,
    fitted_version,
    label_target,
)
from crossfade.tracking.mlflow import open_tracker, tracked_run
from crossfade.tracking.provenance import is_untrained, read_run, write_run
from crossfade.training.config import Runtime
from crossfade.training.distributed import make_accelerator
from crossfade.versions import CORRECTION, options_of, up_to_date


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
    facts = tags | {"data": pair.facts(*pair.sides), "parameters": parameters}
    versions = {"teacher": teacher_version(config, workspace), "label_space": label_space_version(pair.label_space)}
    inputs = facts | {"versions": versions}

    def fit(place: Path, known: Collection[LabeledPoint]) -> None:
        runtime.announce("teach")
        few = None if config.train_labels is None else pair.few_labels(config.train_labels)
        model = _source_model(pair, config)
        asked = None if model is None else ModelTeacher(model.network.to(context.device), ONCE, model.size)
        name = f"teach {teacher} seed-{seed}"
        with tracked_run(workspace.experiment(pair_name), name, runtime.track, tags, parameters) as run:
            log_data(run.tracker, pair, pair.facts(*pair.sides))
            fit_teacher(
                config, pair.source, pair.target, few, context, place, seed, run.tracker.metrics, [*known],
                source_model=asked, has_stand_in=has_stand_in,
            )  # fmt: skip
            if (place / DESCRIPTION).is_file():
                log_model(run.tracker, place)
        if fitted_version(place) != config.variant:
            write_json(place / STAND_IN, {"wanted": config.variant})
        write_run(place, context.device, **facts, mlflow_run=run.name)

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


def label(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    teacher: str,
    network: str,
    seed: int,
    runtime: Runtime,
    shown: bool = True,
) -> Path:
    """Pseudo-label the target with a fitted teacher and the source model `network`, and return the labels' folder.

    A network with a detail branch is also restyled, and both forms of it vote beside the teacher. If the labels are
    `shown`, it prints what each class was learned from.

    Raises:
        UserError: the pair is not indexed, the teacher is not fitted, or the network is not pretrained.
    """
    pair, fitted = indexed_pair(workspace, params, pair_name), workspace.teacher(pair_name, teacher, seed)
    if not (fitted / TEACHER).is_file():
        raise UserError(f"{fitted} holds no teacher: run dvc repro teach@{pair_name}-{teacher}-{seed} first")
    folder, context = workspace.pseudo_labels(pair_name, teacher, network, seed), teacher_context(pair, runtime)
    pretrained, processes = workspace.pretrained(pair_name, network, seed), make_accelerator(runtime.device)
    if (pretrained / LEFT_OUT).is_file():  # no recipe will read its labels
        with processes.main_process_first():
            make_once(folder, read_json(pretrained / LEFT_OUT), lambda: None)
        return folder
    weights = read_description(pretrained)["weights"]
    inputs = {"teacher": inputs_of(fitted), "fitted": fitted_version(fitted), "start": weights}
    inputs |= reading_version(pair.label_space)
    is_done = is_made(folder, inputs)
    processes.wait_for_everyone()  # all have looked before the first one writes
    if is_done:
        return folder
    runtime.announce("label")
    config, candidates = params.teachers[teacher], None
    checkpoints = workspace.checkpoints("label", pair_name, f"{teacher}.{network}", f"seed-{seed}")
    model, student = _helping_networks(pair, config, pretrained)
    if student is not None:
        restyled = restyle(pretrained, pair, config, runtime, checkpoints)
        students = {PRETRAINED: Student.of(student, context), RESTYLED: Student.of(restyled, context)}
        candidates = Candidates(students, pair.class_pixels)

    def write() -> None:
        few = None if config.train_labels is None else pair.few_labels(config.train_labels)
        summary = label_target(config, fitted, model, pair.target, context, folder, None, candidates, few)
        shutil.rmtree(checkpoints, ignore_errors=True)
        if run := read_run(fitted).get("mlflow_run") if runtime.track else None:
            tracker = open_tracker(workspace.experiment(pair_name), f"teach {teacher} seed-{seed}", run)
            for name in (PREVIEW, LABELS):
                tracker.file(folder / name, f"pseudo-labels for {network}")
            tracker.close()
        if shown:
            print(*class_lines(summary), f"check the teacher on {folder / PREVIEW}", sep="\n", flush=True)

    with processes.main_process_first():  # the other processes reuse its result
        make_once(folder, inputs, write)
    return folder


def are_learned(params: Params, teacher: str, network: str) -> bool:
    """Tell whether a recipe trains on a teacher's pseudo-labels for a network; DVC writes them for every network."""
    sources = (each.method.other_teacher for each in map(params.recipe, params.recipe_names) if each.network == network)
    return any(source is not None and source.name == teacher for source in sources)


def teacher_context(pair: DomainPair, runtime: Runtime, workers: int = 1) -> TeacherContext:
    """Return the classes, folders and device with which the teachers of a pair work."""
    place, device = pair.workspace, choose_device(runtime.device)
    return TeacherContext(pair.label_space, place.user_files, place.predictions, device, workers)


def _source_model(pair: DomainPair, config: TeacherOptions) -> Model | None:
    """Load the model that a teacher's options name, with the classes of the pair."""
    if config.source_model is None:
        return None
    model = load_model(model_path(config.source_model, pair.workspace.root)).without_memory()
    return replace(model, network=with_classes(model, pair.label_space))


def pretrained_student(pair: DomainPair, params: Params, seed: int) -> VideoNetwork | None:
    """Load the first network that has learned the pair's source with a detail branch; None if there is none."""
    for name in params.networks if pair.source is not None else ():
        folder = pair.workspace.pretrained(pair.name, name, seed)
        if (folder / DESCRIPTION).is_file() and not is_untrained(folder):
            network = load_model(folder, pair.label_space).network
            if find_detailed(network.frame):
                return network
    return None


def _helping_networks(
    pair: DomainPair, config: TeacherOptions, pretrained: Path
) -> tuple[VideoNetwork | None, VideoNetwork | None]:
    """Load the source model, and the student with a detail branch, which takes the place of a model like itself."""
    own = None if is_untrained(pretrained) else load_model(pretrained, pair.label_space).network
    named = _source_model(pair, config)
    model = own if named is None else named.network
    if own is None or pair.source is None or not find_detailed(own.frame):
        return model, None
    return (None if model is None or find_detailed(model.frame) else model), own
