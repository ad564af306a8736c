"""The motion between frames of a video, and how far it can be trusted, for carrying class probabilities along it."""

from abc import ABC, abstractmethod
from dataclasses import dataclass, replace
from typing import Self, final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from crossfade.core.device import constant
from crossfade.inference.averaging import Size
from crossfade.media.optical_flow.config import OpticalFlowConfig
from crossfade.media.optical_flow.estimators import build_estimator
from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import inside_frame, warp
from crossfade.models.frame.base import upsample
from crossfade.models.video_network import VideoNetwork

COLOR_TOLERANCE = 0.1
"""Difference in color, for RGB in [0, 1], at which the likeness of a warped pixel has fallen to 1 / e."""
BRIGHT_LEVEL, DARK_LEVEL = 0.2, 0.04
"""Between these brightnesses the tolerance shrinks in proportion, because all things look alike in the dark."""
MAX_NEIGHBOR_ERROR, MIN_CUT_ERROR = 0.4, 0.5
"""Thresholds for the share of edges that optical flow does not explain. Above the first, the whole frame is trusted
less; above the second, it counts as a cut."""
MAX_PAUSED_FRAMES = 15
"""The most frames that count as cuts after a series of real ones."""
MIN_EDGE = 1e-5
"""Mean difference of neighboring pixels below which it is rounding noise, and says nothing about a cut."""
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
        flow, likeness = self.fetch(further.as_maps()).split([2, 1], 1)
        return Motion(self.flow + flow, self.likeness * likeness, self.trust * further.trust)

    def on(self, grid: Size) -> "Motion":
        """Resize the motion to a grid (h, w)."""
        rows, columns = self.flow.shape[-2:]
        if (rows, columns) == grid:
            return self
        scale = constant([grid[1] / columns, grid[0] / rows], self.flow.device)[:, None, None]
        return Motion(upsample(self.flow, grid) * scale, upsample(self.likeness, grid), self.trust)

    def as_maps(self) -> Tensor:
        """Return the flow and then the likeness, (1, 3, h, w)."""
        return torch.cat([self.flow, self.likeness], 1)

    def fetch(self, maps: Tensor) -> Tensor:
        """Warp maps (1, C, h, w) of the frame where the way ends to the frame where it starts."""
        return warp(maps, self.flow)[0]


