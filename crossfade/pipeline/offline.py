"""The option `teacher.offline` of a method, which labels the target inside the training stage.

It serves a teacher that another recipe has trained, and projects whose dvc.yaml lacks the stages `teach` and `label`.
For any other, an entry of `teachers` does the same in stages of its own.
"""

import logging
import math
from pathlib import Path
from typing import Any

import torch

from crossfade.core.migrations.projects import WITHOUT_TEACHERS, lacks_stage
from crossfade.core.spacing import spread_evenly
from crossfade.data.dataset import Domain
from crossfade.inference.averaging import AveragingConfig
from crossfade.models.checkpoint_io import read_description
from crossfade.models.shipped import model_path
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.config.schema import FILE, Params, Recipe, read_params
from crossfade.pipeline.teachers import LoadedTeacher
from crossfade.teachers.config import OfflineConfig
from crossfade.teachers.label import write_pseudo_labels
from crossfade.teachers.model import KeptPredictions, ModelOptions, ModelTeacher

_log = logging.getLogger(__name__)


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


def teacher_without_stages(root: Path, params: Params, recipe: Recipe) -> ModelOptions | None:
    """Return the recipe's entry of `teachers` if it is a model, and the project's dvc.yaml has no stages for it."""
    source = recipe.method.other_teacher
    if source is None or source.name is None or not lacks_stage(root, "teach"):
        return None
    teachers = params.teachers or read_params(root / FILE).teachers  # no stage of that dvc.yaml declares the section
    options = teachers[source.name]
    return options if isinstance(options, ModelOptions) else None


def runnable_recipe(root: Path, params: Params, name: str, size: tuple[int, int]) -> Recipe:
    """Return a recipe, with `offline` in place of a `teacher_without_stages`; `size` is the pair's (H, W)."""
    recipe = params.recipe(name)
    options = teacher_without_stages(root, params, recipe)
    if options is None:
        return recipe
    given = recipe.method.model_dump(exclude_unset=True)
    if "teacher" not in given:  # ETC names its teacher elsewhere
        return recipe
    _log.warning("DVC does not notice a change in the teacher of '%s', because %s", name, WITHOUT_TEACHERS)
    given["teacher"] = as_offline(given["teacher"], options, size, root)
    return recipe.model_copy(update={"method": type(recipe.method).model_validate(given)})


def as_offline(teacher: dict[str, Any], options: ModelOptions, size: tuple[int, int], root: Path) -> dict[str, Any]:
    """Rewrite a method's `teacher`, which names an entry of `teachers` with these options, for frames of (H, W) `size`.

    The frames are then evenly spaced, and their labels are not propagated.
    """
    own_size = read_description(model_path(options.folder, root))["size"]
    factor = (math.prod(own_size) / math.prod(size)) ** 0.5  # the scales of `offline` refer to `size`
    offline = options.refine.model_dump(exclude_unset=True) | {
        "scales": [min(4.0, max(0.25, round(factor * scale, 2))) for scale in options.averaging.scales],
        "flip": options.averaging.flip,
        "frames": options.frames,
        "class_balance": teacher.get("class_balance", 0.0),
    }
    others = {key: value for key, value in teacher.items() if key not in ("name", "class_balance")}
    return others | {"kind": "model", "folder": options.folder, "optional": options.optional, "offline": offline}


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
