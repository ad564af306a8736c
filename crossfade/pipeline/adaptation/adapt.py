"""Adapt a model to videos of the user, or make one from class names, without labels (`crossfade adapt`).

It plans a project in the result's folder, as `crossfade init` does, runs its stages in this process, and delivers the
adapted model on top of that folder.
"""

import logging
import shlex
from collections.abc import Mapping, Sequence
from contextlib import chdir
from pathlib import Path
from typing import Any

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded
from crossfade.core.results import locked
from crossfade.data.flips import describe_flips
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.given_labels import STREETS, GivenLabels, Places, names_streets, paths_of
from crossfade.datasets.source_folder import source_config
from crossfade.datasets.test_set import describe_test_set
from crossfade.labels.classes.formats.typed import as_typed
from crossfade.labels.overview import SHEET
from crossfade.media.folders import is_hidden
from crossfade.media.video.addresses import is_address
from crossfade.media.video.sizes import usual_shape
from crossfade.models.checkpoint_io import DESCRIPTION, Model
from crossfade.pipeline.adaptation.answered import answers_with_pictures, warn_of_lost_answers
from crossfade.pipeline.adaptation.arguments import (
    DATA,
    flat,
    link_features,
    record_arguments,
    recorded_budget,
    recorded_labels,
    with_recorded,
)
from crossfade.pipeline.adaptation.deliver import Adapted, deliver
from crossfade.pipeline.adaptation.footage import notice_replaced, record_videos, with_earlier_videos, write_history
from crossfade.pipeline.adaptation.given import DEFAULT_MINUTES, Given
from crossfade.pipeline.adaptation.label_check import check_labels
from crossfade.pipeline.adaptation.layout import HISTORY, WORK, Parts
from crossfade.pipeline.adaptation.page import copy_preview, write_first_look
from crossfade.pipeline.adaptation.plan import make_plan
from crossfade.pipeline.adaptation.project import Project, write_project
from crossfade.pipeline.adaptation.result import is_result
from crossfade.pipeline.adaptation.start import DEFAULT_MODEL, Start, started_from_default
from crossfade.pipeline.budget import fitting_budget
from crossfade.pipeline.config.students import BUDGETS, CONTROL, PAIR, TEACHER
from crossfade.pipeline.in_process import run_stages
from crossfade.pipeline.named_models import load_named_model
from crossfade.pipeline.teach import located_answers
from crossfade.teachers.answers.file import ANSWERS, added_classes, read_answers, write_answers
from crossfade.teachers.config import TeacherOptions
from crossfade.training.config import Runtime

_log = logging.getLogger(__name__)

NOT_OF_THE_MODEL = ("minutes", "steps", "model", "teacher", "student", "flip", "distill", "memory", "test")
"""The arguments that `crossfade.load_model` does not take, besides the labels."""


