"""Adapt a model to videos of the user, or make one from class names, without labels (`crossfade adapt`).

It writes a params.yaml and runs its stages without DVC: a teacher on DINOv2 labels some frames, and a student learns
from them, with the source mixed in so that it does not forget. The student is a copy of the source model, or a new
network. If it is pretrained on the source and no model was given, it is then the source model itself. The result keeps
both models, and `crossfade.pipeline.adaptation.report` decides which of them the folder loads as.
"""

import logging
import math
import os
import shlex
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import torch

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError, unknown_name
from crossfade.core.files import expanded, read_json
from crossfade.core.progress import readable
from crossfade.core.results import locked
from crossfade.core.yaml_files import FILE as PARAMS
from crossfade.data.dataset import fitted_size
from crossfade.data.flips import describe_flips
from crossfade.data.labels_apart import labeled_elsewhere
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.footage.index import SELECTION
from crossfade.datasets.given_labels import GivenLabels, Places, paths_of
from crossfade.evaluation.report.page import PictureRow
from crossfade.evaluation.tradeoff import Tradeoff
from crossfade.labels.classes.formats.typed import as_typed
from crossfade.labels.overview import SHEET
from crossfade.media.folders import is_hidden
from crossfade.media.video.addresses import is_address
from crossfade.media.video.sizes import usual_shape
from crossfade.models.checkpoint_io import DESCRIPTION, Model, read_description
from crossfade.models.frozen.precision import Precision
from crossfade.pipeline.adaptation.answered import answers_with_pictures, learned, locate_answers
from crossfade.pipeline.adaptation.arguments import (
    DATA,
    flat,
    link_features,
    record_arguments,
    recorded_budget,
    recorded_labels,
    with_recorded,
)
from crossfade.pipeline.adaptation.compare import compare, encoding_ahead, log_findings
from crossfade.pipeline.adaptation.config import RECIPE
from crossfade.pipeline.adaptation.footage import with_earlier_videos, write_history
from crossfade.pipeline.adaptation.forecast import Forecast
from crossfade.pipeline.adaptation.label_check import check_labels, source_labels
from crossfade.pipeline.adaptation.layout import HISTORY, PAGE, VIDEO, model_folder
from crossfade.pipeline.adaptation.layout import WORK as WORK
from crossfade.pipeline.adaptation.page import describe_teacher, show_teacher, write_before_after, write_first_look
from crossfade.pipeline.adaptation.params import SETTINGS, write_settings
from crossfade.pipeline.adaptation.result import is_result, replacing_result, write_result
from crossfade.pipeline.adaptation.settings import DEFAULT_MINUTES as DEFAULT_MINUTES
from crossfade.pipeline.adaptation.settings import Given, resolve, size_notes, with_final_steps
from crossfade.pipeline.adaptation.start import DEFAULT_MODEL as DEFAULT_MODEL
from crossfade.pipeline.adaptation.start import Start, started_from_default
from crossfade.pipeline.adaptation.steps import Work
from crossfade.pipeline.adaptation.verdict import Verdict
from crossfade.pipeline.adaptation.write import (
    as_adapted,
    as_pretrained,
    keep_previous,
    write_distilled,
    write_models,
    write_teacher,
)
from crossfade.pipeline.config.students import BUDGETS
from crossfade.pipeline.teach import as_inputs
from crossfade.review.predictions import PREDICTIONS, Predictions
from crossfade.teachers.answers.file import ANSWERS, added_classes, mark_taught, read_answers, write_answers
from crossfade.teachers.config import TeacherOptions
from crossfade.training.config import Runtime

_log = logging.getLogger(__name__)

NOT_OF_THE_MODEL = ("minutes", "steps", "model", "teacher", "student", "flip", "distill")
"""The arguments that `crossfade.load_model` does not take, besides the labels."""
RECIPES = (RECIPE,)
"""The key of `Adapted.verdicts`, unless the student is the one on DINOv2."""
GPU_BYTES_IN_16_BITS, GPU_BYTES_IN_FLOAT32 = 6 * 10**9, 10 * 10**9
"""The free memory for the budget `gpu`: 1.5 times its weights and its `step_bytes`, which are a lower bound."""


