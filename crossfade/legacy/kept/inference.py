"""Steps of inference that were public functions in release 0.1.0."""

import torch
from torch import Tensor

from crossfade.inference.averaging import AnyStream
from crossfade.inference.enlarging import labels_at
from crossfade.inference.graphs import Plan, Tensors
from crossfade.inference.runner import frame_logits
from crossfade.models.temporal.base import Slot
from crossfade.optical_flow.field import OpticalFlow


def initial_state(slot: Slot, plan: Plan) -> Tensors:
    """Create the temporal state for the start of a video: zeros of shape (places, B, …), sorted by name."""
    return tuple(torch.zeros(plan.places, *slot[name].shape, dtype=slot[name].dtype) for name in sorted(slot))


@torch.inference_mode()
def predict_frame(
    state: AnyStream, frame: Tensor, optical_flow: OpticalFlow | None, size: tuple[int, int], device: torch.device | str
) -> Tensor:
    """Segment the next frame (1, 3, h, w) of a stream; return class ids (1, H, W), int64, at `size`."""
    return labels_at(frame_logits(state, frame, optical_flow, device), size, state.network.align_corners)
