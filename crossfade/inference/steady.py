"""Temporal smoothing (`steady`): blend the previous frame's warped class probabilities into the current ones.

It needs no training and uses only frames and logits, so it wraps the stream of any network.
"""

from typing import final

import torch
from torch import Tensor

from crossfade.inference.averaging import AnyStream
from crossfade.inference.motion import FLOW_CONFIG, Motion, MotionTracker
from crossfade.optical_flow.field import OpticalFlow

PREVIOUS_WEIGHT = 0.8
"""Weight of the previous probabilities where the warped previous frame has the colors of the present one."""
MAX_PAUSED_FRAMES = 15
"""Maximum number of frames for which blending stays off after a series of cuts."""


def are_neighbors(seconds: float) -> bool:
    """Tell whether frames that are this far apart in time may be blended."""
    return seconds <= FLOW_CONFIG.max_gap + 1e-6


def as_logits(probabilities: Tensor) -> Tensor:
    """Return the logarithms of probabilities, which are finite also where these are 0."""
    return probabilities.clamp_min(torch.finfo(probabilities.dtype).tiny).log()


@final
class Smoother:
    """Blends the probabilities of each frame of one video with its result for the frame before.

    Nothing is blended at the first frame, after `forget`, at a change of size, and wherever optical flow does not
    explain a frame by the one before: at cuts, and between unrelated photos. Repeated cuts suggest that all frames are
    far apart in time, even similar ones. Each cut therefore increments a counter, each frame without a cut decrements
    it, and blending resumes when it is back at zero.
    """

    def __init__(self) -> None:
        self._previous: Tensor | None = None
        self._cuts = 0  # recent cuts, minus the neighboring frames since then

    def forget(self) -> None:
        """Blend nothing into the next frame."""
        self._previous = None

    def __call__(self, probabilities: Tensor, motion: Motion | None) -> Tensor:
        """Blend the next probabilities (1, K, h, w), given the motion to the frame before; or return that tensor."""
        if self._previous is not None and motion is not None:
            self._cuts = max(self._cuts - 1, 0) if motion.trust > 0 else min(self._cuts + 1, MAX_PAUSED_FRAMES)
            if self._cuts == 0:
                weight = PREVIOUS_WEIGHT * motion.trust * motion.likeness
                probabilities = probabilities.lerp(motion.fetch(self._previous), weight)
        self._previous = probabilities
        return probabilities


def steady_logits(
    frame: Tensor, logits: Tensor, tracker: MotionTracker, smoother: Smoother, known: Motion | None = None
) -> Tensor:
    """Smooth the logits of the next frame (1, 3, H, W); they pass unchanged where nothing is blended."""
    probabilities = tracker.add(frame, logits)
    blended = smoother(probabilities, tracker.to_previous(known))
    return logits if blended is probabilities else as_logits(blended)


@final
class SteadyStream:
    """Wraps the stream of one video to reduce its flicker."""

    def __init__(self, inner: AnyStream) -> None:
        self.network = inner.network
        self._inner, self._tracker, self._smoother = inner, MotionTracker(inner.network.align_corners), Smoother()

    def forget(self) -> None:
        """Skip temporal smoothing for the next frame; the memory of the network's own temporal module is kept."""
        self._smoother.forget()

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (1, 3, H, W); returns logits (1, K, h, w), the logarithms of blended probabilities.

        The optical flow is for the network. The blending estimates its own, so that its result is the same in a
        prediction as in an evaluation, whose optical flow may be exact.
        """
        return steady_logits(frame, self._inner.step(frame, optical_flow), self._tracker, self._smoother)
