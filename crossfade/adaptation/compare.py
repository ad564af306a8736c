"""Compare the adapted model with the source model without labels, on clips that no training has seen.

If there is no source model, the adapted model is measured alone, and a review compares it with its teacher.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import numpy as np
import torch

from crossfade.adaptation.footage import moment_of, thumbnail_of
from crossfade.adaptation.report import Findings, Scores, Shrunk, verdict_by_agreement
from crossfade.adaptation.steps import Work
from crossfade.adaptation.verdict import Verdict
from crossfade.config.schema import Params
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import Domain, Place
from crossfade.data.manifest import Video
from crossfade.data.spacing import spread_evenly
from crossfade.datasets.street.towns import TOWNS, rendered_towns
from crossfade.device import choose_device
from crossfade.metrics.confusion import ConfusionMatrix
from crossfade.models.checkpoint_io import Model
from crossfade.models.frame.third_party import can_run_in_threads
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.pipeline.teach import pretrained_student
from crossfade.review.predictions import Predictions, Reviewed, contents_of, fingerprint, last_labels
from crossfade.teachers.base import Teacher, TeacherContext
from crossfade.teachers.borders import Borders, Student
from crossfade.teachers.teach import fitted_version, load_fitted
from crossfade.threads import in_background, parallel_map, per_thread
from crossfade.tracking.mlflow import open_tracker
from crossfade.tracking.provenance import read_run

MAX_HELD_OUT_FRAMES, MAX_SOURCE_FRAMES = 8, 4
"""The largest numbers of held-out frames and of source frames that the two models are compared on."""
MIN_CLASS_SHARE = 0.001
"""A class with a smaller share of the pixels is left out of the mean IoU, where a few pixels would weigh too much."""
MIN_KEPT_AREA = 0.5
"""A class has shrunk if it keeps less than this share of its area."""
LIGHTS = (((0.5, 0.55, 0.7), 1.6, 0.0), ((1.0, 0.95, 0.85), 0.6, 0.15))
"""Dusk and glare, each as the gains of red, green and blue, a gamma, and an offset. Frames get them in turns."""


def _compared_frames(held_out: Domain, taught: Sequence[Place] = ()) -> list[Place]:
    """Choose the held-out frames that the two models are compared on."""
    used, clips = {clip.name for clip, _ in taught}, held_out.videos
    return _spread([clip for clip in clips if clip.name not in used] or clips, MAX_HELD_OUT_FRAMES)


def encoding_ahead(
    fitted: Path, held_out: Domain, taught: Sequence[Place], context: TeacherContext
) -> AbstractContextManager[None]:
    """Cache the teacher's features of the compared frames during a `with` block; a GPU has no time to spare for it."""
    teacher = load_fitted(fitted, context) if context.device.type == "cpu" else None
    if teacher is None:
        return nullcontext()

    def encode(check: Callable[[], None]) -> None:
        for place in _compared_frames(held_out, taught):
            check()
            teacher.embed(held_out, place)

    return in_background(encode)


