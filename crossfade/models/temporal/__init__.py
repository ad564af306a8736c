"""Temporal modules by name. A new one is a file in this folder and a line of `_CLASSES`."""

from typing import Any

from crossfade.core.errors import UserError, unknown_name
from crossfade.core.registry import load_classes
from crossfade.core.validation import validated
from crossfade.models.config import Arguments, ComponentConfig
from crossfade.models.frame.base import FrameModel
from crossfade.models.temporal.base import TemporalModule

_CLASSES = {
    "none": "base.NoMemory",
    "fusion": "score_fusion.ScoreFusion",
    "tmanet": "tmanet.TMANet",
    "dtern": "dtern.DTERN",
    "davss": "davss.DAVSS",
    "memory": "memory.module.Memory",
    "residual": "residual.Residual",
}

TEMPORAL_MODULES = load_classes(__name__, _CLASSES, TemporalModule)  # type: ignore[type-abstract]
"""Name (`kind` in params.yaml and model.json) → class; the class's `config_class` holds its arguments."""


class TemporalModuleConfig(ComponentConfig):
    """The `kind` of a temporal module and its arguments: {kind: tmanet, frames: 4}, or the kind alone."""

    kind: str = "none"

    def checked(self) -> Arguments:
        """Validate the arguments and fill in their defaults; `kind` has to be registered."""
        return validated(TEMPORAL_MODULES[self.kind].config_class, self.arguments)

    def differs_in(self, other: "TemporalModuleConfig") -> list[str]:
        """List the arguments that make two modules of one kind incompatible.

        Those that can be changed without training the module again do not count.
        """
        mine, theirs = self.checked().model_dump(), other.checked().model_dump()
        free = TEMPORAL_MODULES[self.kind].untrained_arguments
        return [name for name, value in mine.items() if name not in free and theirs[name] != value]


def build_temporal_module(config: TemporalModuleConfig, frame: FrameModel, num_classes: int) -> TemporalModule:
    """Build a temporal module around a frame model; a UserError names a kind or argument that is wrong."""
    if config.kind not in TEMPORAL_MODULES:
        raise unknown_name("temporal module", config.kind, TEMPORAL_MODULES, extensible=True)
    build: Any = TEMPORAL_MODULES[config.kind]
    try:
        return build(config.checked(), frame, num_classes)
    except (UserError, ValueError) as error:
        raise UserError(f"temporal module '{config.kind}': {error}; correct that key in params.yaml") from error
