"""The two steps of every teacher, as both the stages of the pipeline and `crossfade adapt` call them."""

import logging
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import torch

from crossfade.data.dataset import Domain, Place
from crossfade.errors import DownloadError, UserError
from crossfade.inference.averaging import AveragingConfig
from crossfade.io.files import read_json, write_json
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers import TEACHERS
from crossfade.teachers.base import LabeledPoint, Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.candidates import Candidates
from crossfade.teachers.config import OfflineConfig, TeacherOptions
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.label import propagate_labels, write_pseudo_labels
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.overview import PREVIEW, UNCLAIMED, Understood, class_rows, labeled_places
from crossfade.teachers.preview import write_preview
from crossfade.teachers.referee import Referee, dispute_notes
from crossfade.teachers.refine import Refiner
from crossfade.teachers.select import varied_frames
from crossfade.versions import TEACHING, name_of

_log = logging.getLogger(__name__)

TEACHER, LABELS = "teacher.json", "labels.json"
"""The files that `fit_teacher` and `label_target` write last, so that a folder with one is complete."""
SOURCE_MODEL_AVERAGING = AveragingConfig(flip=OfflineConfig().flip, scales=OfflineConfig().scales)
"""The test-time augmentation of a source model that labels without a teacher."""


def fit_teacher(
    config: TeacherOptions,
    source: Domain | None,
    target: Domain,
    labeled_target: Domain | None,
    context: TeacherContext,
    folder: Path,
    seed: int,
    log: Log = lambda values, step: None,
    points: Sequence[LabeledPoint] = (),
    frames: Sequence[Place] | None = None,
    source_model: Teacher | None = None,
    has_stand_in: bool = True,
) -> None:
    """Fit a teacher and write it into a folder; `TeacherData` explains what it learns from.

    teacher.json has the options of the teacher that was fitted, which are those of a smaller one, or null, if an
    optional teacher cannot be downloaded; null needs a source model to label (`has_stand_in`). Without `frames`,
    `varied_frames` chooses them.
    """
    places = frames or varied_frames(target, config.frames)
    data = TeacherData(source, target, places, labeled_target, points, source_model)
    tried: TeacherOptions | None = config
    while tried is not None:
        try:
            TEACHERS[tried.kind].fit(tried, data, context, folder, seed, log)
            break
        except DownloadError as error:
            if not config.optional:
                raise
            fallback = tried.fallback(error, source is not None or labeled_target is not None)
            if fallback is None and not has_stand_in:
                raise
            instead = "the source model labels" if fallback is None else f"trying {fallback.variant}"
            _log.warning("%s in place of %s, because %s", instead, tried.variant, error)
            tried = fallback
    write_json(folder / TEACHER, {"options": None if tried is None else tried.model_dump(mode="json")})


def teacher_code(config: TeacherOptions, root: Path) -> str:
    """Return the version of the code that fits a teacher and writes its labels, and of the files that it names."""
    own = TEACHERS[config.kind].version(config, root)
    return own if TEACHING == 1 else f"{name_of('teaching', TEACHING)} {own}"


def fitted_options(folder: Path) -> TeacherOptions | None:
    """Read the options of the teacher that `fit_teacher` has written into a folder; None if it could fit none."""
    options = read_json(folder / TEACHER)["options"]
    return None if options is None else TEACHERS[options["kind"]].config_class.model_validate(options)


def load_fitted(folder: Path, context: TeacherContext) -> Teacher | None:
    """Load the teacher that `fit_teacher` has written into a folder; None if it could fit none."""
    options = fitted_options(folder)
    return None if options is None else TEACHERS[options.kind].load(options, context, folder)


def discard_stand_in(folder: Path, config: TeacherOptions) -> None:
    """Remove what took the place of a teacher that could not be downloaded, so that the download is tried again."""
    try:
        is_stand_in = fitted_version(folder) != config.variant
    except (UserError, KeyError, ValueError):  # there is no teacher, or a damaged one, which `make_once` fits again
        return
    if is_stand_in:
        shutil.rmtree(folder)


