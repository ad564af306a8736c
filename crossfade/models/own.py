"""Models of one's own: of transformers, of segmentation_models_pytorch (smp), or any module that maps images to logits.

They are read and written in the format of their library, so that they go straight back into the code they come from.
"""

import copy
import hashlib
import json
import logging
import math
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout, suppress
from dataclasses import dataclass, replace
from io import StringIO
from pathlib import Path
from typing import Any

import numpy as np
import torch
from safetensors.torch import save_file
from torch import Tensor, nn

from crossfade.data.clip import IGNORE
from crossfade.data.label_space import LabelSpace, label_space_names, load_label_space, plain, usual_colors
from crossfade.errors import DownloadError, UserError, first_line
from crossfade.io.files import atomic_folder, read_json, write_json
from crossfade.models.checkpoint_io import DESCRIPTION, WEIGHTS, Model, save_model
from crossfade.models.factory import VideoNetworkConfig
from crossfade.models.frame import FrameModelConfig
from crossfade.models.frame.merged_classes import MergedClasses
from crossfade.models.frame.own import LOADED, OwnModel, OwnModelConfig, library
from crossfade.models.model_card import OWN
from crossfade.models.temporal.base import NoMemory
from crossfade.models.video_network import VideoNetwork
from crossfade.models.weight_files import class_names

CONFIG = "config.json"
"""The file by which folders and repositories of both libraries are known."""

SETTINGS = "crossfade_inference.json"
"""What crossfade records of a model beside the files of its library, which does not read it."""

MEAN, STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
"""Of the colors in ImageNet, for which most models are made; assumed where nothing says it."""

SIZE = (512, 1024)
"""(H, W) to which frames are resized where nothing says it."""

TRIED = ((104, 168), (96, 160), (128, 192))
"""Sizes that tell which images a module reads: multiples of 8, 32 and 64."""