def compare(
    before: Model | None,
    after: Model,
    fitted: Path,
    videos: Sequence[Path],
    work: Work,
    taught: Sequence[Place] = (),
) -> tuple[Findings, Predictions]:
    """Compare two models with the teacher in the folder `fitted`; also return their predictions, for a review.

    Clips with a frame among `taught`, on which the teacher has learned from answers, are used only if no other is left.
    A memory of key frames buys speed, which the findings do not weigh, so only the review sees what it predicts.
    """
    whole, device = [after] if before is None else [before, after], work.runtime.device
    models = [model.without_memory() for model in whole]
    classes, domain = after.classes, work.pair.evaluation
    places = _compared_frames(domain, taught)
    clips = [_frames_until(domain, place, whole) for place in places]
    labels, reference, agreement, other_light = _segment(models, clips, device), None, None, None
    if (teacher := load_fitted(fitted, work.context)) is not None:
        borders = None if before is None else borders_on(work.pair, work.params, work.seed, teacher, work.context)
        reference = _reference(teacher, borders, domain, places, labels[0])
        agreement = _mean_iou(labels, reference, len(classes))
        relit = [[_change_light(frame, k) for frame in clip] for k, clip in enumerate(clips)]
        other_light = _mean_iou(_segment(models, relit, device), reference, len(classes))
    if before is None:
        assert reference is not None
        name, other = (
            Reviewed("its teacher", fitted_version(fitted)),
            np.where(reference == IGNORE, labels[0], reference),
        )
    else:
        name, other = Reviewed("the source model", fingerprint(before)), labels[0]
    findings = Findings(
        frames=len(places),
        unseen={clip.name for clip, _ in places}.isdisjoint(clip.name for clip, _ in taught),
        has_source_model=before is not None,
        changed=float((other != labels[-1]).mean()),
        agreement=agreement,
        other_light=other_light,
        source=_score_on_source(models, work),
        shrunk=[] if before is None else _shrunk_classes(labels, reference, classes),
    )
    if any(model.network.memory is not None for model in whole):
        labels = _segment(whole, clips, device)
        other = other if before is None else labels[0]
    moments = [moment_of(place, videos) for place in places]
    return findings, Predictions(
        models=(Reviewed("The adapted model", fingerprint(after)), name),
        classes=classes,
        colors=after.colors,
        moments=tuple(moments),
        rate=work.config.footage.rate,
        thumbnails=np.stack([thumbnail_of(place, domain.manifest) for place in places]),
        labels=np.stack([labels[-1], other]),
        teacher=None if before is None else reference,  # it cannot be the judge of itself
        contents=contents_of(moments),
    )


def log_findings(trained: Path, findings: Findings, page: Path, work: Work) -> None:
    """Add the findings and the page of a result to the MLflow run that has trained the model in a folder."""
    run = read_run(trained)
    if run.get("mlflow_run") is not None:
        tracker = open_tracker(work.place.experiment(run["pair"]), run["recipe"], run["mlflow_run"])
        scores = {name: getattr(findings, name) for name in ("agreement", "other_light", "source")}
        tracker.metrics({f"eval/{name}": each.after for name, each in scores.items() if each is not None})
        tracker.file(page)
        tracker.close()


def borders_on(
    pair: DomainPair, params: Params, seed: int, teacher: Teacher, context: TeacherContext
) -> Borders | None:
    """Let a student with a detail branch have its say on held-out frames, as it has in the pseudo-labels.

    The teacher alone would prefer a model that draws thin things as badly as it does itself.
    """
    network = pretrained_student(pair, params, seed)
    if network is None or pair.source is None:
        return None
    held_out = pair.evaluation
    return Borders.of(Student.of(network, context), teacher, pair.source, held_out, _compared_frames(held_out))


def judge(
    before: Model,
    after: Model,
    teacher: Teacher,
    held_out: Domain,
    device: str | None = None,
    borders: Borders | None = None,
) -> Verdict:
    """Give the verdict that the findings of `compare` would give, for two models with the classes of any domain."""
    models, places = [before, after], _compared_frames(held_out)
    labels = _segment(models, [_frames_until(held_out, place, models) for place in places], device)
    reference = _reference(teacher, borders, held_out, places, labels[0])
    agreement = _mean_iou(labels, reference, len(after.classes))
    return verdict_by_agreement(agreement, _shrunk_classes(labels, reference, after.classes))


def _spread(clips: Sequence[Video], count: int, labeled: bool = False) -> list[Place]:
    places = [(clip, k) for clip in clips for k, frame in enumerate(clip.frames) if frame.label or not labeled]
    return spread_evenly(places, count)


def _frames_until(domain: Domain, place: Place, models: Sequence[Model]) -> list[np.ndarray]:
    """Read a frame, after as many earlier ones as any of the models looks back."""
    (clip, now), past = place, max(model.network.context for model in models)
    return [domain.image(clip, k) for k in range(max(0, now - past), now + 1)]


