"""Loads the teacher that a recipe names: another model, or pseudo-labels that were written before training."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from crossfade.core.errors import UserError
from crossfade.core.files import expanded, read_json
from crossfade.data.dataset import Domain
from crossfade.data.label_space import OWN
from crossfade.data.manifest_io import hash_files
from crossfade.media.folders import existing_folder
from crossfade.models.checkpoint_io import load_model
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.teachers.config import TeacherSource
from crossfade.teachers.images import find_label_images, with_label_images
from crossfade.teachers.label import read_pseudo_labels
from crossfade.teachers.model import KeptPredictions, kept_predictions
from crossfade.teachers.teach import LABELS


@dataclass(frozen=True)
class LoadedTeacher:
    """What a training learns from: either a network, or the target domain with precomputed pseudo-labels.

    Attributes:
        sha256: hash of its weights or of its label images.
        kept: the cache of the network's logits, shared between runs; None if nothing is cached, as for a teacher that
            may be retrained.
        is_another: whether the teacher differs from the source model.
        share: how much of the vote on the pseudo-labels is the teacher's; 1 without a vote.
        train_labels: how many labeled frames of the target an entry of `teachers` was trained on.
        warnings: what the vote on the pseudo-labels has left in doubt.
        rehearsed: frames of the target with masks that join the source's.
    """

    sha256: str
    network: VideoNetwork | None = None
    target: Domain | None = None
    kept: KeptPredictions | None = None
    is_another: bool = True
    share: float = 1.0
    train_labels: int | None = None
    warnings: tuple[str, ...] = ()
    rehearsed: Domain | None = None


def load_teacher(pair: DomainPair, source: TeacherSource | None, model_folder: Path | None) -> LoadedTeacher | None:
    """Load a recipe's teacher; returns None if the student teaches itself.

    Without a `model_folder`, the label images in `source.folder` are the pseudo-labels. For the kind "pseudo_labels",
    `model_folder` is the output of the stage `label`.

    Raises:
        UserError: there is no such model, its classes do not correspond to those of the pair, or a label image does not
            belong to one frame of the target.
    """
    if source is None:
        return None
    if model_folder is None:
        folder = existing_folder(pair.workspace.root / expanded(str(source.folder)), "`folder` of the teacher")
        images = find_label_images(pair.target, folder)
        return LoadedTeacher(_hash(images), target=with_label_images(pair.target, images, source.table or OWN))
    if source.kind == "pseudo_labels":
        if not (model_folder / LABELS).is_file():
            raise UserError(f"{model_folder} holds no pseudo-labels: run the stages `teach` and `label` first")
        target = read_pseudo_labels(pair.target, model_folder)
        labels = {frame.image: Path(frame.label) for video in target.videos for frame in video.frames if frame.label}
        summary = read_json(model_folder / LABELS)
        return LoadedTeacher(
            _hash(labels),
            target=target,
            share=summary.get("teacher_share", 1.0),
            train_labels=summary["train_labels"],
            warnings=tuple(summary.get("warnings", ())),
        )
    model = load_model(model_folder)
    sha256 = str(model.description["weights"]["sha256"])
    # With offline pseudo-labels, the source model labels the classes that the teacher lacks.
    partly = getattr(source, "offline", None) is not None
    kept = kept_predictions(model, pair.label_space, partly, pair.workspace.predictions)
    if source.kind == "recipe":  # Retraining that recipe would invalidate cached logits.
        return LoadedTeacher(sha256, kept.network)
    return LoadedTeacher(sha256, kept.network, kept=kept)


def _hash(images: Mapping[str, Path]) -> str:
    """Compute one SHA-256 over label images, which are given as {frame reference: label file}."""
    hashes = hash_files({image: str(file) for image, file in images.items()}, None)
    every = "".join(f"{image} {known['sha256']}\n" for image, known in sorted(hashes.items()))
    return hashlib.sha256(every.encode()).hexdigest()
