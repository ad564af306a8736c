"""The motion between frames of a video, and how far it can be trusted, for carrying class probabilities along it."""

from dataclasses import dataclass
from typing import Self, final

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.inference.averaging import Size
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.optical_flow.estimators import build_estimator
from crossfade.optical_flow.field import OpticalFlow
from crossfade.optical_flow.warp import inside_frame, warp

COLOR_TOLERANCE = 0.1
"""Difference in color, for RGB in [0, 1], at which the likeness of a warped pixel has fallen to 1 / e."""
BRIGHT_LEVEL, DARK_LEVEL = 0.2, 0.04
"""Between these brightnesses the tolerance shrinks in proportion, because all things look alike in the dark."""
MAX_NEIGHBOR_ERROR, MIN_CUT_ERROR = 0.4, 0.5
"""Thresholds for the share of edges that optical flow does not explain. Above the first, the whole frame is trusted
less; above the second, it counts as a cut."""
FLOW_CONFIG = OpticalFlowConfig(estimator="dis", preset="fast")
"""The optical flow along which probabilities are carried."""
MIN_FLOW_SIDE = 96
"""Pixels of the shorter side below which frames are not halved for the optical flow, which needs a few scales."""
MAX_BLEND_STRIDE = 4
"""Largest stride at which probabilities are blended: every warp blurs them by a part of a cell."""


@dataclass(frozen=True)
class Motion:
    """The way from the cells of one frame to their places in another frame.

    Attributes:
        flow: (1, 2, h, w), in cells.
        likeness: (1, 1, h, w) in [0, 1]; 1 where the colors agree along the way, 0 where it leaves the frame.
        trust: in [0, 1], how well the optical flow explains the whole frame; 0 at a cut.
    """

    flow: Tensor
    likeness: Tensor
    trust: float = 1.0

    @classmethod
    def still(cls, maps: Tensor) -> Self:
        """Return the motion from a frame to itself, on the grid and the device of maps (1, C, h, w)."""
        return cls(maps.new_zeros(1, 2, *maps.shape[-2:]), torch.ones_like(maps[:, :1]))

    def then(self, further: "Motion") -> "Motion":
        """Continue the way with a motion that starts in the frame where this one ends."""
        flow, likeness = self.fetch(torch.cat([further.flow, further.likeness], 1)).split([2, 1], 1)
        return Motion(self.flow + flow, self.likeness * likeness, self.trust * further.trust)

    def fetch(self, maps: Tensor) -> Tensor:
        """Warp maps (1, C, h, w) of the frame where the way ends to the frame where it starts."""
        return warp(maps, self.flow)[0]


@final
class MotionTracker:
    """Follows the frames of one video.

    Attributes:
        grid: (h, w) of the motions. It is chosen at the first frame of each size.
    """

    def __init__(self) -> None:
        self.grid: Size = (0, 0)
        self._estimator = build_estimator(FLOW_CONFIG)
        self._shape: torch.Size | None = None
        self._frames: list[Tensor] = []  # the latest two, at the size of the optical flow

    def add(self, frame: Tensor, logits: Tensor) -> None:
        """Take the next frame (1, 3, H, W) in [0, 1]; the grid is at least as fine as its logits (1, K, h, w)."""
        if frame.shape != self._shape:
            height, width = (side // MAX_BLEND_STRIDE for side in frame.shape[-2:])
            self.grid = max(logits.shape[-2], height), max(logits.shape[-1], width)
            self._shape, self._frames = frame.shape, []
        self._frames = [*self._frames[-1:], _resize_for_flow(frame)]

    def to_previous(self) -> Motion | None:
        """Estimate the motion from the latest frame to the one before; None for the first frame of a size."""
        return self._between(*reversed(self._frames)) if len(self._frames) == 2 else None

    def from_previous(self) -> Motion | None:
        """Estimate the opposite motion."""
        return self._between(*self._frames) if len(self._frames) == 2 else None

    def _between(self, start: Tensor, end: Tensor) -> Motion:
        flow = torch.from_numpy(self._estimator.estimate(_to_image(start), _to_image(end)))[None].to(start.device)
        warped, inside = warp(end, flow)
        trust = (MIN_CUT_ERROR - _edge_error(start, warped)) / (MIN_CUT_ERROR - MAX_NEIGHBOR_ERROR)
        difference = F.interpolate(_color_difference(start, warped), self.grid, mode="area")
        flow = OpticalFlow(flow, inside).resized(self.grid).flow
        return Motion(flow, inside_frame(flow) * (-difference.square()).exp(), min(max(trust, 0.0), 1.0))


def _resize_for_flow(frame: Tensor) -> Tensor:
    """Resize a frame (1, 3, H, W) to the size at which optical flow is estimated."""
    factor = max(0.5, MIN_FLOW_SIDE / min(frame.shape[-2:]))
    return F.interpolate(frame, [round(side * factor) for side in frame.shape[-2:]], mode="bilinear")


def _to_image(frame: Tensor) -> np.ndarray:
    """Convert a frame (1, 3, H, W) in [0, 1] to (H, W, 3) uint8."""
    return (frame[0] * 255).round().to("cpu", torch.uint8).permute(1, 2, 0).contiguous().numpy()


def _color_difference(frame: Tensor, warped: Tensor) -> Tensor:
    """Return the color difference (1, 1, H, W) of two frames (1, 3, H, W), in multiples of the tolerance."""
    tolerated = frame.mean(1, keepdim=True).clamp(DARK_LEVEL, BRIGHT_LEVEL) * (COLOR_TOLERANCE / BRIGHT_LEVEL)
    return (frame - warped).abs().mean(1, keepdim=True) / tolerated


def _edge_error(frame: Tensor, warped: Tensor) -> float:
    """Compare the edges of two frames (1, 3, H, W): 0 if they are the same, about 0.7 if they are unrelated.

    Edges detect cuts better than colors do: two different dark scenes can be closer in color than consecutive frames of
    a sunny scene.
    """
    gray = F.avg_pool2d(torch.cat([frame, warped]).mean(1), 2)  # which averages noise away
    edges = torch.cat([gray.diff(dim=1).flatten(1), gray.diff(dim=2).flatten(1)], dim=1)
    return float((edges[0] - edges[1]).abs().sum() / edges.abs().sum().clamp_min(1e-6))
