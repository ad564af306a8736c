"""The pipeline stages for the `teachers` in params.yaml: `teach` fits one, and `label` writes its pseudo-labels."""

from pathlib import Path

from crossfade.config.schema import Params
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.io.files import read_json
from crossfade.io.steps import inputs_of, make_once
from crossfade.models.checkpoint_io import load_model
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.versions import label_space_version, teacher_version
from crossfade.pipeline.workspace import LEFT_OUT, Workspace
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.label import reading_version
from crossfade.teachers.overview import PREVIEW, class_lines
from crossfade.teachers.teach import LABELS, TEACHER, discard_stand_in, fit_teacher, fitted_version, label_target
from crossfade.tracking.mlflow import open_tracker, tracked_run
from crossfade.tracking.provenance import read_run, write_run
from crossfade.training.config import Runtime
from crossfade.versions import options_of


def teach(workspace: Workspace, params: Params, pair_name: str, teacher: str, seed: int, runtime: Runtime) -> Path:
    """Fit a teacher to a domain pair in its own MLflow run, unless it is up to date, and return its folder.

    Raises:
        UserError: the pair is not indexed, or the teacher cannot be downloaded or has nothing to learn from.
    """
    pair, config = indexed_pair(workspace, params, pair_name), params.teachers[teacher]
    folder, context = workspace.teacher(pair_name, teacher, seed), _context(pair, runtime)
    tags = {"stage": "teach", "pair": pair_name, "teacher": teacher, "seed": seed}
    parameters = {"pair": options_of(pair.config), "teacher": options_of(config)}
    facts = tags | {"data": pair.facts(*pair.sides), "parameters": parameters}

    def fit() -> None:
        few = None if config.train_labels is None else pair.few_labels(config.train_labels)
        with tracked_run(pair_name, f"teach {teacher} seed-{seed}", runtime.track, tags, parameters) as run:
            fit_teacher(config, pair.source, pair.target, few, context, folder, seed, run.tracker.metrics)
        write_run(folder, context.device, **facts, mlflow_run=run.name)

    versions = {"teacher": teacher_version(config, workspace), "label_space": label_space_version(pair.label_space)}
    discard_stand_in(folder, config)
    make_once(folder, facts | {"versions": versions}, fit)
    return folder


def label(
    workspace: Workspace, params: Params, pair_name: str, teacher: str, network: str, seed: int, runtime: Runtime
) -> Path:
    """Pseudo-label the target with a fitted teacher and the source model `network`, and return the labels' folder.

    Raises:
        UserError: the pair is not indexed, the teacher is not fitted, or the network is not pretrained.
    """
    pair, fitted = indexed_pair(workspace, params, pair_name), workspace.teacher(pair_name, teacher, seed)
    if not (fitted / TEACHER).is_file():
        raise UserError(f"{fitted} holds no teacher: run dvc repro teach@{pair_name}-{teacher}-{seed} first")
    folder, context = workspace.pseudo_labels(pair_name, teacher, network, seed), _context(pair, runtime)
    pretrained = workspace.pretrained(pair_name, network, seed)
    if (pretrained / LEFT_OUT).is_file():  # no recipe will read its labels
        make_once(folder, read_json(pretrained / LEFT_OUT), lambda: None)
        return folder
    start = load_model(pretrained, pair.label_space)
    inputs = {"teacher": inputs_of(fitted), "fitted": fitted_version(fitted), "start": start.description["weights"]}
    inputs |= reading_version(pair.label_space)
    config = params.teachers[teacher]

    def write() -> None:
        model, student = (None, start.network) if find_detailed(start.network.frame) else (start.network, None)
        summary = label_target(config, fitted, model, pair.target, context, folder, None, student, pair.source)
        print(*class_lines(summary), f"check the teacher on {folder / PREVIEW}", sep="\n", flush=True)
        if run := read_run(fitted).get("mlflow_run") if runtime.track else None:
            tracker = open_tracker(pair_name, f"teach {teacher} seed-{seed}", run)
            for name in (PREVIEW, LABELS):
                tracker.file(folder / name, f"pseudo-labels for {network}")
            tracker.close()

    make_once(folder, inputs, write)
    return folder


def _context(pair: DomainPair, runtime: Runtime) -> TeacherContext:
    place = pair.workspace
    return TeacherContext(pair.label_space, place.root, place.predictions, choose_device(runtime.device))
