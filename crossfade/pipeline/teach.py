"""The stage `teach`, which fits one of the `teachers` in params.yaml."""

import logging
import shutil
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError
from crossfade.core.files import atomic_path, read_note
from crossfade.core.results import checksums
from crossfade.core.steps import NOTE, find_damage, make_once
from crossfade.core.versions import CORRECTION, options_of, up_to_date
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos
from crossfade.inference.averaging import ONCE
from crossfade.models.checkpoint_io import DESCRIPTION, Model, load_model
from crossfade.models.frozen.precision import Precision
from crossfade.models.shipped import model_path
from crossfade.models.starting_weights import with_classes
from crossfade.pipeline.config.schema import FILE, Params, read_params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.logged import log_data, log_model
from crossfade.pipeline.versions import label_space_version, teacher_version
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.answers.file import answers_hash, read_answers
from crossfade.teachers.answers.locating import Located, Locator, named_videos
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.model import ModelOptions, ModelTeacher
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import answers_file, fit_teacher, fitted_version
from crossfade.training.config import Runtime
from crossfade.training.tracking.mlflow import tracked_run
from crossfade.training.tracking.provenance import write_run

_log = logging.getLogger(__name__)


def teach(
    workspace: Workspace,
    params: Params,
    pair_name: str,
    teacher: str,
    seed: int,
    runtime: Runtime,
    workers: int = 1,
) -> Path:
    """Fit a teacher to a domain pair in its own MLflow run, unless it is up to date, and return its folder.

    Its `answers` correct a foundation teacher after the fit, which is kept, so that other answers need no new one.
    `workers` render an extra source; their number changes no result.

    Raises:
        UserError: the pair is not indexed, or the teacher cannot be downloaded or has nothing to learn from.
    """
    pair, config = indexed_pair(workspace, params, pair_name), params.teachers[teacher]
    folder, context = workspace.teacher(pair_name, teacher, seed), teacher_context(pair, runtime, workers)
    uncorrected = workspace.uncorrected_teacher(pair_name, teacher, seed)
    tags: dict[str, Any] = {"stage": "teach", "pair": pair_name, "teacher": teacher, "seed": seed}
    if config.answers is not None and _has_learned_file(folder, tags | _inputs(pair, config), config, workspace):
        return folder
    located = located_answers(pair, params, teacher)
    for sentence in located.sentences:
        _log.warning("%s", sentence)
    points = [*located.labeled.values()]
    inputs = tags | _inputs(pair, config.model_copy(update={"answers": None}))
    corrects = bool(points) and isinstance(config, FoundationOptions)

    def fit(place: Path, known: Sequence[LabeledPoint]) -> None:
        few = None if config.train_labels is None else pair.few_labels(config.train_labels)
        model = named_source_model(pair, config)
        asked = None if model is None else ModelTeacher(model.network.to(context.device), ONCE, model.size)
        name = f"teach {teacher} seed-{seed}"
        with tracked_run(pair_name, name, runtime.track, tags, inputs["parameters"]) as run:
            log_data(run.tracker, pair, inputs["data"])
            fit_teacher(config, pair.source, pair.target, few, context, place, seed, run.tracker.metrics, known, asked)
            if (place / DESCRIPTION).is_file():
                log_model(run.tracker, place)
        formats = Precision.fastest(context.device) if vars(config).get("precision") == "fastest" else Precision()
        facts = tags | {"data": inputs["data"], "parameters": inputs["parameters"]}
        write_run(place, context.device, **facts, precision={"features": str(formats)}, mlflow_run=run.name)

    def correct() -> None:
        make_once(uncorrected, inputs, partial(fit, uncorrected, ()))
        for name in checksums(uncorrected, without=[NOTE]):
            with atomic_path(folder / name) as copy:
                shutil.copyfile(uncorrected / name, copy)
        if points and isinstance(config, FoundationOptions):
            data = TeacherData(pair.source, pair.target, varied_frames(pair.target, config.frames), None, points)
            FoundationTeacher.correct(config, data, context, folder, seed, lambda values, step: None)

    if corrects and _holds(folder, inputs):
        shutil.rmtree(uncorrected, ignore_errors=True)
        uncorrected.parent.mkdir(parents=True, exist_ok=True)
        folder.rename(uncorrected)
    is_kept = not points and _holds(uncorrected, inputs)  # all answers were taken back
    make_once(folder, inputs | as_inputs(points), correct if corrects or is_kept else partial(fit, folder, points))
    if (fitted := fitted_version(folder)) != config.variant:
        _log.warning(
            "%s holds the teacher '%s', because '%s' could not be downloaded when it was fitted: dvc repro --force "
            "--single-item teach@%s-%s-%d replaces it", folder, fitted, config.variant, pair_name, teacher, seed,
        )  # fmt: skip
    return folder


