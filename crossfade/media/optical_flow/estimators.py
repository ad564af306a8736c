"""Estimators of the optical flow from one frame to another."""

from abc import ABC, abstractmethod
from typing import Any, final

import cv2
import numpy as np
import torch
import torch.nn.functional as F
from numpy.typing import NDArray

from crossfade.core.errors import UserError
from crossfade.core.files import expanded
from crossfade.media.optical_flow.config import OpticalFlowConfig

SMALLEST_FRAME = 16
"""Smallest height and width, in pixels, at which the estimators give useful results."""


class Estimator(ABC):
    """Estimates optical flow between two frames; keeps no state. Each process builds its own instance."""

    @abstractmethod
    def __init__(self, config: OpticalFlowConfig, device: torch.device | str) -> None: ...

    @abstractmethod
    def estimate(self, first: NDArray[np.uint8], second: NDArray[np.uint8]) -> NDArray[np.float32]:
        """Estimate the optical flow between two frames, (H, W, 3) uint8 RGB; UserError if they are too small.

        Returns:
            (2, H, W) float32, pixels of the first frame's grid: x to the right, y down.
        """


def _gray(frame: NDArray[np.uint8]) -> NDArray[np.uint8]:
    if min(frame.shape[:2]) < SMALLEST_FRAME:
        raise UserError(
            f"frames of {frame.shape[1]}x{frame.shape[0]} are too small to estimate optical flow: use frames of at "
            f"least {SMALLEST_FRAME}x{SMALLEST_FRAME} pixels"
        )
    return np.asarray(cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY), np.uint8)


@final
class Dis(Estimator):
    """OpenCV's dense inverse search (Kroeger et al., "Fast optical flow using dense inverse search", ECCV 2016)."""

    PRESETS = {  # noqa: RUF012
        "ultrafast": cv2.DISOPTICAL_FLOW_PRESET_ULTRAFAST,
        "fast": cv2.DISOPTICAL_FLOW_PRESET_FAST,
        "medium": cv2.DISOPTICAL_FLOW_PRESET_MEDIUM,
    }

    def __init__(self, config: OpticalFlowConfig, device: torch.device | str) -> None:
        del device
        self._dis = cv2.DISOpticalFlow.create(self.PRESETS[str(config.chosen_preset)])

    def estimate(self, first: NDArray[np.uint8], second: NDArray[np.uint8]) -> NDArray[np.float32]:
        """Estimate the optical flow on grayscale frames; see `Estimator.estimate`."""
        flow: Any = None
        return np.ascontiguousarray(self._dis.calc(_gray(first), _gray(second), flow).transpose(2, 0, 1), np.float32)


@final
class Farneback(Estimator):
    """OpenCV's polynomial expansion (Farnebäck, SCIA 2003)."""

    LEVELS, WINDOW, ITERATIONS, NEIGHBORHOOD, SIGMA = 5, 15, 3, 7, 1.5

    def __init__(self, config: OpticalFlowConfig, device: torch.device | str) -> None:
        del config, device  # it has no presets

    def estimate(self, first: NDArray[np.uint8], second: NDArray[np.uint8]) -> NDArray[np.float32]:
        """Estimate the optical flow on grayscale frames; see `Estimator.estimate`."""
        start: Any = None
        settings = (0.5, self.LEVELS, self.WINDOW, self.ITERATIONS, self.NEIGHBORHOOD, self.SIGMA, 0)
        flow = cv2.calcOpticalFlowFarneback(_gray(first), _gray(second), start, *settings)
        return np.ascontiguousarray(flow.transpose(2, 0, 1), np.float32)


@final
class Raft(Estimator):
    """torchvision's RAFT (Teed and Deng, ECCV 2020), with the user's weights or torchvision's own."""

    STRIDE, SMALLEST = 8, 128

    def __init__(self, config: OpticalFlowConfig, device: torch.device | str) -> None:
        from torchvision.models import optical_flow

        large = config.chosen_preset == "large"
        self._device = device
        network = (optical_flow.raft_large if large else optical_flow.raft_small)(weights=None, progress=False)
        download = (optical_flow.Raft_Large_Weights if large else optical_flow.Raft_Small_Weights).DEFAULT
        state = _raft_weights(config.weights, download)
        try:
            network.load_state_dict(state)
        except RuntimeError as error:
            raise UserError(
                f"the weights {config.weights} are not those of RAFT '{config.chosen_preset}': set "
                "'weights' to the file of that network, or choose the other preset"
            ) from error
        self._network = network.eval().to(self._device)

    def estimate(self, first: NDArray[np.uint8], second: NDArray[np.uint8]) -> NDArray[np.float32]:
        """Estimate the optical flow on frames padded to RAFT's stride; see `Estimator.estimate`."""
        height, width = first.shape[:2]
        down, right = self._padding(height), self._padding(width)
        pair = torch.from_numpy(np.stack([first, second])).to(self._device).permute(0, 3, 1, 2).float() / 127.5 - 1
        pair = F.pad(pair, (0, right, 0, down), mode="replicate")
        with torch.inference_mode():
            flow = self._network(pair[:1], pair[1:])[-1]
        return np.ascontiguousarray(flow[0, :, :height, :width].cpu().numpy(), np.float32)

    def _padding(self, length: int) -> int:
        return max(-length % self.STRIDE, self.SMALLEST - length)


def _raft_weights(file: str | None, download: Any) -> dict[str, torch.Tensor]:
    """Load RAFT's state dict from the user's file, or else from torchvision via torch's download cache."""
    if file is None:
        try:
            return dict(download.get_state_dict(progress=False, check_hash=True))
        except (OSError, RuntimeError) as error:
            raise UserError(
                f"RAFT's weights cannot be downloaded ({error}): set 'weights' of this data set's optical flow to a "
                "file, or choose the estimator 'dis', which needs none"
            ) from error
    if not expanded(file).is_file():
        raise UserError(f"RAFT's weights {file} are missing: correct 'weights' of this data set's optical flow")
    try:
        return dict(torch.load(expanded(file), map_location="cpu", weights_only=True))
    except Exception as error:  # torch raises many kinds for a file that holds no tensors
        raise UserError(
            f"RAFT's weights {file} cannot be read ({type(error).__name__}): download the file again"
        ) from error


ESTIMATORS: dict[str, type[Estimator]] = {"dis": Dis, "farneback": Farneback, "raft": Raft}
"""The estimators that read frames. "exact" and "archive", which do not, are in
`crossfade.data.estimate_optical_flow`."""


def build_estimator(config: OpticalFlowConfig, device: torch.device | str = "cpu") -> Estimator:
    """Make the configured estimator, on `device` if it is a network; UserError if its weights are missing."""
    if config.estimator not in ESTIMATORS:
        raise UserError(
            f"optical flow '{config.estimator}' is not estimated from frames: choose one of {', '.join(ESTIMATORS)}"
        )
    return ESTIMATORS[config.estimator](config, device)
