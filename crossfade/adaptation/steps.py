"""The steps of `crossfade adapt`, on the functions that the stages of the pipeline call.

Each writes a folder of its own below the result's `.work`, and is skipped when that folder is up to date and whole, so
that an interrupted adaptation resumes where it stopped.
"""

import copy
import logging
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, final

from safetensors.torch import load_file, save

from crossfade.adaptation.answered import as_inputs
from crossfade.adaptation.config import PAIR, AdaptConfig
from crossfade.adaptation.footage import FOOTAGE, record_paths
from crossfade.adaptation.layout import UNCORRECTED
from crossfade.adaptation.without_checksums import (
    data_set_seems_whole,
    labels_seem_whole,
    student_seems_whole,
    teacher_seems_whole,
)
from crossfade.data.checks import count_classes
from crossfade.data.dataset import STRETCHED, Domain, Place, stretch
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.data.manifest_io import read_about
from crossfade.data.video.identity import content_id
from crossfade.datasets import data_set_spec, input_states, prepare_data_set
from crossfade.datasets.footage.files import open_videos
from crossfade.device import choose_device
from crossfade.errors import UserError
from crossfade.inference.averaging import ONCE
from crossfade.io.files import atomic_path, read_json, read_note, write_json
from crossfade.io.readable import discard_unreadable
from crossfade.io.steps import NOTE, inputs_of, make_once
from crossfade.methods import METHODS, build_method
from crossfade.methods.base import Method
from crossfade.models.checkpoint_io import WEIGHTS, Model
from crossfade.models.frame.detailed_vit import find_detailed
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import module_hash
from crossfade.teachers.base import LabeledPoint, TeacherContext, TeacherData
from crossfade.teachers.features import FEATURES
from crossfade.teachers.foundation import FoundationOptions, FoundationTeacher
from crossfade.teachers.label import read_pseudo_labels, reading_version
from crossfade.teachers.model import ModelTeacher
from crossfade.teachers.phrases import class_phrases
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import (
    LABELS,
    discard_stand_in,
    fit_teacher,
    fitted_options,
    fitted_version,
    label_target,
    teacher_code,
)
from crossfade.threads import in_background
from crossfade.tracking.base import NoTracker
from crossfade.tracking.mlflow import tracked_run
from crossfade.training.config import Runtime, TrainingConfig
from crossfade.training.domains import Domains, WithFewLabels, with_pseudo_labels
from crossfade.training.trainer import Trainer
from crossfade.versions import TRAINED_BY, options_of, up_to_date

_log = logging.getLogger(__name__)

MIN_STEPS, TIMED_STEPS = 20, 8
"""The number of steps below which a training hardly changes the model, and the number of steps that are timed."""


@dataclass(frozen=True)
class Work:
    """Where and how the steps run.

    Attributes:
        workers: processes that render and read data.
        announce: is called with the name of a step (see `Forecast`) when that step has work to do.
    """

    folder: Path
    seed: int
    runtime: Runtime
    workers: int = 1
    announce: Callable[[str], None] = lambda step: None

    def context(self, config: AdaptConfig) -> TeacherContext:
        """Build the teacher's context from these settings."""
        device = choose_device(self.runtime.device)
        return TeacherContext(config.label_space, Path(), self.folder / "cache", device, self.workers)


@dataclass(frozen=True)
class Frames:
    """The data of an adaptation.

    Attributes:
        source: the labeled source, if there is one.
        target: the clips that are trained on, without labels.
        labeled_target: the same with the labels that the user gave, if there are any.
        held_out: the last clips, which no training sees.
        chosen: the frames of `target` that the teacher labels.
        class_pixels: the labeled pixels of each class in the source, or else in `labeled_target`.
    """

    source: Domain | None
    target: Domain
    labeled_target: Domain | None
    held_out: Domain
    chosen: Sequence[Place]
    class_pixels: tuple[int, ...] = ()

    @property
    def supervised(self) -> Domains:
        """The domains with all true labels as the source."""
        few = self.labeled_target
        return Domains(
            WithFewLabels(self.source, few) if self.source and few else self.source or few,
            self.target,
            self.class_pixels,
        )

    @property
    def hashes(self) -> list[str]:
        """The hashes of what the data sets contain."""
        return [read_about(each.manifest.root)["content"] for each in (self.source, self.target) if each is not None]


@dataclass(frozen=True)
class PseudoLabels:
    """The target with a teacher's pseudo-labels, the folder that holds them, and the summary of `label_target`."""

    target: Domain
    folder: Path
    summary: Mapping[str, Any]


