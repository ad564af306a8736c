"""Run the stages of the pipeline in a result's `.work`, without DVC: each skips itself if its folder is up to date."""

import logging
import shutil
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, final

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, read_note, remove_leftovers, write_json
from crossfade.core.readable import discard_unreadable
from crossfade.core.steps import make_once
from crossfade.core.versions import options_of, up_to_date
from crossfade.data.dataset import STRETCHED, Domain, stretch
from crossfade.data.estimate_optical_flow import estimate_data_set
from crossfade.data.manifest import Manifest
from crossfade.datasets import data_set_spec, input_states, prepare_data_set
from crossfade.evaluation.tradeoff import Unseen
from crossfade.media.video.identity import content_id
from crossfade.methods.stcl import STCLConfig
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.models.third_party import remember_module, write_start
from crossfade.models.weight_files import module_hash
from crossfade.pipeline import teach, train
from crossfade.pipeline.adaptation.config import AdaptConfig, updated
from crossfade.pipeline.adaptation.footage import FOOTAGE, record_paths
from crossfade.pipeline.adaptation.layout import TRIAL, ResultWorkspace
from crossfade.pipeline.adaptation.params import NETWORK, PAIR, SOURCE, START, TEACHER, write_params
from crossfade.pipeline.adaptation.unseen import filmed, try_without_videos
from crossfade.pipeline.adaptation.without_checksums import data_set_seems_whole
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.config.students import DISTILLED, MEMORY_RECIPE, SMALL_NETWORK
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.index import index_pair, is_indexed
from crossfade.pipeline.run import Run
from crossfade.pipeline.train import Stage
from crossfade.pipeline.workspace import LEFT_OUT
from crossfade.teachers.base import LabeledPoint, TeacherContext
from crossfade.teachers.teach import LABELS, frames_to_label
from crossfade.training.config import Runtime
from crossfade.training.tracking.base import NoTracker
from crossfade.training.trainer import Trainer

_log = logging.getLogger(__name__)

MIN_STEPS, TIMED_STEPS = 20, 8
"""The number of steps below which a training hardly changes the model, and the number of steps that are timed."""


@dataclass(frozen=True)
class PseudoLabels:
    """The folder of a teacher's pseudo-labels, and the summary of `Labeler.finish`."""

    folder: Path
    summary: Mapping[str, Any]