NOTES = ("checkpoint", "class_pixels", "imported", "licenses", "steady", "trained_on")
"""Entries of model.json that tell where a model comes from, and how it is used."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Found:
    """What a library knows about a module, see `OwnModelConfig`; None where it does not. `size` is (H, W)."""

    library: str
    config: Mapping[str, Any]
    classes: tuple[str, ...] | None = None
    size: tuple[int, int] | None = None
    mean: tuple[float, ...] | None = None
    std: tuple[float, ...] | None = None
    bgr: bool = False


def is_own(folder: Path) -> bool:
    """Whether `save_pretrained` of one of the libraries wrote a folder, and not crossfade."""
    return (folder / CONFIG).is_file() and not (folder / DESCRIPTION).is_file()


def is_repository(name: str) -> bool:
    """Whether a name is meant as that of a repository at huggingface.co: "owner/name", and no such folder."""
    return re.fullmatch(r"[\w.-]+/[\w.-]+", name) is not None and not Path(name).parent.exists()


def load_own_model(source: str, **given: Any) -> Model:
    """Load a model of transformers or smp.

    Args:
        source: a folder that `save_pretrained` wrote, or a repository at huggingface.co ("owner/name").
        given: arguments of `own_model`, in place of what the model says.

    Raises:
        DownloadError: the repository is not there, or cannot be reached.
        UserError: its library is not installed, or it does not segment images.
    """
    config, steady = read_json(_config_file(source)), _recorded_steady(Path(source))
    if "_model_class" in config:
        return own_model(_smp_module(source, config), **given).with_steady(steady)
    if "model_type" in config:
        package = library("transformers")
        processor = None
        with suppress(OSError, ValueError):  # it has none
            processor = package.AutoImageProcessor.from_pretrained(source, trust_remote_code=False)
        return own_model(_transformers_module(package, source), **{"processor": processor, **given}).with_steady(steady)
    raise UserError(
        f"{source} is neither a model of transformers nor of segmentation_models_pytorch, because its {CONFIG} has no "
        "model_type and no _model_class: write it with save_pretrained"
    )


def own_model(
    module: nn.Module,
    classes: Sequence[str] | None = None,
    size: tuple[int, int] | None = None,
    mean: Sequence[float] | None = None,
    std: Sequence[float] | None = None,
    processor: Any = None,
) -> Model:
    """Make a model of a module that maps images (B, 3, H, W) to logits (B, K, h, w).

    Args:
        module: returns a tensor, a mapping with `logits` or `out`, or an object with `.logits`; it is not copied.
        classes: the names of its K classes, in their order or by their ids.
        size: (H, W) in pixels to which frames are resized.
        mean: of the colors that it expects, for RGB in [0, 1].
        std: their standard deviation.
        processor: the image processor of transformers that belongs to it, which is saved with it.

    What is not given is found in modules of transformers and smp; a warning says what is assumed.

    Raises:
        UserError: the module does not return finite logits, or not as many as there are names.
    """
    found = _found(module, processor)
    mean, std = (None if color is None else _color(color) for color in (mean, std))
    if mean is not None and max(mean) > 1:
        raise UserError("mean and std are for colors from 0 to 1: divide both by 255")
    if size is not None and np.shape(size) != (2,):
        raise UserError(f"size is {size}: give the height and the width, as in (512, 1024)")
    size = found.size if size is None else (int(size[0]), int(size[1]))
    if size is None:
        size = SIZE
        _log.warning("the model does not say for which frames it was made: they are resized to %dx%d", *SIZE[::-1])
    if (mean or found.mean) is None:
        _log.warning("the model does not say which colors it expects: normalized as for ImageNet")
    config = OwnModelConfig(
        library=found.library,  # type: ignore[arg-type]
        config=found.config,
        mean=_color(mean or found.mean or MEAN),
        std=_color(std or found.std or STD),
        bgr=found.bgr,
    )
    config, logits = _tried(module.eval(), config, size)
    number = logits.shape[1]
    names = found.classes if classes is None else class_names({"classes": classes})
    if names is None and classes is not None:
        raise UserError(f'classes are {classes!r}: give a list of their names, as in ["road", "car"]')
    if names is None:
        names = tuple(f"class {k}" for k in range(number))
        _log.warning("the model does not name its %d classes: they are called %s to %s", number, names[0], names[-1])
    if len(names) != number:
        raise UserError(f"the model has {number} classes, and {len(names)} names are given: {', '.join(names)}")
    frame = OwnModel(config, number, module)
    frame.processor = processor
    network = VideoNetwork(frame, NoMemory()).eval()
    network.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    space, names, colors = _meaning(names)
    model = VideoNetworkConfig(frame=FrameModelConfig(kind="own", **config.model_dump()))
    description = {
        "model": model.model_dump(),
        "parameters": sum(parameter.numel() for parameter in module.parameters()),
        "checkpoint": {"which": type(module).__name__, "rule": "as it was loaded"},
    }
    return Model(network, size, space, names, colors, description)


def trained_own_model(model: Model, network: VideoNetwork) -> Model:
    """A copy of a model of one's own with the weights of a network that was trained from it."""
    trained = network.frame.inner if isinstance(network.frame, MergedClasses) else network.frame
    copied = copy.deepcopy(model.network)
    copied.frame.load_state_dict(trained.state_dict())
    return replace(model, network=copied.eval())


def write_start(folder: Path, model: Model) -> None:
    """Write a model that was loaded as a model folder of crossfade, from which trainings start; see `save_model`."""
    frame = model.network.frame
    if isinstance(frame, OwnModel):
        frame.remember(first=True)
    space = LabelSpace(model.label_space, model.classes, model.colors, {})
    known = {key: model.description[key] for key in NOTES if key in model.description}
    save_model(folder, model.network, model.config, space, model.size, **known)


def own_model_folder(source: str, place: Path) -> Path:
    """The model folder of crossfade for what `load_own_model` takes, written into `place` when it is first needed.

    A folder whose files have changed gets a new model folder.
    """
    files = sorted((file.name, file.stat()) for file in Path(source).glob("*.*"))
    state = repr([(name, found.st_size, found.st_mtime_ns) for name, found in files])
    name = re.sub(r"\W+", "-", source)[-40:].strip("-")
    folder = place / f"{name}-{hashlib.sha256(f'{source} {state}'.encode()).hexdigest()[:8]}"
    if not (folder / DESCRIPTION).is_file():
        with atomic_folder(folder) as temporary:
            write_start(temporary, load_own_model(source))
    return folder