def adapt_footage(
    videos: Sequence[str],
    out: Path,
    minutes: float,
    seed: int,
    runtime: Runtime,
    workers: int = 1,
    force: bool = False,
    model: str | Model | None = None,
    classes: Sequence[str] | None = None,
    *,
    steps: int | None = None,
    teacher: str | TeacherOptions | None = None,
    source: Places = None,
    labels: Places = None,
    model_options: Mapping[str, Any] | None = None,
    table: str | None = None,
    student: str | None = None,
    budget: str | None = None,
    flip: bool | None = None,
    distill: bool | None = None,
    memory: bool | None = None,
    test: str | Path | None = None,
) -> Adapted:
    """Adapt a model to videos and write it, with a page and a before/after video, to a folder.

    The source model's predictions for the first frames, `first_look.png`, and some pseudo-labels,
    `teacher_preview.jpg`, are written before the training. If `out` holds answers of `crossfade review`, the teacher
    learns from them. An earlier result in `out` stays until the new one is complete, and its model is then kept in
    `models/previous`. Its footage and its labels stay among the inputs, and a call takes the arguments that it lacks
    from the last one.

    Args:
        runtime: where and how the trainings run.
        workers: processes that render and read data; their number changes no result.
        model: a name or folder as for `crossfade.load_model`, or what that returns.
        classes: as in `crossfade.adapt`; with the name or folder of a model of one's own, the names of its classes.
        model_options: arguments of `crossfade.load_model`, such as `size` and `mean`, for a model given by its name.
        videos, out, minutes, seed, force, steps, teacher, source, labels, table, student, budget, flip, distill,
            memory, test: as in `crossfade.adapt`.

    Raises:
        UserError: a video cannot be read, `out` holds something else or another process works in it, there is too
            little footage, or nothing can teach the classes.
    """
    _check_out(out, model, videos)
    typed = {
        "minutes": None if minutes == DEFAULT_MINUTES else minutes, "steps": steps, "model": model, "classes": classes,
        "model_options": model_options, "teacher": teacher, "source": source, "labels": labels, "table": table,
        "student": student, "flip": flip, "distill": distill, "memory": memory, "test": test,
    }  # fmt: skip
    earlier, values, data = _going_on(out, flat(typed))
    data = data.with_options(source, labels, table)
    start = _start(values, last := earlier or out, is_mapped=any(each.table for each in data.source))
    _check_classes(out, start, values)
    cache = Parts.of(last).cache
    patterns = [video if is_address(str(video)) else str(expanded(video).absolute()) for video in videos]
    patterns, batches = with_earlier_videos(patterns, last)
    opened, _ = open_videos(patterns)
    data, source_table, train_labels = data.resolved(start.space, opened, batches)
    scored = next((each.absolute() for each in paths_of(values.get("test"))), None)
    footage = FootageConfig(videos=tuple(patterns), batches=batches, train_labels=train_labels, test=scored)
    own = source_config(folders, source_table) if (folders := paths_of(values.get("source"))) else None
    # The first batch decides, so that its frames are read at the same size again.
    first = [each.size for k, each in enumerate(opened.values()) if not batches or batches[k] == min(batches)]
    minutes, budget = values.get("minutes", DEFAULT_MINUTES), _budget(budget, last, runtime)
    with locked(out):
        answers = answers_with_pictures(out if (out / ANSWERS).exists() else last)
        labeled, source_labels = check_labels(start, footage, own, out / SHEET)
        given = Given(
            start, footage, usual_shape(first), own, {each.size for each in opened.values()}, [*opened.values()],
            source_labels, labeled, streets=names_streets(values.get("source")), answers=bool(answers), budget=budget,
            teacher=values.get("teacher"), copies=out / WORK / "converted", minutes=minutes, steps=values.get("steps"),
            seed=seed, flip=values.get("flip"), distill=bool(values.get("distill")), memory=bool(values.get("memory")),
        )  # fmt: skip
        plan = make_plan(given)
        said = [*describe_test_set(footage, start.space), *plan.reasons]
        for line in (*said, *describe_flips(start.space.classes, given.flip, "--flip")):
            print(line, flush=True)
        if start.is_street and given.has_street_classes and "source" not in values:
            print(f"there is no source, so the model may forget: --source {STREETS} mixes synthetic scenes in")
        (out / WORK).mkdir(exist_ok=True)
        if not (out / WORK / HISTORY).is_file():
            write_history(out, out)
        options = {name: value for name, value in values.items() if name not in typed}
        recorded = {name: values.get(name) for name in typed} | {"minutes": minutes, "model_options": options}
        record_arguments(out, budget, recorded | {"seed": seed, "force": force}, data)
        if answers and not (out / ANSWERS).exists():
            write_answers(out / ANSWERS, answers)
        notice_replaced(out)
        project = write_project(out.absolute(), plan, start, runtime, workers)
        if earlier is not None:
            link_features(cache, project.place.predictions)
        if start.model is not None:
            write_first_look([*opened][:4], start.model, out / "first_look.png", runtime.device)
        keeps_model = "model" in values or (start.model is not None and started_from_default(out))
        _run(project, footage, [*opened])
        return deliver(out, project, start, opened, force, CONTROL in project.params.recipes and not keeps_model)