def fitted_version(folder: Path) -> str:
    """Name the teacher in a folder, which distinguishes it from a fallback that was fitted with the same options."""
    options = fitted_options(folder)
    return "none" if options is None else options.variant


def frames_to_label(config: TeacherOptions, target: Domain) -> list[Place]:
    """List the frames that a teacher labels, in order."""
    varied = varied_frames(target, config.frames)
    if not isinstance(config, FoundationOptions) or config.label_every is None:
        return varied
    # The count starts at the last frame, which has a past for a network that reads several.
    wanted = {frame for video in target.videos for frame in video.frames[:: -config.label_every]}
    wanted |= {video.frames[k] for video, k in varied}
    return [(video, k) for video in target.videos for k, frame in enumerate(video.frames) if frame in wanted]


def label_target(
    config: TeacherOptions,
    fitted: Path,
    start: VideoNetwork | None,
    target: Domain,
    context: TeacherContext,
    folder: Path,
    frames: Sequence[Place] | None = None,
    candidates: Candidates | None = None,
    labeled_target: Domain | None = None,
) -> dict[str, Any]:
    """Write the pseudo-labels of a fitted teacher into a folder, which `read_pseudo_labels` reads.

    Args:
        fitted: the folder that `fit_teacher` has written.
        start: the source model with the target's classes; it is moved to the context's device. None: there is none.
        frames: the frames to label; None: `frames_to_label` chooses them.
        candidates: students that vote beside the teacher; see `Referee`.
        labeled_target: the target with a few true labels, which judge the candidates and join the pseudo-labels.

    Returns:
        The content of labels.json: the title of the "teacher", or None if the source model has labeled alone; the
        classes that are "unknown" to it; its "train_labels"; how many "frames" it has labeled, and onto how many more
        the labels were "propagated"; the rows of the table of the "classes" (see `class_rows`); and the "words" and
        "notes" of `Understood`.

    Raises:
        DownloadError: there is neither a teacher nor a source model.
    """
    options = fitted_options(fitted)
    refine = config.refine
    teacher = load_fitted(fitted, context)
    start = None if start is None else start.to(context.device).eval()
    if teacher is None:
        if start is None:
            raise DownloadError("no teacher could be downloaded, and there is no source model to take its place")
        teacher = ModelTeacher(start, SOURCE_MODEL_AVERAGING)
        refine = refine.model_copy(update={"start_weight": 0.0})
    places = frames or frames_to_label(config, target)
    understood = Understood.read(fitted)
    outlines = None
    if isinstance(teacher, FoundationTeacher) and isinstance(options, FoundationOptions):
        outlines = teacher.outlines(options, context, fitted)
        if options.label_every is not None:  # each frame is read once, and its features are larger than itself
            for reader in (teacher.network, *(candidates.students.values() if candidates else ())):
                reader.features.grows = False
    referee = None
    if candidates is not None:
        alone = Refiner(teacher, start, candidates.coarse(target), places, refine, outlines, device=context.device)
        referee = Referee.of(candidates, teacher, target, places, torch.no_grad()(alone.scores), labeled_target)
        places = places if labeled_target is None else [*places, *labeled_places(labeled_target)]
    labeled = write_pseudo_labels(
        teacher, start, target, places, refine, folder, "pseudo-labels", outlines, referee, context.device
    )
    rows = class_rows(teacher, labeled, start is not None)
    voted = [referee.note, *dispute_notes(sum(share for *_, share in rows))] if referee else []
    summary = {
        "teacher": None if options is None else options.title,
        "unknown": [context.label_space.classes[k] for k in teacher.unknown],
        "train_labels": None if options is None else options.train_labels,
        "frames": len(labeled_places(labeled)),
        "propagated": propagate_labels(labeled, config.propagate, folder),
        "classes": rows,
        "words": {name: [*words] for name, words in understood.words.items()},
        "notes": [*understood.sentences(context.label_space.classes), *voted],
    }
    write_preview(folder / PREVIEW, labeled, understood.words, fitted / UNCLAIMED)
    write_json(folder / LABELS, summary)
    return summary