@dataclass(frozen=True)
class Adapted:
    """The result of an adaptation.

    Attributes:
        model: the model folder; it holds the adapted model, unless the verdict is against that one.
        page: index.html, with the reasons, the video and the classes' shares.
        video: the first video before and after the adaptation, side by side; only after it if the source model was
            trained here.
        recipe: the recipe of the adapted model.
        deployed: whether `model` holds it.
        verdicts: recipe → how its model compares with the source model.
        shares: class → its share of the pixels of the first video before and after, in [0, 1]; before is 0 without a
            source model. If that was trained here, they are those of the held-out frames.
        loaded: the model of the folder, as `crossfade.load_model` returns it.
        without_source_model: the summary of an adaptation that had only classes; otherwise empty.
        beside_pretrained: the summary if the source model was trained here; otherwise empty.
        distilled: the folder of the small model, if one was asked for.
        tradeoff: how that compares with the adapted model.
    """

    model: Path
    page: Path
    video: Path
    recipe: str
    deployed: bool
    verdicts: Mapping[str, Verdict]
    shares: Mapping[str, tuple[float, float]]
    loaded: Model
    without_source_model: str = ""
    beside_pretrained: str = ""
    distilled: Path | None = field(default=None, repr=False)
    tradeoff: Tradeoff | None = field(default=None, repr=False)

    @property
    def summary(self) -> str:
        """Which model the folder holds and why, in a sentence."""
        return self.without_source_model or self.beside_pretrained or self.verdicts[self.recipe].summary(self.deployed)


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
) -> Adapted:
    """Adapt a model to videos and write it, with a page and a before/after video, to a folder.

    The source model's predictions for the first frames, `first_look.png`, and some pseudo-labels,
    `teacher_preview.jpg`, are written before the training. If `out` holds answers of `crossfade review`, the teacher
    learns from them. An earlier result in `out` stays until the new one is complete, and its model is then kept in
    `models/previous`. Its footage and its labels stay among the inputs, and a call that names neither classes nor a
    model takes all arguments that it lacks from the last one.

    Args:
        videos: videos, photos, folders or patterns; they need no labels.
        out: the model folder, new or empty, or one of an earlier call, which is then resumed or updated.
        minutes: scales the training, as in `crossfade.adapt`; it is not the time that the call takes.
        seed: determines everything random.
        runtime: where and how the trainings run.
        workers: processes that render and read data; their number changes no result.
        force: keep the adapted model even if the verdict is against it.
        model: the source model: a name or folder as for `crossfade.load_model`, or what that returns; None:
            `street-lite0`, or none if there are `classes`, or with a `source` the student after its pretraining. A
            model of one's own is written in the format of its library.
        classes: without a model, the classes to learn, as in `crossfade.adapt`; with the name or folder of a model of
            one's own, the names of its classes.
        steps: the number of training steps, in place of `minutes`; the result then does not depend on the clock.
        teacher: "dinov2-small", "dinov2-base" or "dinov2-large", the name or folder of a model, or the options of any
            teacher; None: DINOv2-base for streets, and otherwise DINOv2-small.
        model_options: arguments of `crossfade.load_model`, such as `size` and `mean`, for a model given by its name.
        source, labels, table, student, budget, flip, distill: as in `crossfade.adapt`.

    Raises:
        UserError: a video cannot be read, `out` holds something else or another process works in it, there is too
            little footage, or nothing can teach the classes.
    """
    _check_out(out, model)
    typed = {
        "minutes": None if minutes == DEFAULT_MINUTES else minutes, "steps": steps, "model": model, "classes": classes,
        "model_options": model_options, "teacher": teacher, "source": source, "labels": labels, "table": table,
        "student": student, "flip": flip, "distill": distill,
    }  # fmt: skip
    earlier, values, data = _going_on(out, flat(typed))
    data = data.with_options(source, labels, table)
    minutes, steps = values.get("minutes", DEFAULT_MINUTES), values.get("steps")
    start = _start(values, earlier or out, is_mapped=any(each.table for each in data.source))
    _check_classes(out, start, values)
    patterns = [video if is_address(str(video)) else str(expanded(video).absolute()) for video in videos]
    patterns, batches = with_earlier_videos(patterns, earlier or out)
    opened, _ = open_videos(patterns)
    paths, has_model = [*opened], start.model is not None
    # The first batch decides, so that its frames are read at the same size again.
    shape = usual_shape(
        each.size for k, each in enumerate(opened.values()) if not batches or batches[k] == min(batches)
    )
    data, source_table, train_labels = data.resolved(start.space, opened, batches)
    given = Given(
        patterns, start, shape, _budget(budget, earlier or out, runtime), minutes=minutes, steps=steps, batches=batches,
        copies=out / WORK / "converted", other_shapes={each.size for each in opened.values()},
        labels=train_labels, table=source_table, teacher=values.get("teacher"), flip=values.get("flip"),
        source=values.get("source"), distill=values.get("distill", False), opened=[*opened.values()],
    )  # fmt: skip
    config = resolve(given)
    config.check_teachable(has_model)
    runtime = replace(runtime, track="MLFLOW_TRACKING_URI" in os.environ)  # else a database would appear beside `out`
    with locked(out):
        answers_with_pictures(out)
        check_labels(config, start.model, out / SHEET)
        if config.pretraining is not None:  # the labels are read only after their check, which explains mistakes
            config = resolve(replace(given, source_labels=source_labels(config)))
        notes = (f"note: {note}" for note in size_notes(config, shape))
        for line in (*config.reasons, *notes, *describe_flips(start.space.classes, config.flip, "--flip")):
            print(line, flush=True)
        (out / WORK).mkdir(exist_ok=True)
        if not (out / WORK / HISTORY).is_file():
            write_history(out, out)
        options = {name: value for name, value in values.items() if name not in typed}
        own = {name: values.get(name) for name in typed} | {"minutes": minutes, "model_options": options}
        record_arguments(out, config.budget, own | {"seed": seed, "force": force}, data)
        work = Work(out / WORK, config, start.model, seed, runtime, workers)
        if earlier is not None:
            link_features(earlier, work.place.predictions)
            if (earlier / ANSWERS).is_file() and not (out / ANSWERS).exists():
                write_answers(out / ANSWERS, read_answers(earlier / ANSWERS))
        if start.model is not None:
            write_first_look(paths[:4], start.model, out / "first_look.png", runtime.device)
        forecast = Forecast.of(work, [*opened.values()], math.inf if steps else minutes)
        work.runtime = replace(runtime, announce=forecast.announce)

        work.prepare(paths)
        target = work.pair.target
        located = locate_answers(out, read_answers(out / ANSWERS), paths, target, config.teacher)
        points = located.labeled
        fitted = work.teach([*points.values()])
        pseudo_labels = work.label()
        show_teacher(pseudo_labels, out)
        config = work.config = with_final_steps(work.config, steps or work.steps_within(minutes))

        answered = [point.place for point in points.values()]
        answered += labeled_elsewhere(target.manifest.root, work.pair.evaluation.videos)
        keeps_model = "model" in values or (has_model and started_from_default(out))
        is_pretrained = config.pretraining is not None and not keeps_model
        judging = None if is_pretrained else fitted
        with encoding_ahead(judging, work.pair.evaluation, answered, work.context):
            trained = work.train()
        before = start.model and replace(start.model, size=fitted_size(shape, start.model.size))
        after = as_adapted(trained, start, paths, pseudo_labels, work)
        before = as_pretrained(after, work) if is_pretrained else before
        unseen = work.try_distilling(paths)
        small = work.distill()

        forecast.announce("compare")
        tradeoff = None
        if small is not None:
            tradeoff = Tradeoff.of(after, small, work.pair.evaluation, opened[paths[0]], runtime.device)
            tradeoff = replace(tradeoff, unseen=unseen)
        findings, changes, predictions = compare(before, after, judging, paths, work, answered)
        title = paths[0].name + (f" and {len(paths) - 1} more" if len(paths) > 1 else "")
        footage = read_json(target.manifest.root / SELECTION)["sentences"] + located.sentences
        taught = describe_teacher(pseudo_labels.summary, config, has_model)
        used = learned(points, target.manifest, pseudo_labels.summary)
        with replacing_result(out) as new:
            filmed = None if is_pretrained else before  # it has no memory, so DINOv2 would read every frame
            shown = write_before_after(paths[0], filmed, after, new / VIDEO, runtime.device, paths[1:])
            differences = [PictureRow(strip.name, strip.panels) for strip in changes.strips]
            shown = replace(shown, differences=differences, distilled=tradeoff.sentences() if tradeoff else ())
            changes.save(new)
            loaded = write_models(new, before, after, start.given, work)
            write_teacher(new, fitted)
            if small is not None:
                write_distilled(new, small, after, work)
            write_settings(new / SETTINGS, config)
            shutil.copyfile(work.place.root / PARAMS, new / PARAMS)
            report = write_result(
                out, new, findings, predictions, shown, title, footage, taught, force, pseudo_labels, used,
                has_labels=train_labels is not None,
            )  # fmt: skip
            write_history(out, new, as_inputs(points.values()))
            keep_previous(out, new)
            mark_taught(out / ANSWERS, used)  # before the exchange, after which nothing may fail
        if runtime.track and trained.folder is not None:
            log_findings(trained.folder, findings, changes, out, work)
    held_out = {each.name: (each.shares.before or 0.0, each.shares.after) for each in changes.classes}
    return Adapted(
        out, out / PAGE, out / VIDEO, config.recipe, report.kept == "adapted",
        {config.recipe: report.verdict}, held_out if is_pretrained else shown.shares,
        loaded[report.kept], report.summary if before is None else "", report.summary if is_pretrained else "",
        distilled=None if small is None else model_folder(out, "distilled"), tradeoff=tradeoff,
    )  # fmt: skip