def _run(project: Project, footage: FootageConfig, videos: Sequence[Path]) -> None:
    """Run the stages, and show early what the user may want to stop them for."""
    out = project.place.root

    def finished(stage: str, folder: Path) -> None:
        if stage == "index":
            record_videos(out, videos, footage)
            warn_of_lost_answers(out, located_answers(project.pair, project.params, TEACHER))
        elif stage == "label":
            copy_preview(folder, out)

    with chdir(out):  # the paths in a project's files start there, and so does that of MLflow's database
        run_stages(project.place, project.params, PAIR, project.runtime, project.workers, finished)


def _going_on(out: Path, given: dict[str, Any]) -> tuple[Path | None, dict[str, Any], GivenLabels]:
    """Find the other result that the model is from, unless `out` has a history of its own; complete the arguments."""
    model = given.get("model")
    other = model.folder if isinstance(model, Model) else model and expanded(model)
    if not other or not (other / WORK).is_dir() or not (other / DESCRIPTION).is_file():
        other = None
    is_new = not is_result(out)
    if other is not None and "classes" in given:
        last, given = other, with_recorded({name: each for name, each in given.items() if name != "model"}, other)
    else:
        given = with_recorded(given, last := other if other is not None and is_new else out)
    return other if is_new else None, given, recorded_labels(last)


def _start(values: Mapping[str, Any], result: Path, is_mapped: bool) -> Start:
    """Load the source model or read the classes, to which those come that the answers of a result have added.

    The list of classes of a source that `is_mapped` by a table is not read.
    """
    source = values.get("source")
    options = {name: value for name, value in values.items() if name not in (*DATA, *NOT_OF_THE_MODEL)}
    added, has_source = added_classes(read_answers(result / ANSWERS)), bool(paths_of(source))
    model, student, listing = values.get("model"), values.get("student"), None if is_mapped else source
    return Start.of(model, options, student, listing, added, has_source, result)


def _check_classes(out: Path, start: Start, values: Mapping[str, Any]) -> None:
    """Raise a UserError if the street model, which nobody has asked for, would replace a model of other classes."""
    if start.model is None or "model" in values or not is_result(out):
        return
    if (known := load_named_model(out)).classes != start.model.classes:
        words = known.description.get("words", {})
        classes = (as_typed(name, words.get(name) or [name]) for name in known.classes)
        raise UserError(
            f"{out} holds a model of other classes than {DEFAULT_MODEL}, and how it was made is not recorded: name its "
            f"--model again, or add --classes {shlex.join(classes)}, or choose a new --out"
        )


def _budget(given: str | None, result: Path, runtime: Runtime) -> str:
    """Choose the budget: the given one, that of the result's last adaptation, or else that of the device."""
    if given is not None and given not in BUDGETS:
        raise unknown_name("budget", given, BUDGETS)
    device = choose_device(runtime.device)
    fitting = given or fitting_budget(device)
    budget = given or recorded_budget(result) or fitting
    if budget != fitting:
        _log.warning("%s keeps the %s budget that it was made with; --budget %s changes it", result, budget, fitting)
    return budget


def _check_out(out: Path, model: str | Model | None, videos: Sequence[str]) -> None:
    """Raise a UserError if the result's folder is an input, or holds something else than an earlier result."""
    if any(not is_address(str(video)) and expanded(video).resolve() == out.resolve() for video in videos):
        raise UserError(f"{out} is both the footage and --out, whose own videos would be read: choose another --out")
    if isinstance(model, str):
        folder = expanded(model).resolve()
        if folder == out.resolve() or (folder.exists() and folder.is_relative_to(out.resolve())):
            raise UserError(
                "--model and --out are the same folder, or --out contains the model: choose a new --out, so that the "
                "source model is kept, or leave out --model to go on with that result"
            )
    if not out.exists() or (out / WORK).is_dir() or is_result(out):
        return
    # The sheet is all that an adaptation writes before it has the folder `WORK`.
    if not out.is_dir() or not all(is_hidden(path.name) or path.name == SHEET for path in out.iterdir()):
        raise UserError(f"{out} exists and is not the result of an earlier `crossfade adapt`: choose a new --out")