def located_answers(pair: DomainPair, params: Params, teacher: str) -> Located:
    """Find the frames of a teacher's `answers`, held-out ones included unless they are scored with labels.

    Raises:
        UserError: the file is missing or not valid.
    """
    config, target = params.teachers[teacher], pair.target
    if config.answers is None:
        return Located({}, Counter())
    file = answers_file(config, pair.workspace.root)
    if not (answers := read_answers(file)) or isinstance(config, ModelOptions):
        return Located({}, Counter(f"the teacher {config.title} is frozen" for answer in answers if answer.label))
    splits = {clip.split for clip in target.manifest.videos} - {pair.config.evaluate_on}
    scored = bool(pair.held_out.labeled_frames)
    locator = answer_locator(pair, params, named_videos(answers, file.parent))
    return locator.locate(answers, target.label_space, splits if scored else None)


def answer_locator(pair: DomainPair, params: Params, otherwise: Iterable[Path] = ()) -> Locator:
    """Open the target for answers, with the videos that its footage is from, or else with those of `otherwise`."""
    # The stage `teach` does not declare this section, since the pair's index stands for it.
    data_sets = vars(params).get("data_sets") or read_params(pair.workspace.root / FILE).data_sets
    cache = pair.workspace.predictions
    if isinstance(footage := data_sets[pair.config.target], FootageConfig):
        try:
            videos = [video.absolute() for video in open_videos(footage.patterns)[0]]
        except UserError as error:
            _log.warning("answers are looked for without the videos of '%s', because %s", pair.config.target, error)
        else:
            names = dict(enumerate(map(str, videos)))  # by the numbers with which the names of their clips begin
            return Locator(pair.target, videos, cache, lambda clip: names.get(int(clip.name.partition("-")[0]), ""))
    return Locator(pair.target, [*otherwise], cache)


def as_inputs(points: Collection[LabeledPoint]) -> dict[str, Any]:
    """Describe labeled points as inputs of a teacher."""
    rows = [[p.place[0].name, p.place[1], p.x, p.y, p.label, p.region, *map(list, p.stroke)] for p in points]
    return {"answers": rows, "correction": CORRECTION} if rows else {}


def _inputs(pair: DomainPair, config: TeacherOptions) -> dict[str, Any]:
    """Return the data, the options and the versions that determine a teacher."""
    parameters = {"pair": options_of(pair.config), "teacher": options_of(config)}
    del parameters["teacher"]["vote"]  # it comes after the fit
    code, classes = teacher_version(config, pair.workspace), label_space_version(pair.label_space)
    sides = pair.facts(*pair.sides, reads_labels=config.train_labels is not None)
    return {"data": sides, "parameters": parameters, "versions": {"teacher": code, "label_space": classes}}


def _holds(folder: Path, inputs: Mapping[str, Any]) -> bool:
    """Tell whether a folder has a whole teacher with these inputs."""
    return up_to_date((read_note(folder / NOTE) or {}).get("inputs"), inputs) and find_damage(folder) is None


def _has_learned_file(folder: Path, inputs: dict[str, Any], config: TeacherOptions, workspace: Workspace) -> bool:
    """Recognize a teacher that was stored up to 0.8.0, whose record has a hash of its answers with their pictures."""
    answers, versions = read_answers(answers_file(config, workspace.root)), inputs["versions"]
    version = versions["teacher"].replace(answers_hash(answers), answers_hash(answers, with_pictures=True))
    return _holds(folder, inputs | {"versions": versions | {"teacher": version}})


def teacher_context(pair: DomainPair, runtime: Runtime, workers: int = 1) -> TeacherContext:
    """Return the classes, folders and device with which the teachers of a pair work."""
    place, device = pair.workspace, choose_device(runtime.device)
    return TeacherContext(pair.label_space, place.root, place.predictions, device, workers)


def named_source_model(pair: DomainPair, config: TeacherOptions) -> Model | None:
    """Load the model that a teacher's options name, with the classes of the pair."""
    if config.source_model is None:
        return None
    model = load_model(model_path(config.source_model, pair.workspace.root)).without_memory()
    return replace(model, network=with_classes(model, pair.label_space))
