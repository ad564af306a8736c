"""The stage `candidates`: train the students that vote beside a teacher, and store what all candidates predict."""

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import Any, final

import torch

from crossfade.core.errors import UserError
from crossfade.core.files import read_json, sha256, write_json
from crossfade.core.spacing import spread_evenly
from crossfade.core.steps import NOTE, inputs_of, make_once
from crossfade.core.versions import VOTING
from crossfade.data.dataset import Domain, Place
from crossfade.data.views import Restyled
from crossfade.methods import build_method
from crossfade.models.checkpoint_io import DESCRIPTION, load_model, read_description
from crossfade.models.frame.detailed_vit import find_detailed, reduced_size, shrink_of
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.domain_pair import DomainPair, indexed_pair
from crossfade.pipeline.fit import train
from crossfade.pipeline.run import Run
from crossfade.pipeline.teach import named_source_model, teacher_context
from crossfade.pipeline.workspace import Workspace
from crossfade.teachers.base import LabeledPoint, Teacher, TeacherContext
from crossfade.teachers.config import TeacherOptions, VoteConfig
from crossfade.teachers.encoded import EncodedNetwork
from crossfade.teachers.foundation import FoundationTeacher
from crossfade.teachers.label import reading_version
from crossfade.teachers.overview import Understood, labeled_places
from crossfade.teachers.regions.similarity import DomainEmbeddings
from crossfade.teachers.select import varied_frames
from crossfade.teachers.teach import TEACHER, Labeler, fitted_version, frames_to_label
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.base import SOURCE_MODEL
from crossfade.teachers.vote.disputes import Disputes
from crossfade.teachers.vote.predictions import Predictor, StoredPredictions
from crossfade.teachers.vote.regions import EXAMPLE_FRAMES, Embeddings, RegionJudge
from crossfade.teachers.vote.student import Student
from crossfade.training.config import Runtime
from crossfade.training.distributed import make_accelerator
from crossfade.training.domains import Domains, MostlyFewLabels
from crossfade.training.tracking.provenance import is_untrained
from crossfade.training.trainer import Trainer

PREDICTIONS, REGIONS, DISPUTES = "predictions", "regions", "regions/disputes.json"
"""Where the stage's output has the probabilities and the disputed regions. Beside them are the candidates' models."""


@final
@dataclass(frozen=True)
class Labeling:
    """A fitted teacher and a pretrained network, by their names in params.yaml, which label the target of a pair."""

    pair: DomainPair
    config: TeacherOptions
    teacher: str
    network: str
    seed: int

    def __post_init__(self) -> None:
        if not (self.fitted / TEACHER).is_file():
            stage = f"teach@{self.pair.name}-{self.teacher}-{self.seed}"
            raise UserError(f"{self.fitted} holds no teacher: run dvc repro {stage} first")

    @property
    def fitted(self) -> Path:
        """The folder of the teacher."""
        return self.pair.workspace.teacher(self.pair.name, self.teacher, self.seed)

    @property
    def pretrained(self) -> Path:
        """The folder of the source model."""
        return self.pair.workspace.pretrained(self.pair.name, self.network, self.seed)

    @property
    def candidates(self) -> Path:
        """The folder of the candidates."""
        return self.pair.workspace.candidates(self.pair.name, self.teacher, self.network, self.seed)

    @cached_property
    def vote(self) -> VoteConfig | None:
        """The options of the vote; None if the teacher labels alone."""
        return self.config.vote if can_vote(self.pair, self.pretrained) else None

    @cached_property
    def few_labels(self) -> Domain | None:
        """The target with the true labels that the teacher may read, unless these are of frames that lie apart."""
        count = self.config.train_labels
        return self.pair.few_labels(count) if count and not self.pair.labels_apart else None

    @cached_property
    def frames(self) -> tuple[list[Place], list[Place]]:
        """The frames that the teacher chooses, and those with true labels."""
        labeled = [] if self.few_labels is None else labeled_places(self.few_labels)
        return frames_to_label(self.config, self.pair.target), labeled

    def stored(self, device: torch.device | str = "cpu") -> StoredPredictions:
        """Return the candidates' probabilities, which are read onto a device."""
        return StoredPredictions(self.candidates / PREDICTIONS, self.pair.target, device)

    def disputes(self) -> Disputes:
        """Read the regions about which the candidates differ."""
        return Disputes.model_validate(read_json(self.candidates / DISPUTES))

    def inputs(self) -> dict[str, Any]:
        """Return what identifies the teacher and the source model."""
        weights = read_description(self.pretrained)["weights"]
        inputs = {"teacher": inputs_of(self.fitted), "fitted": fitted_version(self.fitted), "start": weights}
        return inputs | reading_version(self.pair.label_space)

    def labeler(self, runtime: Runtime) -> Labeler:
        """Load the teacher, with the source model that takes part in its refinement."""
        return Labeler.load(self.config, self.fitted, self._refining_model(), teacher_context(self.pair, runtime))

    def _refining_model(self) -> VideoNetwork | None:
        """In a vote, the students take the place of a source model like themselves."""
        if (named := named_source_model(self.pair, self.config)) is not None:
            return None if self.vote and find_detailed(named.network.frame) else named.network
        if self.vote or is_untrained(self.pretrained):
            return None
        return load_model(self.pretrained, self.pair.label_space).network


