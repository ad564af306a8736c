"""Label the target inside a training, for a teacher with the option `offline`, as in a distillation."""

from pathlib import Path

import torch

from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain
from crossfade.inference.averaging import AveragingConfig
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.teachers import LoadedTeacher
from crossfade.teachers.config import OfflineConfig
from crossfade.teachers.label import write_pseudo_labels
from crossfade.teachers.model import KeptPredictions, ModelTeacher


def offline_teacher(
    teacher: LoadedTeacher | None,
    start: VideoNetwork,
    domain: Domain,
    config: OfflineConfig,
    folder: Path,
    title: str,
    device: torch.device,
) -> LoadedTeacher:
    """Label a domain with a teacher's network, or else with the source model `start`; see `labeled_offline`."""
    if teacher is None or teacher.network is None:
        return LoadedTeacher("", target=labeled_offline(start, domain, config, folder, title), is_another=False)
    labeler = teacher.network.to(device)
    beside = start if config.start_weight > 0 or labeler.frame.unknown else None
    labeled = labeled_offline(labeler, domain, config, folder, title, beside, teacher.kept)
    labeler.to("cpu")  # the training needs the device's memory
    return LoadedTeacher(teacher.sha256, target=labeled)


def labeled_offline(
    network: VideoNetwork,
    domain: Domain,
    config: OfflineConfig,
    folder: Path,
    title: str = "",
    start: VideoNetwork | None = None,
    kept: KeptPredictions | None = None,
) -> Domain:
    """Write pseudo-labels for a domain's frames, predicting each without temporal context; return the labeled domain.

    Args:
        network: the teacher, with the classes of the domain; it is used in eval mode.
        domain: the frames to label. Its ground truth is not read, and the result has only the pseudo-labels.
        folder: where one label image per frame is written; existing images are kept.
        title: the title of the progress bar; no bar is drawn if it is empty.
        start: the source model, which is ensembled with `network` by the weight `config.start_weight`.
        kept: the cache of `network`'s logits from earlier runs.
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
