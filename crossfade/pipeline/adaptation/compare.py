"""Compare the adapted model with the source model without labels, on clips that no training has seen.

If there is no source model, the adapted model is measured beside its teacher alone. If the source model is the
control, the teacher is not asked: it would side with the model that has learned from it.
"""

from collections.abc import Callable, Sequence
from contextlib import chdir
from functools import cache
from pathlib import Path

import numpy as np
import torch

from crossfade.core.spacing import spread_evenly, spread_irregularly
from crossfade.data.confusion import ConfusionMatrix
from crossfade.data.dataset import Domain, Place
from crossfade.data.label_space import IGNORE
from crossfade.data.manifest import Video
from crossfade.evaluation.changes import COMPARED_FRAMES, MIN_CLASS_SHARE, Changes, Scores
from crossfade.inference.together import segment_places
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.pipeline.adaptation.layout import PAGE
from crossfade.pipeline.adaptation.project import Project
from crossfade.pipeline.adaptation.report import Findings, verdict_by_agreement
from crossfade.pipeline.adaptation.verdict import Verdict
from crossfade.pipeline.candidates import can_vote, embeddings_by
from crossfade.pipeline.config.schema import Params
from crossfade.pipeline.config.students import ADAPTED, PAIR
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.config import VoteConfig
from crossfade.teachers.teach import load_fitted
from crossfade.teachers.vote import CANDIDATES
from crossfade.teachers.vote.base import SOURCE_MODEL
from crossfade.teachers.vote.count import Vote
from crossfade.teachers.vote.predictions import Predictor
from crossfade.teachers.vote.regions import RegionJudge
from crossfade.teachers.vote.student import Student
from crossfade.training.tracking.mlflow import open_tracker
from crossfade.training.tracking.provenance import read_run

MAX_HELD_OUT_FRAMES, MAX_SOURCE_FRAMES = COMPARED_FRAMES, 4
"""The largest numbers of held-out frames and of source frames that the two models are compared on."""
VOTE = VoteConfig(candidates=("teacher", "refined_teacher", SOURCE_MODEL, "color_matched"))
"""The vote on held-out frames, among the candidates that need no training."""

Voted = Callable[[Place], np.ndarray]
"""Gives the class ids (H, W) that win that vote in a frame."""


def _compared_frames(held_out: Domain, taught: Sequence[Place] = ()) -> list[Place]:
    """Choose the held-out frames that the two models are compared on."""
    used, clips = {clip.name for clip, _ in taught}, held_out.videos
    return _spread([clip for clip in clips if clip.name not in used] or clips, MAX_HELD_OUT_FRAMES)


def compare(
    before: Model | None, after: Model, fitted: Path | None, project: Project, taught: Sequence[Place] = ()
) -> tuple[Findings, Changes]:
    """Compare two models with the teacher in the folder `fitted`, which is None if `before` was trained here.

    Clips with a frame among `taught`, whose labels or answers were learned, are used only if no other is left.
    """
    models = [model.without_memory() for model in ([after] if before is None else [before, after])]
    pair, classes, device = project.pair, after.classes, project.runtime.device
    places = _compared_frames(pair.held_out, taught)
    changes = Changes.of(models, pair.held_out, places, pair.class_pixels, device, pair.target)
    labels, other, reference, agreement = changes.labels, changes.labels[0], None, None
    if fitted is not None:
        teacher = load_fitted(fitted, project.context)
        voted = None if before is None else vote_on(pair, project.params, project.seed, teacher, project.context)
        reference = _reference(teacher, voted, pair.held_out, places, labels[0])
        agreement = _mean_iou(labels, reference, len(classes))
        other = np.where(reference == IGNORE, other, reference) if before is None else other
    findings = Findings(
        frames=len(places),
        unseen={clip.name for clip, _ in places}.isdisjoint(clip.name for clip, _ in taught),
        has_source_model=before is not None,
        pretrained=fitted is None,
        changed=float((other != labels[-1]).mean()),
        agreement=agreement,
        left_out=_left_out(reference, classes),
        source=None if pair.source is None else _score_on_source(models, pair.source, device),
        classes=changes.classes,
    )
    return findings, changes


def log_findings(project: Project, findings: Findings) -> None:
    """Add the findings and the page of a result to the MLflow run that has trained its adapted model."""
    if (run := read_run(project.folder(ADAPTED)).get("mlflow_run")) is None:
        return
    with chdir(project.place.root):  # where MLflow's database lies
        tracker = open_tracker(PAIR, ADAPTED, run)
        scores = {name: getattr(findings, name) for name in ("agreement", "source")}
        tracker.metrics({f"eval/{name}": each.after for name, each in scores.items() if each is not None})
        tracker.file(project.place.root / PAGE)
        tracker.close()