def _going_on(out: Path, given: dict[str, Any]) -> tuple[Path | None, dict[str, Any], GivenLabels]:
    """Find the other result that the model is from, unless `out` has a history of its own; complete the arguments."""
    model = given.get("model")
    other = model.folder if isinstance(model, Model) else model and expanded(model)
    if not other or not (other / WORK).is_dir() or not (other / DESCRIPTION).is_file():
        other = None
    is_new = not is_result(out)
    if other is not None and "classes" in given:
        last, given = other, with_recorded({name: each for name, each in given.items() if name != "model"}, other, True)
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
    if (known := Predictions.load(out / PREDICTIONS).classes) != start.model.classes:
        words = read_description(out).get("words", {}) if (out / DESCRIPTION).is_file() else {}
        classes = (as_typed(name, words.get(name) or [name]) for name in known)
        raise UserError(
            f"{out} holds a model of other classes than {DEFAULT_MODEL}, and how it was made is not recorded: name its "
            f"--model again, or add --classes {shlex.join(classes)}, or choose a new --out"
        )


def _budget(given: str | None, result: Path, runtime: Runtime) -> str:
    """Choose the budget: the given one, that of the result's last adaptation, or else that of the device."""
    if given is not None and given not in BUDGETS:
        raise unknown_name("budget", given, BUDGETS)
    device = choose_device(runtime.device)
    fitting = given or _fitting_budget(device)
    budget = given or recorded_budget(result) or fitting
    if budget != fitting:
        _log.warning("%s keeps the %s budget that it was made with; --budget %s changes it", result, budget, fitting)
    return budget


def _fitting_budget(device: torch.device) -> str:
    if device.type != "cuda":
        return "laptop"
    torch.cuda.empty_cache()  # or what an earlier call in this process has freed would count as used
    free, _ = torch.cuda.mem_get_info(device)
    needed = GPU_BYTES_IN_FLOAT32 if Precision.fastest(device) == Precision() else GPU_BYTES_IN_16_BITS
    if free >= needed:
        return "gpu"
    said = "the GPU has %s free, which suits --budget laptop; --budget gpu needs about %s"
    _log.warning(said, readable(free), readable(needed))
    return "laptop"


def _check_out(out: Path, model: str | Model | None) -> None:
    """Raise a UserError if the result's folder holds the source model, or something else than an earlier result."""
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
