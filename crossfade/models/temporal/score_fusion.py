"""Two-frame score fusion (as in ACCEL; shared by DA-VSN, TPS and STCL)."""

from typing import Literal, final

import torch
from torch import Tensor, nn

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import splat, warp
from crossfade.models.config import Arguments
from crossfade.models.frame.base import FrameModel, FrameOutput
from crossfade.models.temporal.base import Reading, Slot, TemporalModule
from crossfade.models.temporal.schedule import SlidingMemory


class ScoreFusionConfig(Arguments):
    """Arguments of `ScoreFusion`.

    Attributes:
        validity: use the previous frame's logits only where the optical flow is valid; False as published.
        propagate: "warp" samples the previous frame's logits along the optical flow; "splat" moves them forward to the
            nearest pixel and leaves 0 in holes (as in the published DA-VSN).
    """

    validity: bool = True
    propagate: Literal["warp", "splat"] = "warp"


@final
class ScoreFusion(TemporalModule):
    """Fuses the logits of a frame with the propagated logits of the previous one.

    p_t = sf([z_t ; warp(z_{t-1}, F)]), where z_t are the logits of frame t, F is the optical flow, and sf is a 1x1
    convolution 2K → K without bias, initialized to [identity | 0]. Untrained, it returns the frame's own logits. Where
    the optical flow is not valid, the frame's own logits replace those of the previous frame. Without a slot it returns
    the frame's own logits. Optical flow that is valid nowhere counts as unknown.
    """

    config_class = ScoreFusionConfig
    starts_as_identity = True
    uses_optical_flow = True

    def __init__(self, config: ScoreFusionConfig, frame: FrameModel, num_classes: int) -> None:
        super().__init__()
        self.validity, self.propagate = config.validity, config.propagate
        self.schedule = SlidingMemory((-1,))
        self.sf_layer = nn.Conv2d(2 * num_classes, num_classes, 1, bias=False)
        with torch.no_grad():
            self.sf_layer.weight.zero_()
            self.sf_layer.weight[:, :num_classes, 0, 0] = torch.eye(num_classes)

    def encode(self, output: FrameOutput) -> Slot:
        """Store the frame's logits."""
        return {"logits": output.logits, "valid": torch.ones_like(output.logits[:, :1], dtype=torch.bool)}

    def advance(self, slot: Slot, image: Tensor, optical_flow: OpticalFlow | None) -> Slot:
        """Warp the logits to the next frame, together with a mask of where they are valid."""
        logits = slot["logits"]
        if optical_flow is None:
            return {"logits": logits, "valid": torch.zeros_like(slot["valid"])}
        on_grid = optical_flow.resized((logits.shape[-2], logits.shape[-1]))
        if self.propagate == "splat":
            moved, reached = splat(logits, on_grid.flow)
        else:
            moved, reached = warp(logits, on_grid.flow)
        valid = on_grid.valid & reached if self.validity else on_grid.valid.flatten(1).any(1).view(-1, 1, 1, 1)
        return {"logits": moved, "valid": valid & slot["valid"]}

    def read(self, output: FrameOutput, slots: list[Slot]) -> Reading:
        """Fuse the frame's own logits with the previous frame's warped logits, which the last of the `slots` holds."""
        if not slots:
            return Reading(output.logits)
        slot = slots[-1]
        neighbor = torch.where(slot["valid"], slot["logits"], output.logits)
        return Reading(self.sf_layer(torch.cat([output.logits, neighbor], 1)))
