"""The teacher that a recipe names: another model, or label images that were written before the training."""

import hashlib
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from crossfade.data.dataset import Domain
from crossfade.data.folders import existing_folder
from crossfade.data.manifest_io import hash_files
from crossfade.data.spacing import spread_evenly
from crossfade.errors import DownloadError, UserError
from crossfade.inference.averaging import AveragingConfig
from crossfade.io.files import expanded, read_json
from crossfade.models.checkpoint_io import load_model
from crossfade.models.shipped import SMALLER, model_path
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.domain_pair import DomainPair
from crossfade.teachers.config import OfflineConfig, TeacherSource
from crossfade.teachers.images import find_label_images, with_label_images
from crossfade.teachers.label import read_pseudo_labels, write_pseudo_labels
from crossfade.teachers.model import KeptPredictions, ModelTeacher, kept_predictions
from crossfade.teachers.teach import LABELS

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Teacher:
    """A teacher: a network, or a target with the label images that it wrote.

    Attributes:
        sha256: hash of its weights or of its label images.
        kept: what the network has predicted for earlier trainings; None: nothing is kept, because another training of
            the teacher would make it useless.
        is_another: False for pseudo-labels that the source model wrote in place of an optional teacher.
        train_labels: how many labeled frames of the target an entry of `teachers` has learned from.
    """

    sha256: str
    network: VideoNetwork | None = None
    target: Domain | None = None
    kept: KeptPredictions | None = None
    is_another: bool = True
    train_labels: int | None = None


def load_teacher(pair: DomainPair, source: TeacherSource | None, model_folder: Path | None) -> Teacher | None:
    """Load another model that teaches; None if the student is its own teacher, or an optional one cannot be downloaded.

    Label images teach where there is no `model_folder`. That of the kind "pseudo_labels" is the folder of these.

    Raises:
        UserError: there is no such model, its classes do not correspond to those of the pair, or a label image does not
            belong to one frame of the target.
    """
    if source is None:
        return None
    if model_folder is None:
        folder = existing_folder(pair.workspace.root / expanded(str(source.folder)), "`folder` of the teacher")
        images = find_label_images(pair.target, folder)
        return Teacher(
            _hash(images), target=with_label_images(pair.target, images, source.table or pair.label_space.name)
        )
    if source.kind == "pseudo_labels":
        if not (model_folder / LABELS).is_file():
            raise UserError(f"{model_folder} holds no pseudo-labels: run the stages `teach` and `label` first")
        target = read_pseudo_labels(pair.target, model_folder)
        labels = {frame.image: Path(frame.label) for video in target.videos for frame in video.frames if frame.label}
        summary = read_json(model_folder / LABELS)
        return Teacher(_hash(labels), None, target, None, summary["teacher"] is not None, summary["train_labels"])
    try:
        model = load_model(model_folder)
    except DownloadError as error:
        if not source.optional:
            raise
        if smaller := SMALLER.get(str(source.folder)):
            _log.warning("trying '%s' in place of '%s', because %s", smaller, source.folder, error)
            return load_teacher(pair, source.model_copy(update={"folder": smaller}), model_path(smaller))
        _log.warning("the start model labels the target without '%s', because %s", source.folder, error)
        return None
    sha256 = str(model.description["weights"]["sha256"])
    partly = getattr(source, "offline", None) is not None  # the start model then labels the other classes
    kept = kept_predictions(model, pair.label_space, partly, pair.workspace.predictions)
    if source.kind == "recipe":  # another training of it would make kept predictions useless
        return Teacher(sha256, kept.network)
    return Teacher(sha256, kept.network, kept=kept)


def _hash(images: Mapping[str, Path]) -> str:
    """One hash of label images, which are given by the refs of their frames."""
    hashes = hash_files({image: str(file) for image, file in images.items()}, None)
    every = "".join(f"{image} {known['sha256']}\n" for image, known in sorted(hashes.items()))
    return hashlib.sha256(every.encode()).hexdigest()


def labeled_offline(
    network: VideoNetwork,
    domain: Domain,
    config: OfflineConfig,
    folder: Path,
    title: str = "",
    start: VideoNetwork | None = None,
    kept: KeptPredictions | None = None,
) -> Domain:
    """Label frames of a domain with a network, which reads each of them as the first of a video.

    Args:
        network: with the classes of the domain; it is used in eval mode.
        domain: its own labels are not read, and the result has the new ones alone.
        folder: gets a label image for each frame; images that it has already are kept.
        title: of the progress bar; empty: none is drawn.
        start: the model that training starts from, where `config.start_weight` gives it a say beside `network`.
        kept: what `network` has predicted for earlier trainings.
    """
    places = [(video, k) for video in domain.videos for k in range(len(video.frames))]
    networks = [network] if start is None else [network, start]
    were_training = [each.training for each in networks]
    for each in networks:
        each.eval()
    teacher = ModelTeacher(kept or network, AveragingConfig(flip=config.flip, scales=config.scales))
    if start is None:
        teacher.unknown, config = (), config.model_copy(update={"start_weight": 0.0})
    chosen = spread_evenly(places, config.frames)
    labeled = write_pseudo_labels(teacher, networks[-1], domain, chosen, config, folder, title)
    for each, was_training in zip(networks, were_training, strict=True):
        each.train(was_training)
    return labeled