def select_frames(config: AdaptConfig, work: Work) -> Frames:
    """Keep clips of the videos, choose the frames to pseudo-label, and render or index the source.

    Raises:
        UserError: a video or a label cannot be read, or there is too little footage.
    """
    footage, flow = _prepare_footage(config, work), work.folder / "optical_flow"
    for cached in (flow, work.folder / "cache"):  # their archives are reused without being read to the end
        discard_unreadable(cached)
    clips = Domain(footage, flow, config.label_space, config.size, ("train",))
    has_labels = config.footage.train_labels is not None
    pixels = count_classes(footage, clips.splits, config.label_space).tolist() if has_labels else []
    if has_labels and not any(pixels):
        raise UserError("no pixel in the folder of --labels has one of the classes: save PNGs of its class ids")
    if config.past and all(len(clip.frames) == 1 for clip in clips.videos):
        raise UserError("the model reads several frames, and these are photos: give video, or choose a --student")
    source = None
    if config.source is not None:
        inputs = {"options": options_of(config.source)}
        manifest = _prepare_data_set(config.source, work.folder / "source", work, inputs)
        source = Domain(manifest, None, config.label_space, config.size, ("train",))
        if not any(pixels := count_classes(manifest, source.splits, config.label_space).tolist()):
            raise UserError(
                "the folder of --source has no labels with the model's classes: put PNGs into labels/ there"
            )
        if config.detail is None and (factor := stretch(manifest.videos[0].size, config.size)) > STRETCHED:
            _log.warning("the source is stretched %.1f times to the videos' aspect ratio: crop it to theirs", factor)
        if config.past and all(len(video.frames) == 1 for video in source.videos):
            raise UserError("the model reads several frames, and --source has single images: give it frames of videos")
    if not config.teacher.propagate and (config.detail or not METHODS[config.method.name].trains):  # none would read it
        clips = replace(clips, optical_flow=None)
    target = replace(clips, manifest=footage.with_labels_of(()))
    held_out, chosen = replace(target, splits=("val",), optical_flow=None), varied_frames(target, config.teacher.frames)
    return Frames(source, target, clips if has_labels else None, held_out, chosen, tuple(pixels))


def teach(
    frames: Frames, config: AdaptConfig, work: Work, points: Sequence[LabeledPoint] = (), model: Model | None = None
) -> Path:
    """Fit the teacher to the source, the target and any labeled points of it, and return its folder.

    A teacher that reads the class names also gets the source model, `model`.
    The optical flow that the later steps need is estimated meanwhile, so the teacher gets the domains without it.
    """
    folder, uncorrected = work.folder / "teacher", work.folder / UNCORRECTED
    teacher, context = config.teacher, work.context(config)
    inputs = _inputs(frames, config, work) | {"teacher": options_of(teacher), "version": teacher_code(teacher, Path())}
    source_model = None
    if getattr(teacher, "names", None):
        inputs |= {"phrases": class_phrases(config.label_space), "start": _identity(model)}
        if model is not None:
            source_model = ModelTeacher(model.network.to(context.device), ONCE, model.size)
    target, source, few = (
        each and replace(each.at(config.encoder_size), optical_flow=None)
        for each in (frames.target, frames.source, frames.labeled_target)
    )
    assert target is not None
    data = TeacherData(source, target, frames.chosen, None, points, source_model)

    def fit(place: Path, known: Sequence[LabeledPoint]) -> None:
        work.announce("teach")
        tags, parameters = {"stage": "teach", "seed": work.seed}, {"teacher": inputs["teacher"]}
        with tracked_run(PAIR, f"teach {teacher.title} seed-{work.seed}", work.runtime.track, tags, parameters) as run:
            log, given = run.tracker.metrics, (known, frames.chosen, source_model)
            fit_teacher(
                teacher, source, target, few, context, place, work.seed, log, *given, has_stand_in=model is not None
            )

    def correct() -> None:
        make_once(uncorrected, inputs, partial(fit, uncorrected, ()))
        shutil.copytree(uncorrected, folder, ignore=shutil.ignore_patterns(NOTE), dirs_exist_ok=True)
        if isinstance(options := fitted_options(folder), FoundationOptions):  # unless none could be downloaded
            FoundationTeacher.correct(options, data, context, folder, work.seed, lambda values, step: None)

    for place in (folder, uncorrected):
        discard_stand_in(place, teacher)
    # Answers correct a fitted foundation teacher, which is kept, so that new answers need no new fit.
    corrects = bool(points) and isinstance(teacher, FoundationOptions)
    if corrects and up_to_date((read_note(folder / NOTE) or {}).get("inputs"), inputs):
        shutil.rmtree(uncorrected, ignore_errors=True)
        folder.rename(uncorrected)
    with in_background(lambda check: _estimate_optical_flow(frames, config, work, check)):
        make = correct if corrects else partial(fit, folder, points)
        make_once(folder, inputs | as_inputs(points), make, teacher_seems_whole)
    return folder


