"""Adapt a model to videos of the user, or make one from class names, without labels (`crossfade adapt`).

This is the experiment `footage` without a project: a teacher on DINOv2 labels some frames, and a student learns from
them, with the source mixed in so that it does not forget. The student is a copy of the source model, or a new network.
The result keeps both models, and `crossfade.adaptation.report` decides which of them the folder loads as.
"""

import math
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from crossfade.adaptation.answered import answers_with_pictures, learned, locate_answers
from crossfade.adaptation.arguments import record_arguments
from crossfade.adaptation.compare import compare, encoding_ahead
from crossfade.adaptation.config import RECIPE
from crossfade.adaptation.detail import fitted_to_source, with_shrink
from crossfade.adaptation.forecast import Forecast
from crossfade.adaptation.label_check import check_labels, source_labels
from crossfade.adaptation.layout import PAGE, VIDEO
from crossfade.adaptation.layout import WORK as WORK
from crossfade.adaptation.memory import with_memory
from crossfade.adaptation.page import describe_teacher, show_teacher, write_before_after, write_first_look
from crossfade.adaptation.result import is_result, replacing_result, write_result
from crossfade.adaptation.settings import DEFAULT_MINUTES as DEFAULT_MINUTES
from crossfade.adaptation.settings import (
    NO_SOURCE,
    SETTINGS,
    Given,
    resolve,
    size_notes,
    with_final_steps,
    write_settings,
)
from crossfade.adaptation.start import DEFAULT_MODEL as DEFAULT_MODEL
from crossfade.adaptation.start import Start
from crossfade.adaptation.steps import Work, fit_student, label, pretrain, select_frames, steps_within, teach
from crossfade.adaptation.verdict import Verdict
from crossfade.adaptation.write import describe_adapted, write_models, write_teacher
from crossfade.data.dataset import fitted_size
from crossfade.data.folders import is_hidden
from crossfade.data.video.addresses import is_address
from crossfade.data.video.sizes import usual_shape
from crossfade.datasets.footage.files import open_videos
from crossfade.datasets.footage.index import SELECTION
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.io.files import expanded, read_json
from crossfade.io.results import locked
from crossfade.labels.overview import SHEET
from crossfade.legacy.verdicts import WithEarlierRecipes
from crossfade.models.checkpoint_io import Model
from crossfade.teachers.answers.file import ANSWERS, added_classes, mark_taught, read_answers
from crossfade.teachers.config import TeacherOptions
from crossfade.training.config import Runtime

RECIPES = (RECIPE,)
"""The key of `Adapted.verdicts`, unless the student is the one on DINOv2."""


