"""Open the teacher of a result for a lesson (`crossfade review`), and adapt again with what it has learned."""

import logging
from collections.abc import Sequence
from contextlib import chdir
from dataclasses import replace
from pathlib import Path

import numpy as np

from crossfade.core.device import choose_device
from crossfade.core.errors import DownloadError, UserError
from crossfade.core.files import read_note
from crossfade.core.results import locked
from crossfade.core.steps import find_damage, inputs_of
from crossfade.data.dataset import Domain
from crossfade.data.label_space import LabelSpace
from crossfade.data.manifest import Manifest
from crossfade.datasets.given_labels import paths_of
from crossfade.models.checkpoint_io import read_description
from crossfade.pipeline.adaptation.adapt import adapt_footage
from crossfade.pipeline.adaptation.answered import locator
from crossfade.pipeline.adaptation.arguments import Arguments, recorded_arguments
from crossfade.pipeline.adaptation.deliver import Adapted
from crossfade.pipeline.adaptation.footage import present_videos
from crossfade.pipeline.adaptation.layout import HISTORY, WORK, Parts, teacher_inputs
from crossfade.pipeline.adaptation.report import Report
from crossfade.pipeline.adaptation.without_checksums import data_set_seems_whole, teacher_seems_whole
from crossfade.pipeline.teach import as_inputs
from crossfade.teachers.answers.correction import Corrector
from crossfade.teachers.answers.file import ANSWERS
from crossfade.teachers.answers.lesson import Lesson
from crossfade.teachers.base import TeacherContext
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.overview import Understood
from crossfade.teachers.regions.outlines import Outlines
from crossfade.teachers.regions.sam import TINY, RegionFinder
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import LABELS, fitted_options
from crossfade.training.config import Runtime

_log = logging.getLogger(__name__)


def open_lesson(out: Path, device: str | None = None) -> Lesson:
    """Load the teacher of a result as it was before any answer, with the frames that it labels.

    Raises:
        UserError: the intermediate results or the videos are missing or damaged, or the teacher cannot learn.
    """
    parts = Parts.of(out)
    with locked(out):
        _check(parts.footage, data_set_seems_whole(parts.footage))
        _check(parts.teacher, find_damage(parts.teacher, teacher_seems_whole) is None)
        folder, options = parts.teacher, fitted_options(parts.teacher)
        if not isinstance(options, FoundationOptions):
            raise UserError(f"the teacher of {out} cannot learn from answers: adapt with the default, a DINOv2 teacher")
        if "answers" in inputs_of(folder):
            _check(folder := parts.uncorrected, find_damage(folder) is None)
        described, clips = read_description(folder), Manifest.load(parts.footage).with_labels_of(())
        space = LabelSpace(
            described["label_space"], tuple(described["classes"]), np.array(described["colors"], np.uint8), {}
        )
        space = replace(space, phrases=Understood.read(parts.teacher).given)
        target = Domain(clips, None, space, tuple(teacher_inputs(folder)["size"]), ("train",))
        context = TeacherContext(space, _root_of_paths(out), parts.cache, choose_device(device))
        footage = locator(out, present_videos(out), target)
        outlines = FoundationTeacher.load(options, context, folder).outlines(options, context, folder)
        corrector = Corrector(outlines, target, varied_frames(target, options.frames))
        findings = Report.read(out).findings  # a student is pretrained again, so it does not fix the classes
        has_model = options.source_model is not None if findings.pretrained else findings.has_source_model
        videos, summary = {video.name: video for video in target.videos}, read_note(parts.labels / LABELS) or {}
        doubts = [((videos[name], k), (x, y)) for name, k, x, y in summary.get("doubts", ()) if name in videos]
        return Lesson(corrector, with_regions(outlines), footage, out / ANSWERS, has_model, doubts)


def has_learned(out: Path, lesson: Lesson) -> bool:
    """Tell whether the model of a result was trained on exactly the answers that there are now."""
    points, known = lesson.taught().located.labeled, (read_note(out / WORK / HISTORY) or {}).get("learned")
    is_same = known is None or known.get("answers") == as_inputs(points.values()).get("answers")
    return is_same and all(answer.taught for answer, point in points.items() if point.label not in lesson.fixed)


def adapt_again(out: Path, videos: Sequence[Path], arguments: Arguments, runtime: Runtime, workers: int = 1) -> Adapted:
    """Repeat the adaptation of a result. Only the steps that depend on its answers have work to do."""
    values, out = arguments.values, out if arguments.directory == Path.cwd() else out.absolute()
    # Labels that are not named keep their meaning.
    values = values | {"labels": None, "table": None} | ({"source": None} if paths_of(values.get("source")) else {})
    with chdir(arguments.directory):
        return adapt_footage([*map(str, videos)], out, runtime=runtime, workers=workers, **values)


def with_regions(outlines: Outlines) -> Outlines:
    """Offer regions to name also where the teacher labels without them, as it does on streets."""
    try:
        return replace(outlines, finder=outlines.finder or RegionFinder(TINY, Path(), outlines.network.features))
    except DownloadError as error:
        _log.warning("the page asks about points in place of regions, because %s", error)
        return outlines


def _root_of_paths(out: Path) -> Path:
    """Return where the teacher's relative paths start: in the project, or else where `adapt` was typed."""
    if (out / "dvc.yaml").is_file():
        return out
    return arguments.directory if (arguments := recorded_arguments(out, partly=True)) else Path()


def _check(folder: Path, is_whole: bool) -> None:
    if not is_whole:
        raise UserError(
            f"{folder} is damaged or missing: repeat crossfade adapt, which makes it again and learns from any answers "
            f"in {ANSWERS}"
        )
