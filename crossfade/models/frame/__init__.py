"""The registry of frame models (single-image segmentation networks). A new one is a file and a line in `_CLASSES`."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.registry import load_classes
from crossfade.core.validation import validated
from crossfade.models.config import ComponentConfig
from crossfade.models.frame.base import FrameModel
from crossfade.models.frame.encoder_weights import HUB

_CLASSES = {
    "deeplab": "deeplab_v3plus.DeepLab",
    "deeplab_v2": "deeplab_v2.DeepLabV2",
    "deeplab_xception": "deeplab_xception.XceptionDeepLab",
    "psp": "pspnet.PSPNet",
    "correction": "correction.Correction",
    "segformer": "segformer.SegFormer",
    "daformer": "daformer.DAFormer",
    "fcn": "fcn.FCN",
    "hrda": "hrda.HRDA",
    "frozen_vit": "frozen_vit.FrozenViT",
    "detailed_vit": "detailed_vit.DetailedViT",
    "own": "third_party.OwnModel",
}

FRAME_MODELS = load_classes(__name__, _CLASSES, FrameModel)  # type: ignore[type-abstract]
"""The frame model classes by `kind`, as used in params.yaml and model.json; `config_class` defines their arguments."""


class FrameModelConfig(ComponentConfig):
    """The `kind` of a frame model and its arguments: {kind: deeplab, encoder: tf_efficientnet_lite0, …}."""

    def untrained(self) -> "FrameModelConfig":
        """Return this configuration without pretrained weights, for a network whose weights are loaded afterwards."""
        fields = FRAME_MODELS[self.kind].config_class.model_fields if self.kind in FRAME_MODELS else {}
        without = {key: value for key, value in (("pretrained", False), ("encoder_weights", None)) if key in fields}
        return self.model_validate({**self.model_dump(), **without})

    @property
    def weight_file(self) -> str | None:
        """Return the path of the encoder's weight file, looking into a wrapped (`inner`) model too, or None."""
        inner = self.arguments.get("inner")
        return (inner if isinstance(inner, Mapping) else self.arguments).get("encoder_weights")

    def initial_weights(self) -> str:
        """Describe the origin of the network's initial weights for the model card."""
        inner = self.arguments.get("inner")
        if isinstance(inner, Mapping):
            return self.model_validate(inner).initial_weights()
        if self.weight_file is not None:
            return f"encoder: {Path(self.weight_file).name}; head: random"
        arguments = validated(FRAME_MODELS[self.kind].config_class, self.arguments)
        if not getattr(arguments, "pretrained", False):
            return "random"
        published = HUB.get(getattr(arguments, "encoder", ""))
        return f"encoder: {published.repository if published else 'ImageNet'}; head: random"


def build_frame_model(config: FrameModelConfig, num_classes: int) -> FrameModel:
    """Build a frame model, with pretrained encoder weights where its configuration asks for them.

    A UserError names a kind or argument that is wrong.
    """
    if config.kind not in FRAME_MODELS:
        raise unknown_name("frame model", config.kind, FRAME_MODELS, extensible=True)
    build: Any = FRAME_MODELS[config.kind]
    try:
        arguments = validated(build.config_class, config.arguments)
    except UserError as error:
        raise UserError(f"frame model '{config.kind}': {error}") from error
    return build(arguments, num_classes)
