"""Add a temporal module with a classifier of its own, such as TMANet or DTERN, to a network that is trained already."""

from collections.abc import Mapping
from typing import Any, final

import torch.nn.functional as F
from torch import Tensor, nn

from crossfade.core.errors import UserError
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.models.config import Arguments
from crossfade.models.frame.base import Edits, FrameModel, FrameOutput, upsample
from crossfade.models.temporal.base import Reading, Slot, TemporalModule

FINE, COARSE = 4, 8
"""The keys of the two feature maps that the inner module gets. Modules use only their order, not their values."""


class ResidualConfig(Arguments):
    """Arguments of `Residual`.

    Attributes:
        inner: `kind` and arguments of the temporal module inside.
    """

    inner: Mapping[str, Any] = {"kind": "tmanet"}


@final
class Residual(TemporalModule):
    """Corrects a frame model's logits by those of another temporal module.

    The inner module reads the last features of the frame model's head in place of the encoder's. Its logits pass a 1x1
    convolution that starts at zero, and are added to the frame's own. The network therefore starts as good as the frame
    model, and keeps its detail, although the inner module works at half the resolution.
    """

    config_class = ResidualConfig
    starts_as_identity = True
    learns_through_past = True

    def __init__(self, config: ResidualConfig, frame: FrameModel, num_classes: int) -> None:
        from crossfade.models.temporal import TemporalModuleConfig, build_temporal_module

        super().__init__()
        if not isinstance(config.inner.get("kind"), str):
            raise UserError("inner: give the `kind` and the arguments of another temporal module")
        self.pyramid = _Pyramid(frame.embedding_channels)
        self.inner = build_temporal_module(TemporalModuleConfig(**config.inner), self.pyramid, num_classes)
        if self.inner.light is not None:
            raise UserError("inner: a module with key frames replaces the frame model, so it cannot correct it")
        self.schedule, self.uses_optical_flow = self.inner.schedule, self.inner.uses_optical_flow
        self.gate = nn.Conv2d(num_classes, num_classes, 1, bias=False)
        nn.init.zeros_(self.gate.weight)

    def encode(self, output: FrameOutput) -> Slot:
        """Store what the inner module stores."""
        return self.inner.encode(self._of_head(output))

    def advance(self, slot: Slot, image: Tensor, optical_flow: OpticalFlow | None) -> Slot:
        """Align a slot as the inner module does."""
        return self.inner.advance(slot, image, optical_flow)

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Add the inner module's correction to the frame's logits; the first frames of a video get none."""
        if not slots:
            return Reading(output.logits)
        correction = self.gate(self.inner.read(self._of_head(output), slots).logits)
        return Reading(output.logits + upsample(correction, (output.logits.shape[-2], output.logits.shape[-1])))

    def _of_head(self, output: FrameOutput) -> FrameOutput:
        return FrameOutput(output.logits, self.pyramid.encode(output.embedding), output.embedding)


@final
class _Pyramid(FrameModel):
    """Stands in for the frame model of the inner module: its features are an embedding at full and at half size."""

    def __init__(self, width: int) -> None:
        super().__init__()
        self.width = width

    @property
    def channels(self) -> dict[int, int]:
        return {FINE: self.width, COARSE: self.width}

    @property
    def embedding_channels(self) -> int:
        return self.width

    def encode(self, image: Tensor, edits: Edits | None = None) -> dict[int, Tensor]:
        return {FINE: image, COARSE: F.avg_pool2d(image, 2, ceil_mode=True)}

    def decode(self, features: dict[int, Tensor]) -> FrameOutput:
        return FrameOutput.without_head(features | {1: features[FINE]})

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        return {"encoder": [], "head": []}