def save_own_model(folder: Path, model: Model) -> None:
    """Write a model of one's own in the format of its library; that of any other module is its state dict.

    A folder that is there is replaced. That a model is steady (`Model.with_steady`) is recorded in `SETTINGS`.
    """
    frame = model.network.frame
    assert isinstance(frame, OwnModel), "only models that `crossfade.models.own` made have such a format"
    module: Any = copy.deepcopy(frame.module).cpu().to(memory_format=torch.contiguous_format)  # type: ignore[call-overload]
    with atomic_folder(folder) as temporary:
        if model.steady:
            write_json(temporary / SETTINGS, {"steady": True})
        if frame.config.library == "module":
            state = module.state_dict().items()  # in which two names may have the same tensor
            save_file({name: value.clone() for name, value in state}, temporary / WEIGHTS)
            return
        if frame.config.library == "smp":  # which keeps entries that begin with an underscore, and does not read them
            module.config.update({"_id2label": dict(enumerate(model.classes)), "_size": list(model.size)})
        elif class_names(frame.config.config) is None:
            module.config.id2label = dict(enumerate(model.classes))
            module.config.label2id = {name: k for k, name in enumerate(model.classes)}
        with redirect_stdout(StringIO()):
            module.save_pretrained(temporary)
            if frame.processor is not None:
                frame.processor.save_pretrained(temporary)


def _recorded_steady(folder: Path) -> bool | None:
    """Whether the model in a folder of its library is steady by default; None where nothing is recorded."""
    if not (folder / SETTINGS).is_file():
        return None
    settings = read_json(folder / SETTINGS)
    if not isinstance(settings, dict) or not isinstance(settings.get("steady"), bool | None):
        raise UserError(f'{folder / SETTINGS} is damaged: write {{"steady": true}} into it, or delete it')
    return settings.get("steady")


def _config_file(source: str) -> Path:
    """The configuration of a model in a folder or at huggingface.co."""
    if Path(source).is_dir():
        if not Path(source, CONFIG).is_file():
            raise UserError(f"{source} has no {CONFIG}, as folders of transformers and smp have: give another folder")
        return Path(source, CONFIG)
    from huggingface_hub import hf_hub_download  # imported here because it takes a while to load

    try:
        return Path(hf_hub_download(source, CONFIG))
    except Exception as error:  # of the name, of the server or of the connection: they have no common base
        raise DownloadError(
            f"{source} is no folder, no name that `crossfade models` lists, and no model at huggingface.co that can be "
            "reached: correct the name, or load it once where there is a connection"
        ) from error


def _transformers_module(package: Any, source: str) -> nn.Module:
    try:
        module, report = package.AutoModelForSemanticSegmentation.from_pretrained(
            source, output_loading_info=True, trust_remote_code=False
        )
    except (ValueError, OSError, RuntimeError) as error:
        raise UserError(f"{source} holds no model that segments images: {first_line(error)}") from error
    if lacking := sorted(report["missing_keys"]):
        raise UserError(
            f"{source} has no weights for {lacking[0]} (and {len(lacking) - 1} more), so it was not trained to segment "
            "images: choose a model for semantic segmentation"
        )
    return module


def _smp_module(source: str, config: Mapping[str, Any]) -> nn.Module:
    package = library("smp")
    try:
        with redirect_stdout(StringIO()):  # in which it says where it reads
            module: Any = package.from_pretrained(source, encoder_weights=None)  # they are among its own weights
    except (AttributeError, TypeError, KeyError, ValueError, OSError, RuntimeError) as error:
        raise UserError(f"{source} cannot be loaded by segmentation_models_pytorch: {first_line(error)}") from error
    module.config.update({key: config[key] for key in ("encoder_weights", "_id2label", "_size") if key in config})
    return module


def _found(module: nn.Module, processor: Any) -> Found:
    """What is known about a module."""
    transformers, smp = sys.modules.get("transformers"), sys.modules.get("segmentation_models_pytorch")
    if transformers is not None and isinstance(module, transformers.PreTrainedModel):
        config = json.loads(module.config.to_json_string(use_diff=False))
        side = config.get("image_size")
        size = (side, side) if isinstance(side, int) else None
        return _of_processor(Found("transformers", config, class_names(config), size), processor)
    if smp is not None and isinstance(module, smp.base.SegmentationModel):
        options: dict[str, Any] = json.loads(json.dumps(module.config)) | {"_model_class": type(module).__name__}
        size = options.pop("_size", None)
        names = class_names({"id2label": options.pop("_id2label", None)})
        return _of_encoder(Found("smp", options, names, None if size is None else (size[0], size[1])), smp)
    shapes = [(name, tuple(value.shape)) for name, value in module.state_dict().items()]
    plain = [  # what `forward` may depend on, and the printed form need not show
        {key: value for key, value in vars(part).items() if isinstance(value, int | float | str) and key != "training"}
        for part in module.modules()
    ]
    structure = re.sub(" at 0x[0-9a-f]+", "", f"{module} {shapes} {plain}")  # without places in memory, which change
    name = f"{type(module).__name__}-{hashlib.sha256(structure.encode()).hexdigest()[:8]}"
    LOADED[name] = module
    return Found("module", {"name": name})