@final
class MotionTracker:
    """Follows the frames of one video. They are compared on the CPU, where OpenCV is faster at that than torch.

    Repeated cuts suggest that all frames are far apart in time, even similar ones. Each cut therefore increments a
    counter, each frame without one decrements it, and no motion is trusted until it is back at zero.

    Attributes:
        grid: (h, w) of the motions. It is chosen at the first frame of each size.
    """

    def __init__(self, align_corners: bool = False) -> None:
        """`align_corners` is that of the network whose logits are added."""
        self.grid: Size = (0, 0)
        self._estimator, self._align_corners = build_estimator(FLOW_CONFIG), align_corners
        self._shape: torch.Size | None = None
        self._device = torch.device("cpu")
        self._frames: list[np.ndarray] = []  # the latest two, at the size of the optical flow
        self._cuts = 0

    def forget(self) -> None:
        """Take the next frame for the first of the video."""
        self._frames = []

    def add(self, frame: Tensor, logits: Tensor) -> Tensor:
        """Take the next frame (1, 3, H, W) in [0, 1], and return its logits (1, K, h, w) as probabilities on the grid.

        The grid is at least as fine as the logits, and motions are on their device.
        """
        self.take(frame, (logits.shape[-2], logits.shape[-1]))
        self._device = logits.device
        return upsample(logits.float(), self.grid, self._align_corners).softmax(1)

    def take(self, frame: Tensor, least: Size = (1, 1)) -> None:
        """Take the next frame alone; the grid has at `least` this size, and motions are on the frame's device."""
        if frame.shape != self._shape:
            height, width = (side // MAX_BLEND_STRIDE for side in frame.shape[-2:])
            self.grid = max(least[0], height), max(least[1], width)
            self._shape, self._frames = frame.shape, []
        self._frames, self._device = [*self._frames[-1:], _resize_for_flow(frame)], frame.device

    def to_previous(self, known: Motion | None = None) -> Motion | None:
        """Estimate the motion from the latest frame to the one before; None for the first frame of a size.

        Call it once for each frame. The motion may be `known` from another tracker of the same frames.
        """
        if known is not None:
            return known.on(self.grid)
        if len(self._frames) < 2:
            return None
        motion = self._between(*reversed(self._frames))
        self._cuts = max(self._cuts - 1, 0) if motion.trust > 0 else min(self._cuts + 1, MAX_PAUSED_FRAMES)
        return replace(motion, trust=0.0) if self._cuts else motion

    def from_previous(self) -> Motion | None:
        """Estimate the opposite motion."""
        return self._between(*self._frames) if len(self._frames) == 2 else None

    def _between(self, start: np.ndarray, end: np.ndarray) -> Motion:
        across, down = self._estimator.estimate(_to_bytes(start), _to_bytes(end))
        (height, width), cells = across.shape, self.grid[::-1]
        x, y = across + np.arange(width, dtype=np.float32), down + np.arange(height, dtype=np.float32)[:, None]
        warped = cv2.remap(end, x, y, cv2.INTER_LINEAR, borderMode=cv2.BORDER_REPLICATE)
        trust = (MIN_CUT_ERROR - _edge_error(start, warped)) / (MIN_CUT_ERROR - MAX_NEIGHBOR_ERROR)
        difference = F.adaptive_avg_pool2d(torch.from_numpy(_color_difference(start, warped))[None, None], self.grid)
        steps = [cv2.resize(across, cells) * (cells[0] / width), cv2.resize(down, cells) * (cells[1] / height)]
        flow = torch.from_numpy(np.stack(steps))[None]
        likeness = inside_frame(flow) * (-difference.square()).exp()
        return Motion(flow.to(self._device), likeness.to(self._device), min(max(trust, 0.0), 1.0))


class FollowingStream(ABC):
    """The stream of a network with a memory, which follows the motion of its video.

    Attributes:
        motion: that from the latest frame to the one before, if there is one.
        read: the share of the latest frame that the frame model has read; 1 for a key frame.
    """

    def __init__(self, network: VideoNetwork) -> None:
        self.network, self.tracker = network, MotionTracker()
        self.motion: Motion | None = None
        self.read = 0.0

    def forget(self) -> None:
        """Treat the next frame as the first after a cut."""
        self.tracker.forget()

    def follow(self, frame: Tensor) -> Motion | None:
        """Take the next frame, and return its motion to the one before; None if they are unrelated."""
        self.tracker.take(frame)
        self.motion = self.tracker.to_previous()
        return self.motion if self.motion is not None and self.motion.trust > 0 else None

    @abstractmethod
    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (1, 3, H, W), and return logits (1, K, h, w); it estimates its own optical flow."""


def as_logits(probabilities: Tensor) -> Tensor:
    """Return the logarithms of probabilities, which are finite also where these are 0."""
    return probabilities.clamp_min(torch.finfo(probabilities.dtype).tiny).log()


def _resize_for_flow(frame: Tensor) -> np.ndarray:
    """Resize a frame (1, 3, H, W) to the size at which optical flow is estimated; the result is (h, w, 3) float32."""
    factor = max(0.5, MIN_FLOW_SIDE / min(frame.shape[-2:]))
    height, width = (round(side * factor) for side in frame.shape[-2:])
    return cv2.resize(frame[0].detach().permute(1, 2, 0).to("cpu", torch.float32).numpy(), (width, height))


def _to_bytes(frame: np.ndarray) -> np.ndarray:
    return cv2.convertScaleAbs(frame, alpha=255)


def _gray(frame: np.ndarray) -> np.ndarray:
    """Return the mean (H, W) of the channels of a frame (H, W, 3)."""
    mean: np.ndarray = frame @ np.full(3, 1 / 3, np.float32)
    return mean


def _color_difference(frame: np.ndarray, warped: np.ndarray) -> np.ndarray:
    """Return the color difference (H, W) of two frames (H, W, 3), in multiples of the tolerance."""
    tolerated = _gray(frame).clip(DARK_LEVEL, BRIGHT_LEVEL) * (COLOR_TOLERANCE / BRIGHT_LEVEL)
    difference: np.ndarray = _gray(cv2.absdiff(frame, warped)) / tolerated
    return difference


def _edge_error(frame: np.ndarray, warped: np.ndarray) -> float:
    """Compare the edges of two frames (H, W, 3): 0 if they are the same, about 0.7 if they are unrelated.

    Edges detect cuts better than colors do: two different dark scenes can be closer in color than consecutive frames of
    a sunny scene.
    """
    height, width = (side // 2 for side in frame.shape[:2])  # halving averages noise away
    gray = np.stack([_gray(cv2.resize(each[: 2 * height, : 2 * width], (width, height))) for each in (frame, warped)])
    edges = np.concatenate([np.diff(gray, axis=axis).reshape(2, -1) for axis in (1, 2)], 1)
    return float(np.abs(edges[0] - edges[1]).sum() / max(np.abs(edges).sum(), MIN_EDGE * edges.size))
