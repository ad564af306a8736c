"""Builds the parameters of the experiment `footage` for the user's videos, as earlier releases' `adapt` did."""

import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from torch import nn

from crossfade.adaptation.config import EXPERIMENT, PAIR
from crossfade.adaptation.settings import MAX_CROP_PIXELS as LARGEST_CROP
from crossfade.adaptation.settings import TEACHER_PIXELS, frozen_stride
from crossfade.config.experiments import experiment_text
from crossfade.config.load import parse
from crossfade.config.schema import Params, check_params
from crossfade.data.clip import IGNORE
from crossfade.data.dataset import fitted_size
from crossfade.data.label_space import OWN, label_space_names, load_label_space
from crossfade.datasets.footage.config import FootageConfig
from crossfade.datasets.footage.files import listing, open_videos
from crossfade.datasets.street.dataset import LABELS
from crossfade.errors import UserError
from crossfade.labels.classes.synonyms import with_synonyms
from crossfade.legacy.kept.evidence import MAX_COMPARED_FRAMES, REFERENCE_MODEL
from crossfade.models.checkpoint_io import Model, load_model
from crossfade.models.frame.third_party import OwnModel
from crossfade.models.shipped import FALLBACK_TEACHERS, model_path
from crossfade.models.temporal.schedule import KeyFrames
from crossfade.models.video_network import VideoNetwork
from crossfade.pipeline.named_models import model_folder
from crossfade.pipeline.offline import as_offline
from crossfade.teachers.model import ModelOptions

DATA_SET, NETWORK, RECIPE, OWN_STEPS = "footage", "street", "self_training", 1600
OTHER_OPTIMIZER = {"lr": 6e-4, "head_multiplier": 1.0}


def footage_params(videos: Sequence[str], model: str | None, steps: int | None = None) -> Params:
    """Build the parameters of the experiment `footage` for the user's videos, in the aspect ratio of the first one.

    Args:
        videos: files, patterns or folders.
        model: the source model, see `model_folder`; None: that of the experiment.
        steps: the number of training steps; more steps also get more pseudo-labeled frames. None keeps the default.

    Raises:
        UserError: a video cannot be read, there is no such model, or it has no street classes.
    """
    raw: dict[str, Any] = parse(experiment_text(EXPERIMENT))
    method = raw["recipes"][RECIPE]["method"]  # `second_round` has the same object
    teacher = ModelOptions.model_validate(raw["teachers"].pop(method["teacher"]["name"]))
    method["teacher"] = as_offline(method["teacher"], teacher, raw["pairs"][PAIR]["size"], Path())
    usual = model is None or model == raw["networks"][NETWORK]["start"]
    network = None if usual else _start_from(raw, model_folder(str(model)).absolute())
    if steps is not None:
        offline = raw["recipes"][RECIPE]["method"]["teacher"]["offline"]
        offline["frames"] = round(offline["frames"] * max(1.0, steps / raw["adaptation"]["steps"]) ** 0.5)
        raw["adaptation"]["steps"] = steps
    ((height, width),) = (source.size for source in open_videos(videos, most=1)[0].values())
    pair, source = raw["pairs"][PAIR], raw["data_sets"][raw["pairs"][PAIR]["source"]]
    for section, key in ((pair, "size"), (source, "size"), (raw["adaptation"], "crop")):
        section[key] = list(fitted_size((height, width), tuple(section[key])))
    # A network with a temporal module needs at least two frames.
    frames = 2 if network is not None and network.past > 0 else 1
    # The source is needed only for label-free model selection; no recipe trains on it.
    source["splits"] = {"train": {"videos": MAX_COMPARED_FRAMES, "frames": frames}}
    if network is None or not network.uses_optical_flow:
        raw["optical_flow"][DATA_SET] = {"estimator": "none"}
    raw["data_sets"][DATA_SET]["validation"] = 0.01  # a single clip
    pair["adapt_on"] = ["train", "val"]  # The validation clip is adapted on too, because nothing is evaluated here.
    section = raw["data_sets"][DATA_SET] | {"videos": list(videos)}
    paths = {DATA_SET: {"videos": list(videos), "found": listing(section)}}
    return check_params(yaml.safe_dump(raw, sort_keys=False), paths)


def _start_from(raw: dict[str, Any], folder: Path) -> VideoNetwork:
    """Edit the experiment to use another source model, with its classes and input size, and return its network."""
    if folder in (model_path(name).absolute() for name in (REFERENCE_MODEL, *FALLBACK_TEACHERS)):
        raise UserError(
            f"{folder.name} is a teacher that pseudo-labels videos for other models, so it cannot be adapted: use it "
            "as it is"
        )
    model = load_model(folder)
    if isinstance(model.network.temporal.schedule, KeyFrames):
        raise UserError(
            f"the model in {folder} segments most frames from key frames, which cannot be adapted: adapt a model "
            "without a temporal module"
        )
    pair, training = raw["pairs"][PAIR], raw["adaptation"]
    _name_classes(raw, model)
    raw["networks"][NETWORK] = {"start": str(folder)}
    pair["size"] = raw["data_sets"][pair["source"]]["size"] = model.size
    share = min(0.75, (LARGEST_CROP / math.prod(model.size)) ** 0.5)
    training["crop"] = [int(side * share) for side in model.size]
    training["optimizer"] |= OTHER_OPTIMIZER | {"frozen_stride": frozen_stride(model.network.frame)}
    if any(isinstance(layer, nn.LayerNorm) for layer in model.network.frame.modules()):
        training["optimizer"]["encoder_multiplier"] = 0.1  # usual for transformers
    if isinstance(model.network.frame, OwnModel):
        training["steps"] = max(training["steps"], OWN_STEPS)
    offline = raw["recipes"][RECIPE]["method"]["teacher"]["offline"]
    least, most = ((pixels / math.prod(model.size)) ** 0.5 for pixels in TEACHER_PIXELS)
    offline["scales"] = [max(0.25, min(4.0, most, max(1.0, least)))]
    raw["data_sets"][DATA_SET]["height"] = max(model.size[0], FootageConfig.model_fields["height"].default)
    return model.network


def _name_classes(raw: dict[str, Any], model: Model) -> None:
    """Set the pair's label space to a model's classes, as a user-defined one if no built-in label space fits."""
    pair = raw["pairs"][PAIR]
    if model.label_space in label_space_names() and load_label_space(model.label_space).knows(LABELS):
        pair["label_space"] = model.label_space
        return
    own = with_synonyms(model.classes, model.colors.tolist())
    if all(k == IGNORE for k in own.label_space(OWN).table(LABELS)):
        raise UserError(
            f"none of the model's classes ({', '.join(model.classes[:5])}) matches a street scene class by name, so no "
            "teacher can pseudo-label them and no reference model can score them: give them names such as 'road' with "
            "--classes, or in Python with classes"
        )
    pair["label_space"], raw["label_spaces"] = OWN, {OWN: own.model_dump(mode="json")}