@final
class Work:
    """The stages of one adaptation. Setting `config` writes the `params` that they read."""

    params: Params

    def __init__(
        self, folder: Path, config: AdaptConfig, start: Model | None, seed: int, runtime: Runtime, workers: int = 1
    ) -> None:
        """Write the source model `start` and params.yaml into a folder; `workers` render and read data."""
        self.place, self.seed, self.runtime, self.workers = ResultWorkspace(folder), seed, runtime, workers
        self._folders: dict[Stage, Path] = {}
        remove_leftovers(folder)
        if start is not None:
            remember_module(start)
            start = replace(start, label_space=config.label_space.name, classes=config.label_space.classes)
            inputs = [module_hash(start.network), options_of(start.config), start.classes, [*start.size]]
            make_once(folder / START, {"model": inputs}, lambda: write_start(folder / START, start))
        self.config = config

    @property
    def config(self) -> AdaptConfig:
        """The settings."""
        return self._config

    @config.setter
    def config(self, config: AdaptConfig) -> None:
        self._config, self.params = config, write_params(self.place.root, config, self.seed)

    @property
    def pair(self) -> DomainPair:
        """The source and the footage, whose last clips are held out for its evaluation."""
        return DomainPair(self.place, PAIR, self.params.pairs[PAIR])

    @property
    def context(self) -> TeacherContext:
        """What the teacher works with."""
        return teach.teacher_context(self.pair, self.runtime, self.workers)

    def prepare(self, videos: Sequence[Path]) -> None:
        """Keep clips of the videos, render or index the source, estimate optical flow, and index the pair.

        Raises:
            UserError: a video or a label cannot be read, or there is too little footage.
        """
        config, place = self.config, self.place
        for cached in (place.optical_flow(""), place.predictions, place.pair(PAIR)):  # these have no note of checksums
            discard_unreadable(cached)
        options = options_of(config.footage)
        del options["videos"]  # a copy would not know which options have their defaults
        footage = self._data_set(FOOTAGE, {"options": options, "contents": [*map(content_id, videos)]})
        record_paths(place.data(FOOTAGE), videos)
        _check_frames(footage, config, "these are photos: give video, or choose a --student")
        if config.source is not None:
            source = self._data_set(SOURCE, {"options": options_of(config.source)})
            _check_frames(source, config, "--source has single images: give it frames of videos")
            if config.pretraining is None and (factor := stretch(source.videos[0].size, config.size)) > STRETCHED:
                _log.warning("the source is stretched %.1f times to the target's aspect ratio: crop it to that", factor)
            estimate_data_set(replace(source, videos=()), self.params.optical_flow[SOURCE], place.optical_flow(SOURCE))
        needed = _needing_optical_flow(footage, config)
        estimate_data_set(needed, config.optical_flow, place.optical_flow(FOOTAGE), self.workers)
        if not is_indexed(place, PAIR, self.params.pairs[PAIR]):
            index_pair(place, PAIR, self.params.pairs[PAIR], check_frames=False)
        labeled = len(self.pair.labeled_target.labeled_frames)
        self.config = config.with_frames(labeled, any(len(clip.frames) > 1 for clip in footage.split("train")))

    def teach(self, points: Collection[LabeledPoint] = ()) -> Path:
        """Fit the teacher, which also learns from any labeled points, and return its folder."""
        stand_in = self.config.teacher.source_model is not None
        return self._run_until(("teach", TEACHER), points=points, workers=self.workers, has_stand_in=stand_in)

    def label(self) -> PseudoLabels:
        """Pretrain the student, if it has steps for that, and write the pseudo-labels."""
        folder = self._run_until(("label", TEACHER, NETWORK), shown=False)
        return PseudoLabels(folder, read_json(folder / LABELS))

    def train(self) -> Model:
        """Train the student and then its memory, if it gets one; returns the last of these models."""
        folder = self._run_until(("adapt", self.config.recipe))
        shutil.rmtree(self.place.checkpoints(), ignore_errors=True)  # within a user's DVC stage, they are left for DVC
        if self.config.memory is not None:
            memory = self._run_until(("adapt", MEMORY_RECIPE))
            if not (memory / LEFT_OUT).is_file():
                return replace(load_model(memory), folder=memory)
            _log.warning("%s; the student runs DINOv2 on every frame", read_json(memory / LEFT_OUT)["reason"])
        return replace(load_model(folder), folder=folder)

    def try_distilling(self, videos: Sequence[Path]) -> Unseen | None:
        """Estimate the small network's agreement on new videos; before `distill`, which deletes the student's masks."""
        if self.config.distilled is None or len(filmed(self.pair.target)) < 2:
            return None
        self._run_until(("pretrain", SMALL_NETWORK))
        run, note = Run.adaptation(self.pair, self.params, DISTILLED, self.seed), self.place.root / TRIAL

        def train_and_compare() -> None:
            self.runtime.announce("distill")
            left_out, agreement = try_without_videos(run, self.runtime)
            write_json(note, {"videos": left_out, "agreement": agreement})

        make_once(note.parent, run.facts(), train_and_compare)
        found = read_json(note)
        return Unseen([videos[k].name for k in found["videos"]], found["agreement"]) if found["agreement"] else None

    def distill(self) -> Model | None:
        """Train the small network on the student's masks, if the settings ask for that."""
        if self.config.distilled is None:
            return None
        folder = self._run_until(("adapt", DISTILLED))
        shutil.rmtree(self.place.checkpoints(), ignore_errors=True)
        return replace(load_model(folder), folder=folder)

    def steps_within(self, minutes: float) -> int:
        """Limit the steps to what fits into `minutes`; a resumed adaptation gets the same number again."""
        config, note = self.config, self.place.root / "steps.json"
        if config.pretraining is not None or not isinstance(config.method, STCLConfig):  # `minutes` has scaled them
            return config.steps
        run = Run.adaptation(self.pair, self.params, config.recipe, self.seed)
        inputs = run.facts() | {"minutes": minutes}
        if (known := read_note(note)) and "steps" in known and up_to_date(known.get("inputs"), inputs):
            return int(known["steps"])
        self.runtime.announce(run.stage)
        pace, runtime = _Pace(), replace(self.runtime, title="trial to measure the speed", log_every=1, figure_every=0)
        trainer = Trainer(updated(run.training, steps=TIMED_STEPS), runtime, pace)
        trainer.fit(*train.method_and_domains(run, trainer))
        fitting = int(60 * minutes / pace.seconds_per_step)
        steps = max(1, min(config.steps, fitting))
        if fitting < MIN_STEPS:
            _log.warning(
                "%d training steps fit into %g min, and fewer than %d hardly change the model: allow %.1f min or more",
                steps, minutes, MIN_STEPS, MIN_STEPS * pace.seconds_per_step / 60,
            )  # fmt: skip
        elif steps < config.steps:
            said = "%d of the recipe's %d steps fit into %g min of training; --steps sets their number"
            _log.warning(said, steps, config.steps, minutes)
        write_json(note, {"inputs": inputs, "steps": steps}, checked=True)
        return steps

    def _run_until(self, last: Stage, **options: Any) -> Path:
        """Run a stage with some options, after those before it that have not run yet, and return its folder."""
        is_distilling = last[1] in (SMALL_NETWORK, DISTILLED)
        recipe = DISTILLED if is_distilling else last[1] if last[0] == "adapt" else self.config.recipe
        stages = train.stages_of(self.place, self.params, recipe)
        for stage in [*(each for each in stages[: stages.index(last)] if each not in self._folders), last]:
            is_copy = stage[0] == "pretrain" and (stage[1] != NETWORK or self.config.pretraining is None)
            runtime = replace(self.runtime, track=self.runtime.track and not is_copy)
            if is_distilling:  # its two stages are one step for the user
                runtime = replace(runtime, announce=lambda _: self.runtime.announce("distill"))
            own = options if stage == last else {}
            self._folders[stage] = train.run_stage(self.place, self.params, PAIR, stage, self.seed, runtime, **own)
        return self._folders[last]

    def _data_set(self, name: str, given: Mapping[str, Any]) -> Manifest:
        """Render or index a data set, unless the `given` inputs and the user's files are those of the last time."""
        config, folder = self.params.data_sets[name], self.place.data(name)
        files = [list(state[:3]) for state in input_states(config)]
        inputs = {**given, "files": files, "version": data_set_spec(vars(config)).version}

        def prepare() -> None:
            self.runtime.announce("download")
            prepare_data_set(config, folder, self.workers)

        make_once(folder, inputs, prepare, data_set_seems_whole)
        return Manifest.load(folder)


def _check_frames(data: Manifest, config: AdaptConfig, problem: str) -> None:
    if config.past and all(len(clip.frames) == 1 for clip in data.split("train")):
        raise UserError(f"the model reads several frames, and {problem}")


def _needing_optical_flow(footage: Manifest, config: AdaptConfig) -> Manifest:
    """Keep the clips whose optical flow is read: those that get labels, or all for a model with a past."""
    if not config.teacher.propagate and (config.pretraining or not isinstance(config.method, STCLConfig)):
        return replace(footage, videos=())
    if config.past:
        return footage
    clips = Domain(footage, None, config.label_space, config.size, ("train",))
    chosen = {clip.name for clip, _ in frames_to_label(config.teacher, clips)}
    labeled = {clip.name for clip in clips.videos if any(frame.label for frame in clip.frames)}
    return replace(footage, videos=tuple(clip for clip in clips.videos if clip.name in chosen | labeled))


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