@dataclass(frozen=True)
class Adapted:
    """The result of an adaptation.

    Attributes:
        model: the model folder; it holds the adapted model, unless the verdict is against that one.
        page: index.html, with the reasons, the video and the classes' shares.
        video: the first video before and after the adaptation, side by side.
        recipe: the recipe of the adapted model.
        deployed: whether `model` holds it.
        verdicts: recipe → how its model compares with the source model.
        shares: class → its share of the pixels of the first video before and after, in [0, 1]; before is 0 without a
            source model.
        loaded: the model of the folder, as `crossfade.load_model` returns it.
        without_source_model: the summary of an adaptation that had only classes; otherwise empty.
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

    @property
    def summary(self) -> str:
        """Which model the folder holds and why, in a sentence."""
        return self.without_source_model or self.verdicts[self.recipe].summary(self.deployed)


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
    source: str | Path | None = None,
    labels: Path | None = None,
    model_options: Mapping[str, Any] | None = None,
    table: str | None = None,
    student: str | None = None,
) -> Adapted:
    """Adapt a model to videos and write it, with a page and a before/after video, to a folder.

    The source model's predictions for the first frames, `first_look.png`, and some pseudo-labels,
    `teacher_preview.jpg`, are written before the training. If `out` holds answers of `crossfade review`, the teacher
    learns from them. An earlier result in `out` stays until the new one is complete.

    Args:
        videos: videos, photos, folders or patterns; they need no labels.
        out: the model folder, new or empty, or one of an earlier call, which is then resumed or updated.
        minutes: limit of the time of the training steps; for the student on DINOv2, it scales their number.
        seed: determines everything random.
        runtime: where and how the trainings run.
        workers: processes that render and read data; their number changes no result.
        force: keep the adapted model even if the verdict is against it.
        model: the source model: a name or folder as for `crossfade.load_model`, or what that returns; None:
            `street-lite0`, or none if there are `classes`. A model of one's own is written in the format of its
            library.
        classes: without a model, the classes to learn, as in `crossfade.adapt`; with the name or folder of a model of
            one's own, the names of its classes.
        steps: the number of training steps, in place of `minutes`; the result then does not depend on the clock.
        teacher: "dinov2-small", "dinov2-base" or "dinov2-large", the name or folder of a model, or the options of any
            teacher; None: DINOv2-base for streets, and otherwise DINOv2-small.
        source: a folder of labeled images in the classes, or "none"; None: rendered towns, if they show all classes
            of the source model.
        model_options: arguments of `crossfade.load_model`, such as `size` and `mean`, for a model given by its name.
        labels: label images or an export for some frames of the videos, from which teacher and student learn.
        table: what the ids of `labels`, or else of `source`, mean: a list of classes, or a built-in table.
        student: as in `crossfade.adapt`.

    Raises:
        UserError: a video cannot be read, `out` holds something else or another process works in it, there is too
            little footage, or nothing can teach the classes.
    """
    _check_out(out, model)
    is_mapped = table is not None and labels is None  # then the source's own list of classes is not read
    added = added_classes(read_answers(out / ANSWERS))
    options, has_source = {"classes": classes, **(model_options or {})}, source not in (None, NO_SOURCE)
    start = Start.of(model, options, student, None if is_mapped else source, added, has_source)
    patterns = [video if is_address(str(video)) else str(expanded(video).absolute()) for video in videos]
    opened, _ = open_videos(patterns)
    paths, shape = [*opened], usual_shape(each.size for each in opened.values())

    has_model, on_gpu = start.model is not None, choose_device(runtime.device).type == "cuda"
    given = Given(
        patterns, start, shape, on_gpu, source, labels, table, teacher, minutes, steps, out / WORK / "converted"
    )
    config = resolve(given)
    config.check_teachable(has_model)
    runtime = replace(runtime, track="MLFLOW_TRACKING_URI" in os.environ)  # else a database would appear beside `out`
    work = Work(out / WORK, seed, runtime, workers)
    first = start.first_weights(config.size, seed, given.detail)
    with locked(out):
        answers = answers_with_pictures(out)
        check_labels(config, start.model, out / SHEET)
        if config.detail is not None:
            config = fitted_to_source(config, start, source_labels(config), shape)
            first = with_shrink(first, config)
        for note in size_notes(config, shape):
            print(f"note: {note}", flush=True)
        work.folder.mkdir(exist_ok=True)
        record_arguments(
            out, minutes=minutes, seed=seed, force=force, model=model, classes=classes, steps=steps, teacher=teacher,
            source=source, labels=labels, model_options=model_options, table=table, student=student,
        )  # fmt: skip
        if start.model is not None:
            write_first_look(paths[:4], start.model, out / "first_look.png", runtime.device)
        forecast = Forecast.of(config, first, [*opened.values()], math.inf if steps else minutes, work)
        work = replace(work, announce=forecast.announce)

        frames = select_frames(config, work)
        located = locate_answers(out, answers, paths, frames.target, config.teacher)
        points = located.labeled
        fitted = teach(frames, config, work, [*points.values()], start.model)
        if config.detail is not None:
            first = replace(first, network=pretrain(first, frames, config, work))
        pseudo_labels = label(fitted, start.model, frames, config, work, first if config.detail else None)
        show_teacher(pseudo_labels, out)
        config = with_final_steps(config, steps or steps_within(minutes, first, frames, pseudo_labels, config, work))

        answered = [point.place for point in points.values()]
        with encoding_ahead(fitted, frames, answered, work.context(config)):
            trained = fit_student(first, frames, pseudo_labels, config, work)

        before = start.model and replace(start.model, size=fitted_size(shape, start.model.size))
        description = describe_adapted(first, paths, pseudo_labels, config, work)
        after = replace(first, network=trained, size=config.size, description=description)
        after = with_memory(after, frames, config, work)

        forecast.announce("compare")
        findings, predictions = compare(before, after, fitted, frames, paths, config, work, answered)
        title = paths[0].name + (f" and {len(paths) - 1} more" if len(paths) > 1 else "")
        footage = read_json(frames.target.manifest.root / SELECTION)["sentences"] + located.sentences
        taught = describe_teacher(pseudo_labels.summary, config, has_model)
        used = learned(points, frames.target.manifest, pseudo_labels.summary)
        with replacing_result(out) as new:
            shown = write_before_after(paths[0], before, after, new / VIDEO, runtime.device, paths[1:])
            loaded = write_models(new, before, after, start.given, work)
            write_teacher(new, fitted)
            write_settings(new / SETTINGS, config)
            report = write_result(
                out, new, findings, predictions, shown, title, footage, taught, force, pseudo_labels, used
            )
        mark_taught(out / ANSWERS, used)
    return Adapted(
        out, out / PAGE, out / VIDEO, config.recipe, report.kept == "adapted",
        WithEarlierRecipes({config.recipe: report.verdict}), shown.shares, loaded[report.kept],
        "" if has_model else report.summary,
    )  # fmt: skip


def _check_out(out: Path, model: str | Model | None) -> None:
    """Raise a UserError if the result's folder holds the source model, or something else than an earlier result."""
    if isinstance(model, str):
        folder = expanded(model).resolve()
        if folder == out.resolve() or (folder.exists() and folder.is_relative_to(out.resolve())):
            raise UserError(
                "--model and --out are the same folder, or --out contains the model: choose a new --out, so that the "
                "source model is kept"
            )
    if not out.exists() or (out / WORK).is_dir() or is_result(out):
        return
    # The sheet is all that an adaptation writes before it has the folder `WORK`.
    if not out.is_dir() or not all(is_hidden(path.name) or path.name == SHEET for path in out.iterdir()):
        raise UserError(f"{out} exists and is not the result of an earlier `crossfade adapt`: choose a new --out")
