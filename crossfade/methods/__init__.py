"""The registry of training methods, `METHODS`, and the function that builds one around a network."""

from collections.abc import Mapping, Sequence
from typing import Any

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.registry import load_classes
from crossfade.methods.base import Method, MethodConfig
from crossfade.models.video_network import VideoNetwork

_CLASSES = {
    "supervised": "supervised.Supervised",
    "adabn": "adabn.AdaBN",
    "self_training": "self_training.SelfTraining",
    "mean_teacher": "mean_teacher.MeanTeacher",
    "stcl": "stcl.STCL",
    "frozen_head": "frozen_head.FrozenHead",
    "temporal_only": "temporal_only.TemporalOnly",
    "tps": "tps.TPS",
    "advent": "advent.Advent",
    "da_vsn": "da_vsn.DAVSN",
    "pixmatch": "pixmatch.PixMatch",
    "mic": "mic.MIC",
    "quadmix": "quadmix.QuadMix",
    "etc": "etc.ETC",
    "davss": "davss.TrainDAVSS",
    "memory": "memory.TrainMemory",
}

METHODS = load_classes(__name__, _CLASSES, Method)  # type: ignore[type-abstract]
"""The method classes by name; `METHODS[name].config_class` is the pydantic model of a method's options."""


def method_config(options: Mapping[str, Any]) -> MethodConfig:
    """Validate the options of a method.

    Args:
        options: `name`, a key of METHODS, and any options of that method.

    Raises:
        UserError: There is no such method.
        pydantic.ValidationError: An option is unknown or its value is out of range.
    """
    name = str(options.get("name"))
    if name not in METHODS:
        raise unknown_name("method", name, METHODS, extensible=True)
    return METHODS[name].config_class.model_validate(options)


def build_method(
    method: str | MethodConfig, network: VideoNetwork, class_names: Sequence[str], **options: Any
) -> Method:
    """Build a method around a network.

    Args:
        method: A key of METHODS, or validated options (see `method_config`).
        network: The network to train, already on its device and with its initial weights.
        class_names: The K classes of the domain pair, in order.
        **options: Options of a method that is given by name; the others keep their defaults.

    Raises:
        UserError: There is no such method, an option names an unknown class, the network has another number of classes,
            or the method cannot train it.
        pydantic.ValidationError: An option is unknown or its value is out of range.
        TypeError: Both validated options and further options are given.

    Examples:
        >>> model = load_model("tiny-random")
        >>> method = build_method("self_training", model.network, model.classes)
        >>> method.rule
        'last step, teacher'
    """
    if isinstance(method, MethodConfig):
        if options:
            raise TypeError(
                f"the options {sorted(options)} must be set in the {type(method).__name__} that is passed, not as "
                "keyword arguments"
            )
        config = method
    else:
        config = method_config({"name": method, **options})
    kind, known = METHODS[config.name], network.frame.num_classes
    if known != len(class_names):
        raise UserError(
            f"the network predicts {known} classes, and the pair has {len(class_names)}: choose a model that was "
            "trained for the pair's label space, or have params.yaml convert it (`start` of a network)"
        )
    if network.temporal.light is not None and not kind.trains_key_frames:
        raise UserError(trains_no_key_frames(config.name))
    if network.past > 0 and kind.single_frames:
        raise UserError(reads_too_much(config.name))
    return kind(config, network, class_names).to(next(network.parameters()).device)


def reads_too_much(name: str) -> str:
    """Return the error message for a multi-frame network with a method that trains on single frames."""
    return f"method '{name}' trains on single frames: leave the network's `temporal` out, or choose another method"


def trains_no_key_frames(name: str) -> str:
    """Return the error message for a key-frame network with a method that cannot train one."""
    able = ", ".join(known for known, method in METHODS.items() if method.trains_key_frames)
    return (
        f"method '{name}' cannot train a network with key frames: adapt the network without its temporal module "
        f"and add that afterwards, or choose one of {able}"
    )


__all__ = [
    "METHODS",
    "Method",
    "MethodConfig",
    "build_method",
    "method_config",
    "reads_too_much",
    "trains_no_key_frames",
]