def _of_processor(found: Found, processor: Any) -> Found:
    """Add what an image processor of transformers does before a model."""
    if processor is None:
        return found
    does = processor.to_dict()
    sides = does.get("size") or {}
    edge = sides.get("shortest_edge")
    height, width = sides.get("height", edge), sides.get("width", edge)
    factor = 255 * does.get("rescale_factor", 1 / 255) if does.get("do_rescale", True) else 255
    normalizes = does.get("do_normalize") and does.get("image_mean") is not None
    mean, std = (does["image_mean"], does["image_std"]) if normalizes else ((0.0,) * 3, (1.0,) * 3)
    return replace(
        found,
        size=found.size if height is None or width is None else (height, width),
        mean=tuple(value / factor for value in mean),
        std=tuple(value / factor for value in std),
        bgr=bool(does.get("do_flip_channel_order")),
    )


def _of_encoder(found: Found, smp: Any) -> Found:
    """Add the colors for which smp has trained an encoder."""
    weights = found.config.get("encoder_weights")
    try:
        known = smp.encoders.get_preprocessing_params(found.config["encoder_name"], weights or "imagenet")
    except (ValueError, KeyError, OSError):  # it has no pretrained weights, or the list of them cannot be reached
        return found
    factor = known["input_range"][1]
    mean, std = ([value / factor for value in known[name]] for name in ("mean", "std"))
    return replace(found, mean=tuple(mean), std=tuple(std), bgr=known["input_space"] == "BGR")


def _tried(module: nn.Module, config: OwnModelConfig, size: tuple[int, int]) -> tuple[OwnModelConfig, Tensor]:
    """Find out which images a module reads: the configuration that says it, and the logits for a gray image."""
    places = {str(value.device) for value in (*module.parameters(), *module.buffers())}
    if len(places) > 1 or "meta" in places:
        raise UserError(f"the model's weights are on {' and '.join(sorted(places))}: move all of them to one device")
    refused: Exception | None = None
    changes: list[dict[str, Any]] = [*({"multiple": math.gcd(*tried)} for tried in TRIED), {"size": size}]
    for tried, change in zip((*TRIED, size), changes, strict=True):
        config = config.model_copy(update={"multiple": 1} | change)
        gray = torch.full((1, 3, *tried), 0.5, device=next(iter(places), None))
        try:
            with torch.no_grad():
                return config, _checked(OwnModel(config, 0, module)(gray).logits, module)
        except UserError:
            raise
        except Exception as error:  # whatever a module of others raises
            refused = error
    assert refused is not None
    raise UserError(
        f"the model cannot read an image of {size[0]}x{size[1]} pixels, (1, 3, H, W): {first_line(refused)}"
    ) from refused


def _checked(logits: Tensor, module: nn.Module) -> Tensor:
    """The logits that a module returns for one image, if they are one finite map for each of several classes."""
    if logits.ndim != 4 or len(logits) != 1 or not 2 <= logits.shape[1] <= IGNORE:
        raise UserError(
            f"the model returns {tuple(logits.shape)} for one image: return logits (1, K, h, w) of two to {IGNORE} "
            "classes"
        )
    if not torch.isfinite(logits).all():
        state = module.state_dict().items()
        broken = [name for name, value in state if value.is_floating_point() and not torch.isfinite(value).all()]
        cause = f"its weights are broken ({broken[0]})" if broken else "give mean and std as in its training"
        raise UserError(f"the model returns NaN or infinity for a gray image: {cause}")
    if logits.min() >= 0 and torch.allclose(logits.sum(1), torch.ones_like(logits[:, 0]), atol=1e-4):
        raise UserError("the model returns probabilities: return the logits before its softmax (smp: activation=None)")
    return logits


def _color(values: Sequence[float]) -> tuple[float, float, float]:
    if len(values) != 3:
        raise UserError(f"mean and std have a value for red, green and blue, not {len(values)}")
    return float(values[0]), float(values[1]), float(values[2])


def _meaning(names: tuple[str, ...]) -> tuple[str, tuple[str, ...], np.ndarray]:
    """The label space that has these classes in this order, or `OWN`; their names and colors there."""
    for space in map(load_label_space, label_space_names()):
        if [*map(plain, names)] == [*map(plain, space.classes)]:
            return space.name, space.classes, space.colors
    return OWN, names, usual_colors(names)
