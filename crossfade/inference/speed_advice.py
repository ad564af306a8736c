"""Say in one line how a long prediction on a CPU could be faster."""

import sys

from crossfade.inference.averaging import ONCE
from crossfade.inference.export import MIN_FRAMES_TO_TRACE, ONNX_RUNTIME
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.runtimes import missing_packages, prefers_openvino
from crossfade.inference.stream import Segmenter
from crossfade.models.frozen.encoder import find_frozen_vit
from crossfade.models.video_network import VideoNetwork

MIN_PARAMETERS_TO_DISTILL = 5_000_000
"""A network with so many is several times as large as a distilled one."""


def advise(segmenter: Segmenter, frames: int | None) -> None:
    """Say how so many `frames`, or live video, could be segmented faster, unless the user has chosen how."""
    is_chosen = segmenter.runtime is not None or segmenter.averaging != ONCE
    if is_chosen or segmenter.device.type != "cpu" or (frames is not None and frames < MIN_FRAMES_TO_TRACE):
        return
    if advice := speed_advice(segmenter.model.network):
        print(f"note: {advice}", file=sys.stderr)


def speed_advice(network: VideoNetwork) -> str | None:
    """Name the faster way to run a network that is on the CPU, if there is one."""
    if isinstance(network.frame, OnnxFrameModel):
        if network.frame.is_int8 and prefers_openvino() and missing_packages("openvino"):
            return "OpenVINO runs int8 faster than ONNX Runtime: pip install openvino"
        return None
    if sum(each.numel() for each in network.parameters()) >= MIN_PARAMETERS_TO_DISTILL:
        advice = (
            "a distilled model is several times as fast on a CPU: run `crossfade adapt` with --distill, and give "
            "models/distilled of its result as --model"
        )
        if network.memory is None and find_frozen_vit(network) is not None:
            advice += "; on video, --memory and models/memory are another way, at some cost in accuracy"
        return advice
    if network.memory is None and (lacking := missing_packages(*ONNX_RUNTIME)):  # a memory stays in PyTorch
        return f"ONNX Runtime is faster than PyTorch on a CPU: pip install {' '.join(lacking)}"
    return None