def can_vote(pair: DomainPair, pretrained: Path) -> bool:
    """Tell whether a folder has a network that has learned the pair's source with a detail branch."""
    if pair.source is None or not (pretrained / DESCRIPTION).is_file() or is_untrained(pretrained):
        return False
    return bool(read_description(pretrained)["model"]["frame"]["kind"] == "detailed_vit")


def store_candidates(
    workspace: Workspace, params: Params, pair_name: str, teacher: str, network: str, seed: int, runtime: Runtime
) -> Path:
    """Train the candidates of a teacher's vote and store their probabilities, unless they are up to date.

    Returns:
        Their folder, which has only a note if there is no vote.

    Raises:
        UserError: the pair is not indexed, or the teacher is not fitted.
    """
    labeling = Labeling(indexed_pair(workspace, params, pair_name), params.teachers[teacher], teacher, network, seed)
    folder, vote, processes = labeling.candidates, labeling.vote, make_accelerator(runtime.device)
    if vote is None:
        with processes.main_process_first():
            _keep_only(folder, PREDICTIONS)
            make_once(folder / PREDICTIONS, {"candidates": []}, lambda: None)
        return folder
    students = {SOURCE_MODEL: labeling.pretrained} | _train_students(labeling, vote, runtime)
    inputs = labeling.inputs() | {
        "students": {name: read_description(each)["weights"] for name, each in students.items()},
        "candidates": [*vote.candidates],
        "scored_frames": vote.scored_frames,
        "voting": VOTING,
    }
    with processes.main_process_first():  # the other processes reuse its result
        _keep_only(folder, PREDICTIONS, REGIONS, *students)
        make_once(folder / PREDICTIONS, inputs, lambda: _predict(labeling, vote, students, runtime))
        predicted = {"predictions": sha256(folder / PREDICTIONS / NOTE)}
        make_once(folder / REGIONS, predicted, lambda: _judge_regions(labeling, runtime))
    return folder


def _train_students(labeling: Labeling, vote: VoteConfig, runtime: Runtime) -> dict[str, Path]:
    """Train the student of each candidate that has one in `students`, in a run of its own; returns their folders."""
    pair, config = labeling.pair, labeling.config
    folders = {name: labeling.candidates / name for name in vote.candidates if name in vote.students}
    for name, folder in folders.items():
        run = Run.candidate(pair, labeling.pretrained, labeling.teacher, config, vote.students[name], folder)
        if run.is_done():
            continue
        source, few = pair.source, labeling.few_labels
        assert source is not None
        if vote.students[name].restyle:
            source = Restyled.of(source, pair.target, varied_frames(pair.target, config.frames), labeling.seed)
        domains = Domains(source if few is None else MostlyFewLabels(source, few), pair.target, pair.class_pixels)
        train(run, Trainer(run.training, runtime), build_method(run.method, run.built_network(), pair.classes), domains)
    return folders


def _predict(labeling: Labeling, vote: VoteConfig, folders: dict[str, Path], runtime: Runtime) -> None:
    pair, labeler = labeling.pair, labeling.labeler(runtime)
    assert pair.source is not None
    students = {
        name: Student.of(load_model(each).network, pair.source, labeler.context) for name, each in folders.items()
    }
    for student in students.values():
        student.features.grows &= labeler.keeps_features
    candidates = {name: CANDIDATES[name](students, pair.class_pixels) for name in vote.candidates}
    coarse, (chosen, labeled) = students[SOURCE_MODEL].coarse(pair.target), labeling.frames
    zoomed = [*spread_evenly(chosen, vote.scored_frames), *spread_evenly(labeled, vote.scored_frames)]
    predictor = Predictor(candidates, labeler.teacher, pair.target, coarse.size)
    labeling.stored().write(predictor, labeler.refiner(coarse, chosen), [*chosen, *labeled], zoomed)


def _judge_regions(labeling: Labeling, runtime: Runtime) -> None:
    disputes = find_disputes(labeling, runtime, Understood.read(labeling.fitted).points(labeling.pair.target))
    write_json(labeling.candidates / DISPUTES, disputes.model_dump(mode="json"))


def find_disputes(labeling: Labeling, runtime: Runtime, answers: Sequence[LabeledPoint]) -> Disputes:
    """Judge the regions about which the stored candidates differ, with a person's `answers`."""
    pair, labeler, (chosen, _) = labeling.pair, labeling.labeler(runtime), labeling.frames
    embed = embeddings_by(labeler.teacher, labeling.pretrained, labeler.context)
    count = vars(labeling.config).get("source_frames", EXAMPLE_FRAMES)  # the teacher has cached their features
    assert pair.source is not None
    assert labeling.vote is not None
    stored = labeling.stored(labeler.context.device)
    judge = RegionJudge(pair.target, chosen, stored.read, labeling.vote.candidates, embed)
    return judge.disputes(pair.source, count, answers)


def embeddings_by(teacher: Teacher, pretrained: Path, context: TeacherContext) -> Embeddings:
    """Choose the encoder that compares regions: that of the teacher, or else that of the source model in a folder."""
    if isinstance(teacher, FoundationTeacher):
        return partial(DomainEmbeddings, teacher.network)
    model = load_model(pretrained)
    size = reduced_size(model.size, shrink_of(model.network.frame))
    return partial(DomainEmbeddings, EncodedNetwork(model.network, model.config, size, "fastest", context))


def _keep_only(folder: Path, *names: str) -> None:
    """Remove the students of candidates that the vote no longer names."""
    for each in folder.glob("*/"):
        if each.name not in names:
            shutil.rmtree(each)