def pretrain(start: Model, frames: Frames, config: AdaptConfig, work: Work) -> VideoNetwork:
    """Train a copy of the student `start` on the source, and return it in eval mode, on the CPU."""
    assert config.detail is not None
    own = config.detail.pretraining
    inputs = _inputs(frames, config, work) | {"size": list(config.size), "code": TRAINED_BY, **_identity(start)}
    inputs |= {"method": options_of(own.method), "training": options_of(own.training)}
    if frames.labeled_target is None:  # so other footage does not repeat it
        inputs["data"] = frames.hashes[:1]

    def build() -> tuple[Method, Domains]:
        return build_method(own.method, copy.deepcopy(start.network).train(), start.classes), frames.supervised

    training = _Training("pretrain", "pretrained", "pretraining", "pretrain", own.training)
    return _train(training, start, inputs, build, config, work)


def label(
    teacher: Path, start: Model | None, frames: Frames, config: AdaptConfig, work: Work, student: Model | None = None
) -> PseudoLabels:
    """Write the pseudo-labels of the teacher in a folder.

    `start` is the source model, and `student` a pretrained one with a detail branch, if there are such.
    """
    folder, context = work.folder / "labels", work.context(config)
    if student is not None and start is not None and find_detailed(start.network.frame):
        start = None  # the student has its place
    inputs = {"teacher": inputs_of(teacher), "fitted": fitted_version(teacher), **_identity(start)}
    inputs["frames"] = [[clip.name, k] for clip, k in frames.chosen]  # only their clips have optical flow
    inputs |= reading_version(config.label_space)
    if student is not None:
        inputs["student"] = inputs_of(work.folder / "pretrained")

    def write() -> None:
        work.announce("label")
        network, pretrained = (None if each is None else each.network for each in (start, student))
        label_target(
            config.teacher, teacher, network, frames.target, context, folder, frames.chosen, pretrained, frames.source
        )

    make_once(folder, inputs, write, labels_seem_whole)
    return PseudoLabels(read_pseudo_labels(frames.target, folder), folder, read_json(folder / LABELS))


def steps_within(
    minutes: float, start: Model, frames: Frames, labels: PseudoLabels, config: AdaptConfig, work: Work
) -> int:
    """Limit the configured steps to what fits into `minutes`; a resumed adaptation gets the same number again."""
    if config.detail is not None or not METHODS[config.method.name].trains:  # the minutes have scaled their steps
        return config.steps
    note = work.folder / "steps.json"
    inputs = _student_inputs(start, labels, config) | {"minutes": minutes}
    if (known := read_note(note)) and "steps" in known and up_to_date(known.get("inputs"), inputs):
        return int(known["steps"])
    work.announce("fit")
    pace, runtime = _Pace(), replace(work.runtime, title="trial to measure the speed", log_every=1, figure_every=0)
    Trainer(config.with_steps(TIMED_STEPS).training, runtime, pace).fit(*_build_student(start, frames, labels, config))
    fitting = int(60 * minutes / pace.seconds_per_step)
    steps = max(1, min(config.training.steps, fitting))
    if fitting < MIN_STEPS:
        _log.warning(
            "%d training steps fit into %g min, and fewer than %d hardly change the model: allow %.1f min or more",
            steps, minutes, MIN_STEPS, MIN_STEPS * pace.seconds_per_step / 60,
        )  # fmt: skip
    elif steps < config.training.steps:
        _log.warning(
            "%d of the recipe's %d steps fit into %g min of training; --steps sets their number",
            steps,
            config.training.steps,
            minutes,
        )
    write_json(note, {"inputs": inputs, "steps": steps}, checked=True)
    return steps


def fit_student(start: Model, frames: Frames, labels: PseudoLabels, config: AdaptConfig, work: Work) -> VideoNetwork:
    """Train a copy of the model `start` on the pseudo-labels, and return it in eval mode, on the CPU."""
    training = _Training("adapt", "student", "student", config.recipe, config.training)
    build = partial(_build_student, start, frames, labels, config)
    return _train(training, start, _student_inputs(start, labels, config), build, config, work)


class _Training(NamedTuple):
    """A training: the `stage` of the pipeline that it stands for, its folder, its titles for the user and in MLflow."""

    stage: str
    folder: str
    title: str
    recipe: str
    config: TrainingConfig


