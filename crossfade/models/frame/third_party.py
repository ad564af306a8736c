"""The frame model that wraps a third-party module: it preprocesses the images, and converts the output to logits."""

import copy
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from importlib import import_module
from typing import Annotated, Any, Literal, final
from weakref import WeakValueDictionary

import torch
from pydantic import PositiveInt
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.models.config import Arguments, AsTuple
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, check_edits, upsample
from crossfade.models.frame.encoders import encoder_groups
from crossfade.models.frame.layers import speed_up_depthwise
from crossfade.models.frame.third_party_outputs import MASK2FORMER_SIZE, as_logits, logits_of_masks, output_at

Color = Annotated[tuple[float, float, float], AsTuple]
OutputKey = Annotated[tuple[int | str, ...], AsTuple]

LUMA = (0.299, 0.587, 0.114)
"""The weights of red, green and blue in a gray image (ITU-R BT.601), as in Pillow and OpenCV."""

MASK_MODELS = {"mask2former": "Mask2FormerForUniversalSegmentation", "maskformer": "MaskFormerForInstanceSegmentation"}
"""The `model_type` of a mask classification model of transformers → its class."""

_ENCODERS = ("model.pixel_level_module.encoder", "backbone", "encoder")
"""The usual places of the pretrained encoder in a module."""

PACKAGES = {"transformers": "transformers", "smp": "segmentation_models_pytorch"}
"""The libraries that build models from a configuration: the extra of crossfade that installs one → its package."""

LOADED: WeakValueDictionary[str, nn.Module] = WeakValueDictionary()
"""The modules that no library can build, by the name in their configuration, as long as the program holds them."""

_NO_FEATURES = (
    "this needs the encoder's feature maps, and a model of your own exposes only logits: turn it off, or choose a "
    "method or a temporal module that uses only logits, such as self_training or fusion"
)


class OwnModelConfig(Arguments):
    """The arguments of `OwnModel`, which `crossfade.models.third_party` detects.

    Attributes:
        library: what builds the module: a library, or "module" for one that this program has loaded.
        config: the module's configuration as its library stores it; for "module", only a `name` for it.
        mean: subtracted from pixel values in [0, 1], in the module's channel order.
        std: the divisor of that normalization.
        bgr: whether the module expects blue first.
        size: (H, W) of the only images that it accepts; None if it accepts any.
        multiple: the height and the width of its images have to be multiples of this.
        gray: whether it takes one channel, which is normalized with the averages of `mean` and `std`.
        channels_last: whether its code works in that memory layout, which is faster.
        output: the key of its result among what it returns; None for the one that `logits_of` takes.
        training_output: the same in training mode, where that differs.
        activation: the activation that the module applies to its result, or "masks" for a mask classification model.
        binary: whether the result has a single channel for two classes.
    """

    library: Literal["transformers", "smp", "module"]
    config: Mapping[str, Any]
    mean: Color = (0.0, 0.0, 0.0)
    std: Color = (1.0, 1.0, 1.0)
    bgr: bool = False
    size: Annotated[tuple[PositiveInt, PositiveInt], AsTuple] | None = None
    multiple: PositiveInt = 1
    gray: bool = False
    channels_last: bool = True
    output: OutputKey | None = None
    training_output: OutputKey | None = None
    activation: Literal["none", "softmax", "sigmoid", "masks"] = "none"
    binary: bool = False


