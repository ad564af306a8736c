"""The two steps of every teacher: its fit, and the labeling of the target."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

import numpy as np

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, read_json, write_json
from crossfade.core.migrations.retired import RETIRED
from crossfade.core.versions import TEACHING, name_of
from crossfade.data.dataset import Domain, Place
from crossfade.models.video_network import VideoNetwork
from crossfade.teachers import TEACHERS
from crossfade.teachers.answers.file import ANSWERS, answers_hash, read_answers
from crossfade.teachers.base import LabeledPoint, Log, Teacher, TeacherContext, TeacherData
from crossfade.teachers.config import TeacherOptions
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.foundation_options import FoundationOptions
from crossfade.teachers.label import propagate_labels, write_labels
from crossfade.teachers.overview import PREVIEW, UNCLAIMED, Understood, class_rows, labeled_places
from crossfade.teachers.preview import write_preview
from crossfade.teachers.refine import Refiner
from crossfade.teachers.select import varied_frames

TEACHER, LABELS = "teacher.json", "labels.json"
"""The files that `fit_teacher` and `Labeler.label` write last, so that a folder with one is complete."""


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
    source_model: Teacher | None = None,
) -> None:
    """Fit a teacher, and write it into a folder with its options; `TeacherData` explains what it learns from."""
    data = TeacherData(source, target, varied_frames(target, config.frames), labeled_target, points, source_model)
    TEACHERS[config.kind].fit(config, data, context, folder, seed, log)
    write_json(folder / TEACHER, {"options": config.model_dump(mode="json", exclude={"vote", "answers"})})


def teacher_code(config: TeacherOptions, root: Path) -> str:
    """Return the version of the code that fits a teacher and writes its labels, and of the files that it names."""
    own = TEACHERS[config.kind].version(config, root)
    if config.answers is not None:
        answers = answers_hash(read_answers(answers_file(config, root)))
        own = answers if own == "none" else f"{own} {answers}"
    return own if TEACHING == 1 else f"{name_of('teaching', TEACHING)} {own}"


def answers_file(config: TeacherOptions, root: Path) -> Path:
    """Find the file that a teacher's `answers` names; raises a UserError if it is missing."""
    file = root / expanded(str(config.answers))
    if not file.is_file():
        raise UserError(f"the teacher's `answers` are missing: copy the {ANSWERS} of crossfade review to {file}")
    return file


def fitted_options(folder: Path) -> TeacherOptions:
    """Read the options of the teacher that `fit_teacher` has written into a folder.

    Raises:
        UserError: a release up to 0.8.0 has stored the folder without a teacher.
    """
    if (options := read_json(folder / TEACHER)["options"]) is None:
        raise UserError(
            f"{folder} holds no teacher, because none could be downloaded when it was written: delete it and repeat "
            "the command, in a project with dvc repro --force"
        )
    return TEACHERS[options["kind"]].config_class.model_validate(_without_retired(options))


def _without_retired(options: dict[str, Any], place: str = "teachers.*") -> dict[str, Any]:
    kept = {key: value for key, value in options.items() if f"{place}.{key}" not in RETIRED}
    return {key: _without_retired(v, f"{place}.{key}") if isinstance(v, dict) else v for key, v in kept.items()}


def load_fitted(folder: Path, context: TeacherContext) -> Teacher:
    """Load the teacher that `fit_teacher` has written into a folder."""
    options = fitted_options(folder)
    return TEACHERS[options.kind].load(options, context, folder)


def fitted_version(folder: Path) -> str:
    """Name the teacher in a folder. If it was stored up to 0.8.0, that may be a smaller one than wanted, or "none"."""
    return "none" if read_json(folder / TEACHER)["options"] is None else fitted_options(folder).variant


def frames_to_label(config: TeacherOptions, target: Domain) -> list[Place]:
    """List the frames that a teacher labels, in order."""
    varied = varied_frames(target, config.frames)
    if not isinstance(config, FoundationOptions) or config.label_every is None:
        return varied
    # The count starts at the last frame, which has a past for a network that reads several.
    wanted = {frame for video in target.videos for frame in video.frames[:: -config.label_every]}
    wanted |= {video.frames[k] for video, k in varied}
    return [(video, k) for video in target.videos for k, frame in enumerate(video.frames) if frame in wanted]


@dataclass(frozen=True)
class Labeler:
    """A fitted teacher, ready to label a target.

    Attributes:
        fitted: the folder that `fit_teacher` has written.
        start: the source model with the target's classes, if there is one.
    """

    config: TeacherOptions
    fitted: Path
    start: VideoNetwork | None
    context: TeacherContext
    teacher: Teacher

    @classmethod
    def load(cls, config: TeacherOptions, fitted: Path, start: VideoNetwork | None, context: TeacherContext) -> Self:
        """Load the teacher, and move `start` to its device."""
        start = None if start is None else start.to(context.device).eval()
        return cls(config, fitted, start, context, load_fitted(fitted, context))

    @property
    def keeps_features(self) -> bool:
        """Whether new features are cached. With `label_every`, a frame is read once, and they are larger than it."""
        return not isinstance(self.config, FoundationOptions) or self.config.label_every is None

    def refiner(self, target: Domain, places: Sequence[Place]) -> Refiner:
        """Prepare the refinement of some frames."""
        outlines, options = None, fitted_options(self.fitted)
        if isinstance(self.teacher, FoundationTeacher) and isinstance(options, FoundationOptions):
            outlines = self.teacher.outlines(options, self.context, self.fitted)
            self.teacher.network.features.grows = self.keeps_features
        return Refiner(self.teacher, self.start, target, places, self.config.refine, outlines, self.context.device)

    def label(self, target: Domain, folder: Path, frames: Sequence[Place] | None = None) -> dict[str, Any]:
        """Write the teacher's pseudo-labels of `frames`, or else of `frames_to_label`, and return their summary."""
        places = frames or frames_to_label(self.config, target)
        labeled = write_labels(self.refiner(target, places).label_all, target, places, folder, "pseudo-labels")
        summary = self.finish(labeled, folder)
        write_json(folder / LABELS, summary)
        return summary

    def finish(self, labeled: Domain, folder: Path, pictures: Sequence[np.ndarray] = ()) -> dict[str, Any]:
        """Propagate the pseudo-labels in a folder, and draw their preview, which ends with any `pictures`.

        Returns:
            The content of labels.json: the title of the "teacher"; the classes that are "unknown" to it; its
            "train_labels"; how many "frames" it has labeled, and onto how many more the labels were "propagated"; the
            rows of the table of the "classes" (see `class_rows`); and the "words" and "notes" of `Understood`.
        """
        options, understood = fitted_options(self.fitted), Understood.read(self.fitted)
        classes = self.context.label_space.classes
        write_preview(folder / PREVIEW, labeled, understood.words, self.fitted / UNCLAIMED, *pictures)
        return {
            "teacher": options.title,
            "unknown": [classes[k] for k in self.teacher.unknown],
            "train_labels": options.train_labels,
            "frames": len(labeled_places(labeled)),
            "propagated": propagate_labels(labeled, self.config.propagate, folder),
            "classes": class_rows(self.teacher, labeled, self.start is not None),
            "words": {name: [*words] for name, words in understood.words.items()},
            "notes": understood.sentences(classes),
        }