def vote_on(pair: DomainPair, params: Params, seed: int, teacher: Teacher, context: TeacherContext) -> Voted | None:
    """Let the first source model with a detail branch vote on held-out frames, as it does in the pseudo-labels.

    The teacher alone would prefer a model that draws thin things as badly as it does itself.
    """
    folders = (pair.workspace.pretrained(pair.name, name, seed) for name in params.networks)
    if (folder := next((each for each in folders if can_vote(pair, each)), None)) is None:
        return None
    assert pair.source is not None
    student, held_out = Student.of(load_model(folder, pair.label_space).network, pair.source, context), pair.held_out
    candidates = {name: CANDIDATES[name]({SOURCE_MODEL: student}, pair.class_pixels) for name in VOTE.candidates}
    predict = cache(Predictor(candidates, teacher, held_out, student.coarse(held_out).size).predict)
    places = _compared_frames(held_out)
    regions = RegionJudge(held_out, places, predict, VOTE.candidates, embeddings_by(teacher, folder, context))
    disputes = regions.disputes(pair.source, MAX_HELD_OUT_FRAMES)
    vote = Vote.of(VOTE, predict, places, disputes, pair.class_pixels, held_out.size)
    return lambda place: vote.labels(predict(place, False), place)


def judge(
    before: Model,
    after: Model,
    teacher: Teacher,
    held_out: Domain,
    device: str | None = None,
    voted: Voted | None = None,
    source_pixels: Sequence[int] = (),
    target: Domain | None = None,
) -> Verdict:
    """Give the verdict that the findings of `compare` would give, for two models with the classes of any domain."""
    places = _compared_frames(held_out)
    changes = Changes.of([before, after], held_out, places, source_pixels, device, target)
    reference = _reference(teacher, voted, held_out, places, changes.labels[0])
    agreement = _mean_iou(changes.labels, reference, len(after.classes))
    return verdict_by_agreement(agreement, _left_out(reference, after.classes), changes.classes)


def _spread(clips: Sequence[Video], count: int, labeled: bool = False) -> list[Place]:
    places = [(clip, k) for clip in clips for k, frame in enumerate(clip.frames) if frame.label or not labeled]
    return (spread_irregularly if labeled else spread_evenly)(places, count)


def _reference(
    teacher: Teacher, voted: Voted | None, domain: Domain, places: Sequence[Place], source: np.ndarray
) -> np.ndarray:
    """Return the teacher's class ids (N, H, W), and 255 where it or the source model has a class that it lacks."""

    def label(place: Place) -> np.ndarray:
        if voted is None:
            return teacher.predict(domain, place).max(0).indices.cpu().numpy()
        return voted(place)

    labels = np.array([*map(label, places)], np.uint8)
    return np.where(np.isin(labels, teacher.unknown) | np.isin(source, teacher.unknown), np.uint8(IGNORE), labels)


def _score_on_source(models: Sequence[Model], source: Domain, device: str | None) -> Scores | None:
    places = _spread(source.videos, MAX_SOURCE_FRAMES, labeled=True)
    labels = segment_places(models, source, places, device)
    return _mean_iou(labels, np.stack([source.label_of(*place) for place in places]), len(models[0].classes))


def _mean_iou(labels: np.ndarray, reference: np.ndarray, classes: int) -> Scores | None:
    """Compute each model's mean IoU with a reference; None if that ignores every pixel."""
    matrices = [ConfusionMatrix(classes) for _ in labels]
    for matrix, predicted in zip(matrices, labels, strict=True):
        matrix.update(torch.from_numpy(predicted), torch.from_numpy(reference))
    if not matrices[0].pixels:
        return None
    rare = _rare(reference, classes)
    return Scores.of([matrix.miou(leave_out=rare) for matrix in matrices])


def _rare(reference: np.ndarray, classes: int) -> list[int]:
    """List the classes that a mean IoU leaves out, because their few pixels in the reference would weigh too much."""
    pixels = np.bincount(reference.ravel(), minlength=classes)[:classes]
    return [k for k in range(classes) if pixels[k] < MIN_CLASS_SHARE * pixels.sum()]


def _left_out(reference: np.ndarray | None, classes: Sequence[str]) -> list[str]:
    return [] if reference is None else [classes[k] for k in _rare(reference, len(classes))]
