"""Temporal smoothing (`steady`): blend the previous frame's warped class probabilities into the current ones.

It needs no training and uses only frames and logits, so it wraps the stream of any network.
"""

from typing import final

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.inference.averaging import AnyStream, Size
from crossfade.optical_flow.config import OpticalFlowConfig
from crossfade.optical_flow.estimators import build_estimator
from crossfade.optical_flow.field import OpticalFlow
from crossfade.optical_flow.warp import warp

PREVIOUS_WEIGHT = 0.8
"""Weight of the previous probabilities where the warped previous frame has the colors of the present one."""
COLOR_TOLERANCE = 0.1
"""Difference in color, for RGB in [0, 1], at which that weight has fallen to 1 / e of it."""
BRIGHT_LEVEL, DARK_LEVEL = 0.2, 0.04
"""Between these brightnesses the tolerance shrinks in proportion, because all things look alike in the dark."""
MAX_NEIGHBOR_ERROR, MIN_CUT_ERROR = 0.4, 0.5
"""Thresholds for the share of edges that optical flow does not explain. Above the first, the previous probabilities
lose weight in the whole frame; above the second, the frame counts as a cut."""
MAX_PAUSED_FRAMES = 15
"""Maximum number of frames for which blending stays off after a series of cuts."""
FLOW_CONFIG = OpticalFlowConfig(estimator="dis", preset="fast")
"""The optical flow for the blending. Frames that are more than its `max_gap` apart are not blended."""
MIN_FLOW_SIDE = 96
"""Pixels of the shorter side below which frames are not halved for the optical flow, which needs a few scales."""
MAX_BLEND_STRIDE = 4
"""Largest stride at which probabilities are blended: every warp blurs them by a part of a cell."""


def are_neighbors(seconds: float) -> bool:
    """Tell whether frames that are this far apart in time may be blended."""
    return seconds <= FLOW_CONFIG.max_gap + 1e-6


@final
class SteadyStream:
    """Wraps the stream of one video to reduce its flicker.

    The logits of the inner stream pass unchanged at the first frame, after `forget`, at a change of size, and wherever
    optical flow does not explain a frame by the one before: at cuts, and between unrelated photos. Repeated cuts
    suggest that all frames are far apart in time, even similar ones. Each cut therefore increments a counter, each
    frame without a cut decrements it, and blending resumes when it is back at zero.
    """

    def __init__(self, inner: AnyStream) -> None:
        self.network = inner.network
        self._inner, self._estimator = inner, build_estimator(FLOW_CONFIG)
        self._previous: tuple[torch.Size, Tensor, Tensor] | None = None  # shape, small frame, probabilities
        self._cuts = 0  # recent cuts, minus the neighboring frames since then

    def forget(self) -> None:
        """Skip temporal smoothing for the next frame; the memory of the network's own temporal module is kept."""
        self._previous = None

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (1, 3, H, W); returns logits (1, K, h, w), the logarithms of blended probabilities.

        The optical flow is for the network. The blending estimates its own, so that its result is the same in a
        prediction as in an evaluation, whose optical flow may be exact.
        """
        logits, small = self._inner.step(frame, optical_flow), _resize_for_flow(frame)
        grid = _blend_size(frame, logits)
        probabilities = self.network.enlarged(logits.float(), grid).softmax(1)
        if self._previous is not None and self._previous[0] == frame.shape:
            _, before, past = self._previous
            estimated = self._estimator.estimate(_to_image(small), _to_image(before))
            flow = torch.from_numpy(estimated)[None].to(small.device)
            warped, inside = warp(before, flow)
            trust = min(1.0, (MIN_CUT_ERROR - _edge_error(small, warped)) / (MIN_CUT_ERROR - MAX_NEIGHBOR_ERROR))
            self._cuts = max(self._cuts - 1, 0) if trust > 0 else min(self._cuts + 1, MAX_PAUSED_FRAMES)
            if self._cuts == 0:
                difference = F.interpolate(_color_difference(small, warped), grid, mode="area")
                past, inside = warp(past, OpticalFlow(flow, inside).resized(grid).flow)
                weight = PREVIOUS_WEIGHT * trust * inside * (-difference.square()).exp()
                probabilities = probabilities.lerp(past, weight)
                logits = probabilities.clamp_min(torch.finfo(probabilities.dtype).tiny).log()
        self._previous = frame.shape, small, probabilities
        return logits


def _resize_for_flow(frame: Tensor) -> Tensor:
    """Resize a frame (1, 3, H, W) to the size at which optical flow is estimated."""
    factor = max(0.5, MIN_FLOW_SIDE / min(frame.shape[-2:]))
    return F.interpolate(frame, [round(side * factor) for side in frame.shape[-2:]], mode="bilinear")


def _blend_size(frame: Tensor, logits: Tensor) -> Size:
    """Return the size (h, w) at which the probabilities of a frame are blended."""
    height, width = (side // MAX_BLEND_STRIDE for side in frame.shape[-2:])
    return max(logits.shape[-2], height), max(logits.shape[-1], width)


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