@final
class OwnModel(FrameModel):
    """A model of another library or a plain module, as `crossfade.load_model` wraps it; it has no features.

    The keys of `module.state_dict()` are those of the code that the module comes from.
    """

    config_class = OwnModelConfig
    processor: Any = None
    """The image processor of transformers that is saved with the module."""
    transforms: Mapping[str, Any]
    """The albumentations files that are saved with it: name → content."""

    def __init__(self, config: OwnModelConfig, num_classes: int, module: nn.Module | None = None) -> None:
        """Wrap a module. Without one, its library builds a new one, whose weights are loaded afterwards."""
        super().__init__()
        self.num_classes = num_classes
        self.config = config
        self.module = _BUILDERS[config.library](config.config) if module is None else module
        self.transforms = {}
        if module is None and config.channels_last:
            speed_up_depthwise(self.module)
            self.convert_weights()
        place = next((value.device for value in self.module.parameters()), None)  # the user's may be on a GPU
        for name, values in (("mean", config.mean), ("std", config.std), ("luma", LUMA)):
            self.register_buffer(name, torch.tensor(values, device=place).view(1, 3, 1, 1), persistent=False)
        self.luma: Tensor
        self.mean: Tensor
        self.std: Tensor

    def convert_weights(self) -> None:
        """Convert the weights to the faster channels-last layout, in place. Never call this on the user's module."""
        if self.config.channels_last:
            self.module.to(memory_format=torch.channels_last)  # type: ignore[call-overload]

    def remember(self, first: bool = False) -> None:
        """Register a module that no library can build in `LOADED`; `first` replaces one of the same name."""
        name = self.config.config.get("name")
        if self.config.library == "module" and (first or name not in LOADED):
            LOADED[str(name)] = self.module

    @property
    def channels(self) -> dict[int, int]:
        """Raise a UserError. Methods and temporal modules that need features ask for this before they begin."""
        raise UserError(_NO_FEATURES)

    @property
    def embedding_channels(self) -> int:
        """See `channels`."""
        raise UserError(_NO_FEATURES)

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        """See FrameModel."""
        check_edits(edits, ())
        return {}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        """See FrameModel."""
        config, image = self.config, features[1]
        output = self.run(image)
        key = config.training_output if self.module.training and config.training_output is not None else config.output
        if config.activation == "masks":
            size = MASK2FORMER_SIZE if "Mask2Former" in type(output).__name__ else None
            logits = logits_of_masks(output, (image.shape[-2], image.shape[-1]), size)
        else:
            maps = (
                logits_of(output) if key is None else output if isinstance(output, Tensor) else output_at(output, key)
            )
            logits = as_logits(maps, config.activation, config.binary)
        return FrameOutput(logits, features, logits[:, :0])

    def run(self, image: Tensor) -> Any:
        """Preprocess images (B, 3, H, W), RGB in [0, 1], and return whatever the module returns for them."""
        config = self.config
        size = config.size or [max(1, round(side / config.multiple)) * config.multiple for side in image.shape[-2:]]
        image = upsample(image, (size[0], size[1]))
        if config.gray:
            image = ((image * self.luma).sum(1, keepdim=True) - self.mean.mean()) / self.std.mean()
        else:
            image = ((image.flip(1) if config.bgr else image) - self.mean) / self.std
        image = image.contiguous(memory_format=torch.channels_last if config.channels_last else torch.contiguous_format)
        last = self.final_activation()  # it is skipped for this call only, because the module may be the user's
        with nullcontext() if last is None else last.register_forward_hook(lambda _, inputs, __: inputs[0]):
            return self.module(image)

    def final_activation(self) -> nn.Module | None:
        """Find the layer that the option `activation` adds to a model of smp; None if there is none."""
        head = getattr(self.module, "segmentation_head", None)
        last = head[-1] if isinstance(head, nn.Sequential) else getattr(head, "activation", None)
        is_of_smp = type(last).__module__.startswith(PACKAGES["smp"]) and type(last).__name__ == "Activation"
        return last if is_of_smp and not isinstance(getattr(last, "activation", None), nn.Identity) else None

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """See FrameModel. If no submodule has a usual encoder name, the whole module counts as the encoder."""
        parts = dict(self.module.named_modules())
        name = next((name for name in (*_ENCODERS, getattr(self.module, "base_model_prefix", "")) if name in parts), "")
        return encoder_groups(self, list(parts[name].parameters()))


def logits_of(output: Any) -> Tensor:
    """Take the logits from a tensor, a mapping, an object with `.logits`, or the first of several outputs."""
    found = output
    if isinstance(found, Mapping):
        found = next((found[key] for key in ("logits", "out") if key in found), found)
    found = getattr(found, "logits", found)
    if isinstance(found, tuple | list) and found:
        found = found[0]
    if not isinstance(found, Tensor):
        form = f"a mapping with {', '.join(map(str, output))}" if isinstance(output, Mapping) else type(output).__name__
        raise UserError(
            f"the model returns {form}: make it return logits (B, K, h, w), as a tensor or as an entry `logits`"
        )
    return found


def library(name: str) -> Any:
    """Import the package of a library, a key of `PACKAGES`; raise a UserError if it is not installed."""
    try:
        return import_module(PACKAGES[name])
    except ModuleNotFoundError as error:
        raise UserError(
            f"this model needs the package {PACKAGES[name]}, which is not installed: pip install 'crossfade[{name}]'"
        ) from error


def transformers_class(config: Mapping[str, Any]) -> Any:
    """Choose the class of transformers that loads a segmentation model with this configuration."""
    return getattr(library("transformers"), MASK_MODELS.get(config["model_type"], "AutoModelForSemanticSegmentation"))


def _build_transformers(config: Mapping[str, Any]) -> nn.Module:
    built, kind = library("transformers").AutoConfig.for_model(**config), transformers_class(config)
    return (kind(built) if config["model_type"] in MASK_MODELS else kind.from_config(built)).float()


def _build_smp(config: Mapping[str, Any]) -> nn.Module:
    options = {key: value for key, value in config.items() if not key.startswith("_")}
    return getattr(library("smp"), config["_model_class"])(**options | {"encoder_weights": None})


def _copy_loaded(config: Mapping[str, Any]) -> nn.Module:
    if config["name"] not in LOADED:
        raise UserError(
            f"no library can build your own module {config['name']}: pass a module of the same architecture to "
            "crossfade.load_model first, in the same program"
        )
    return copy.deepcopy(LOADED[config["name"]]).cpu()


_BUILDERS: dict[str, Callable[[Mapping[str, Any]], nn.Module]] = {
    "transformers": _build_transformers,
    "smp": _build_smp,
    "module": _copy_loaded,
}


def can_run_in_threads(network: nn.Module) -> bool:
    """Return whether copies of a network should run at the same time: on a CPU, unless it has the user's own code.

    Such code may keep the state of a forward pass in global variables.
    """
    is_users = any(isinstance(part, OwnModel) and part.config.library == "module" for part in network.modules())
    return not is_users and all(weight.is_cpu for weight in network.parameters())
