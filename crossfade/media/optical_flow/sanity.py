"""Detects optical flow with a wrong sign, axis order or scale, by testing whether a correction warps much better."""

from collections.abc import Callable

import numpy as np
import torch

from crossfade.media.optical_flow.field import OpticalFlow
from crossfade.media.optical_flow.warp import warp

MAX_ERROR_RATIO = 0.85
"""An alternative is reported if its error is less than this share of the stored optical flow's error."""

ALTERNATIVES: dict[str, Callable[[torch.Tensor], torch.Tensor]] = {
    "no optical flow at all": torch.zeros_like,
    "the opposite direction": lambda flow: -flow,
    "x and y exchanged": lambda flow: flow.flip(1),
    "twice the length": lambda flow: 2 * flow,
    "half the length": lambda flow: flow / 2,
}
"""Common mistakes in the convention of optical flow files, and the function that would correct each."""


def find_misalignment(now: np.ndarray, before: np.ndarray, optical_flow: OpticalFlow) -> str | None:
    """Return the name of a correction that aligns two frames (H, W, 3) clearly better than the stored flow, or None.

    The optical flow leads from `now` to `before`. The name is a key of `ALTERNATIVES`, or a similar phrase if no pixel
    has valid optical flow.
    """
    valid = optical_flow.valid
    if not bool(valid.any()):
        return "no valid optical flow is stored, and none"
    own = _warping_error(now, before, optical_flow.flow, valid)
    errors = {
        name: _warping_error(now, before, change(optical_flow.flow), valid) for name, change in ALTERNATIVES.items()
    }
    best = min(errors, key=lambda name: errors[name])
    return best if errors[best] < MAX_ERROR_RATIO * own else None


def _warping_error(now: np.ndarray, before: np.ndarray, flow: torch.Tensor, valid: torch.Tensor) -> float:
    """Compute the mean absolute difference, in gray levels, between a frame and its warped neighbor where valid."""
    warped, inside = warp(to_tensor(before), flow)
    counted = (valid & inside)[0, 0]
    if not bool(counted.any()):
        return float("inf")
    return float((warped - to_tensor(now)).abs().mean(1)[0][counted].mean())


def to_tensor(image: np.ndarray) -> torch.Tensor:
    """Convert an (H, W, C) uint8 image to a (1, C, H, W) float tensor with the same values."""
    return torch.from_numpy(np.ascontiguousarray(image)).permute(2, 0, 1)[None].float()
