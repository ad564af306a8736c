"""Temporal smoothing (`steady`): blend the previous frame's warped class probabilities into the current ones.

It needs no training and uses only frames and logits, so it wraps the stream of any network.
"""

from typing import final

from torch import Tensor

from crossfade.inference.averaging import AnyStream
from crossfade.inference.motion import FLOW_CONFIG, FollowingStream, Motion, MotionTracker, as_logits
from crossfade.media.optical_flow.field import OpticalFlow

PREVIOUS_WEIGHT = 0.8
"""Weight of the previous probabilities where the warped previous frame has the colors of the present one."""


def are_neighbors(seconds: float) -> bool:
    """Tell whether frames that are this far apart in time may be blended."""
    return seconds <= FLOW_CONFIG.max_gap + 1e-6


@final
class Smoother:
    """Blends the probabilities of each frame of one video with its result for the frame before.

    Nothing is blended at the first frame, after `forget`, at a change of size, and wherever optical flow does not
    explain a frame by the one before: at cuts, and between unrelated photos.
    """

    def __init__(self) -> None:
        self._previous: Tensor | None = None

    def forget(self) -> None:
        """Blend nothing into the next frame."""
        self._previous = None

    def __call__(self, probabilities: Tensor, motion: Motion | None) -> Tensor:
        """Blend the next probabilities (1, K, h, w), given the motion to the frame before; or return that tensor."""
        if self._previous is not None and motion is not None and motion.trust > 0:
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
        """Treat the next frame as the first after a cut; a temporal module that is no memory keeps its state."""
        self._smoother.forget()
        if isinstance(self._inner, FollowingStream):
            self._inner.forget()

    def step(self, frame: Tensor, optical_flow: OpticalFlow | None) -> Tensor:
        """Segment the next frame (1, 3, H, W); returns logits (1, K, h, w), the logarithms of blended probabilities.

        The optical flow is for the network. The blending estimates its own, so that its result is the same in a
        prediction as in an evaluation, whose optical flow may be exact.
        """
        logits = self._inner.step(frame, optical_flow)
        known = self._inner.motion if isinstance(self._inner, FollowingStream) else None
        return steady_logits(frame, logits, self._tracker, self._smoother, known)