def _segment(models: Sequence[Model], clips: Sequence[Sequence[np.ndarray]], device: str | None) -> np.ndarray:
    """Segment the last frame of each clip with each model, and return class ids (models, N, H, W)."""
    parallel = choose_device(device).type == "cpu" and all(can_run_in_threads(each.network) for each in models)
    own = per_thread(models) if parallel else lambda: models
    return np.stack(
        [*parallel_map(lambda clip: [last_labels(each, clip, device) for each in own()], clips, parallel)], 1
    )


def _reference(
    teacher: Teacher, borders: Borders | None, domain: Domain, places: Sequence[Place], source: np.ndarray
) -> np.ndarray:
    """Return the teacher's class ids (N, H, W), and 255 where it or the source model has a class that it lacks."""

    def label(place: Place) -> np.ndarray:
        if borders is None:
            return teacher.predict(domain, place).max(0).indices.cpu().numpy()
        coarse = borders.student.coarse(domain)
        return borders.labels(teacher.predict(coarse, place), place, teacher.changed_by_answers(coarse, place))

    labels = np.array([*map(label, places)], np.uint8)
    return np.where(np.isin(labels, teacher.unknown) | np.isin(source, teacher.unknown), np.uint8(IGNORE), labels)


def _change_light(frame: np.ndarray, turn: int) -> np.ndarray:
    gains, gamma, offset = LIGHTS[turn % len(LIGHTS)]
    table = 255 * (np.linspace(0, 1, 256)[:, None] ** gamma * gains + offset)
    return np.asarray(table.clip(0, 255).astype(np.uint8)[frame, np.arange(3)])


def _score_on_source(models: Sequence[Model], work: Work) -> Scores | None:
    """Score the models on the labeled source, or on rendered towns if there is none and the source model is theirs."""
    source, config = work.pair.source, work.config
    if source is None and len(models) > 1 and TOWNS.fits(config.label_space):
        folder = work.context.cache / "compared_towns"
        source = rendered_towns(MAX_SOURCE_FRAMES, config.label_space, folder, work.workers)
    if source is None:
        return None
    places = _spread(source.videos, MAX_SOURCE_FRAMES, labeled=True)
    labels = _segment(models, [_frames_until(source, place, models) for place in places], work.runtime.device)
    return _mean_iou(labels, np.stack([source.label_of(*place) for place in places]), len(models[0].classes))


def _mean_iou(labels: np.ndarray, reference: np.ndarray, classes: int) -> Scores | None:
    """Compute each model's mean IoU with a reference; None if that ignores every pixel."""
    matrices = [ConfusionMatrix(classes) for _ in labels]
    for matrix, predicted in zip(matrices, labels, strict=True):
        matrix.update(torch.from_numpy(predicted), torch.from_numpy(reference))
    if not matrices[0].pixels:
        return None
    rare = (matrices[0].counts.sum(1) < MIN_CLASS_SHARE * matrices[0].pixels).nonzero().flatten().tolist()
    return Scores.of([matrix.miou(leave_out=rare) for matrix in matrices])


def _shrunk_classes(labels: np.ndarray, reference: np.ndarray | None, classes: Sequence[str]) -> list[Shrunk]:
    """List the classes that have lost most of their area, the largest first."""

    def shares(ids: np.ndarray) -> list[float]:
        return list((np.bincount(ids.ravel(), minlength=IGNORE + 1) / ids.size).tolist())

    before, after, teacher = shares(labels[0]), shares(labels[1]), None if reference is None else shares(reference)
    return [
        Shrunk(name=classes[k], shares=Scores(before[k], after[k]), teacher=teacher[k] if teacher else None)
        for k in sorted(range(len(classes)), key=lambda k: -before[k])
        if before[k] >= MIN_CLASS_SHARE and after[k] < MIN_KEPT_AREA * before[k]
    ]