def _train(
    training: _Training,
    start: Model,
    inputs: Mapping[str, Any],
    build: Callable[[], tuple[Method, Domains]],
    config: AdaptConfig,
    work: Work,
) -> VideoNetwork:
    """Train the method that `build` returns, unless that is done, and return a copy of `start` with its weights."""
    folder = work.folder / training.folder

    def fit() -> None:
        work.announce("fit" if training.stage == "adapt" else training.stage)
        method, domains = build()
        method.share_features(work.context(config).cache / FEATURES)
        tags = {"stage": training.stage, "recipe": training.recipe, "seed": work.seed}
        parameters = {key: inputs[key] for key in ("method", "training")}
        with tracked_run(PAIR, f"{training.recipe} seed-{work.seed}", work.runtime.track, tags, parameters) as run:
            trainer = Trainer(training.config, replace(work.runtime, title=training.title), run.tracker)
            trainer.fit(method, domains, work.seed, folder / "checkpoints")
        weights = {name: value.cpu().contiguous().clone() for name, value in method.deployed().state_dict().items()}
        with atomic_path(folder / WEIGHTS) as temporary:
            temporary.write_bytes(save(weights))
        write_json(folder / "run.json", {"mlflow_run": run.name})

    make_once(folder, inputs, fit, student_seems_whole, scratch=["checkpoints"])
    shutil.rmtree(folder / "checkpoints", ignore_errors=True)  # which are gone if it was done before
    trained = copy.deepcopy(start.network).cpu()
    trained.load_state_dict(load_file(folder / WEIGHTS))
    return trained.eval()


def _prepare_footage(config: AdaptConfig, work: Work) -> Manifest:
    """Keep clips of the videos, which are known by their content and not by their paths."""
    folder, options = work.folder / FOOTAGE, options_of(config.footage)
    videos = [*open_videos(config.footage.patterns)[0]]
    del options["videos"]
    inputs = {"options": options, "contents": [content_id(video) for video in videos]}
    manifest = _prepare_data_set(config.footage, folder, work, inputs)
    record_paths(folder, videos)
    return manifest


def _prepare_data_set(config: Any, folder: Path, work: Work, given: Mapping[str, Any]) -> Manifest:
    """Render or index a data set, unless the `given` inputs and the user's files are those of the last time."""
    files = [list(state[:3]) for state in input_states(config)]
    inputs = {**given, "files": files, "version": data_set_spec(vars(config)).version}

    def prepare() -> None:
        work.announce("select")
        prepare_data_set(config, folder, work.workers)

    make_once(folder, inputs, prepare, data_set_seems_whole)
    return Manifest.load(folder)


def _estimate_optical_flow(frames: Frames, config: AdaptConfig, work: Work, check: Callable[[], None]) -> None:
    """Estimate the optical flow of the clips that get labels, or of all for a model that takes several frames."""
    clips, chosen = frames.labeled_target or frames.target, {clip.name for clip, _ in frames.chosen}
    needed = tuple(
        clip
        for clip in clips.manifest.videos
        if config.past or clip.name in chosen or any(frame.label for frame in clip.frames)
    )
    manifest, workers = replace(clips.manifest, videos=needed), work.workers // 2  # the teacher needs cores too
    if clips.optical_flow is not None:
        estimate_data_set(manifest, config.optical_flow, clips.optical_flow, workers, after_each=check)


def _inputs(frames: Frames, config: AdaptConfig, work: Work) -> dict[str, Any]:
    """Collect the inputs that every step after `select_frames` depends on."""
    classes, flow = list(config.label_space.classes), options_of(config.optical_flow)
    return {
        "data": frames.hashes,
        "classes": classes,
        "size": list(config.encoder_size),
        "optical_flow": flow,
        "seed": work.seed,
    }


def _identity(model: Model | None) -> dict[str, Any]:
    """Identify a model by its weights and its configuration, which has the colors that another library's expects."""
    return {} if model is None else {"start": module_hash(model.network), "network": options_of(model.config)}


def _student_inputs(start: Model, labels: PseudoLabels, config: AdaptConfig) -> dict[str, Any]:
    method, training, made = options_of(config.method), options_of(config.training), inputs_of(labels.folder)
    own = {} if (identity := _identity(start))["start"] == made.get("start") else identity  # not the source model
    return {"labels": made, "method": method, "training": training, "code": TRAINED_BY, **own}


def _build_student(start: Model, frames: Frames, labels: PseudoLabels, config: AdaptConfig) -> tuple[Method, Domains]:
    """Build the method around a copy of the model `start`, and the domains that it trains on."""
    network = copy.deepcopy(start.network).train()
    method = build_method(config.method, network, config.label_space.classes)
    return method, with_pseudo_labels(method, frames.supervised, labels.target, labels.summary["teacher"] is not None)


@final
class _Pace(NoTracker):
    """Measures the time of a step from what a trainer logs, without the first two, which take longer."""

    def __init__(self) -> None:
        self._elapsed: list[float] = []

    def metrics(self, values: Mapping[str, float], step: int = 0) -> None:
        """See Tracker."""
        self._elapsed.append(step * values["train/seconds_per_step"])

    @property
    def seconds_per_step(self) -> float:
        """The mean of the later half of the steps."""
        half = len(self._elapsed) // 2
        return (self._elapsed[-1] - self._elapsed[-1 - half]) / half
