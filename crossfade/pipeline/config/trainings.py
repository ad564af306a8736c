"""Merge the settings of a training, so that a network's learning rates and frozen parts are its own.

The sections `pretraining` and `adaptation` serve all networks of a project. They come first and are fitted to the
network; then come the network's own settings, and last those of a recipe.
"""

from collections.abc import Mapping
from functools import reduce
from typing import Any

from crossfade.core.validation import validated
from crossfade.models.frame import FRAME_MODELS, FrameModelConfig
from crossfade.models.frame.base import FrameModel
from crossfade.pipeline.config.presets import merged
from crossfade.training.config import TrainingConfig

PLAIN_TRANSFORMERS, STAGED_TRANSFORMERS = ("vit_", "deit", "eva"), ("mit_", "pvt_", "swin")
"""How the names of such encoders begin. timm could tell, but takes seconds to import, and every stage reads this."""
PLAIN_MULTIPLIER, STAGED_MULTIPLIER = 0.04, 0.12
"""Their share of the default learning rate, at which they would lose what they have learned before. That gives the 2e-5
of the preset `dinov2_tuned`, and the 6e-5 that is published for SegFormer and DAFormer."""


def training_values(
    shared: TrainingConfig, frame: FrameModelConfig, is_started: bool, *own: Mapping[str, Any]
) -> dict[str, Any]:
    """Merge the `own` settings, one after another, over those that all networks share.

    A frame model `is_started` if it takes the weights of a model.
    """
    values = shared.model_dump(exclude_unset=True)
    if shared.optimizer.frozen_stride and not _has_stages(frame):
        values["optimizer"]["frozen_stride"] = 0
    values = reduce(merged, own, values)
    stated = values.get("optimizer", {})
    has_default_rate = isinstance(stated, Mapping) and "lr" not in stated and stated.get("name") != "sgd"
    if has_default_rate and values.get("steps") != 0:
        values["optimizer"] = {"encoder_multiplier": _encoder_multiplier(frame, is_started), **stated}
    return values


def _innermost(frame: FrameModelConfig) -> tuple[type[FrameModel], Mapping[str, Any]]:
    """Return the class and all arguments of a frame model, or of the one that it wraps."""
    kind = FRAME_MODELS[frame.kind]
    arguments = validated(kind.config_class, frame.arguments).model_dump()
    return _innermost(FrameModelConfig(**arguments["inner"])) if frame.kind == "hrda" else (kind, arguments)


def _has_stages(frame: FrameModelConfig) -> bool:
    kind, arguments = _innermost(frame)
    return kind.freeze is not FrameModel.freeze and not str(arguments.get("encoder")).startswith(PLAIN_TRANSFORMERS)


def _encoder_multiplier(frame: FrameModelConfig, is_started: bool) -> float:
    """Return less than 1 for a pretrained transformer that learns."""
    _, arguments = _innermost(frame)
    name = str(arguments.get("encoder"))
    is_pretrained = is_started or arguments.get("pretrained") or arguments.get("encoder_weights")
    if not is_pretrained or frame.kind == "frozen_vit" or arguments.get("trained_blocks") == 0:
        return 1.0
    if name.startswith(STAGED_TRANSFORMERS) or arguments.get("library") == "transformers":
        return STAGED_MULTIPLIER
    return PLAIN_MULTIPLIER if name.startswith(PLAIN_TRANSFORMERS) else 1.0
