"""Say in one line how a long prediction on a CPU could be faster."""

import sys

from crossfade.inference.averaging import ONCE
from crossfade.inference.export import MIN_FRAMES_TO_TRACE, ONNX_RUNTIME
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.runtimes import missing_packages, prefers_openvino
from crossfade.inference.stream import Segmenter
from crossfade.models.video_network import VideoNetwork

MIN_PARAMETERS_TO_DISTILL = 5_000_000
"""A network with so many is several times as large as a distilled one."""


def advise(segmenter: Segmenter, frames: int | None) -> None:
    """Say how so many `frames`, or live video, could be segmented faster, unless the user has chosen how."""
    is_chosen = segmenter.runtime is not None or segmenter.averaging != ONCE
    if is_chosen or segmenter.device.type != "cpu" or (frames is not None and frames < MIN_FRAMES_TO_TRACE):
        return
    if advice := speed_advice(segmenter.model.network, segmenter.teacher is not None):
        print(f"note: {advice}", file=sys.stderr)


def speed_advice(network: VideoNetwork, has_teacher: bool = False) -> str | None:
    """Name the faster way to run a network that is on the CPU, if there is one.

    A user who asks for a teacher's key frames wants accuracy, and is not sent to a smaller model.
    """
    if isinstance(network.frame, OnnxFrameModel):
        if network.frame.is_int8 and prefers_openvino() and missing_packages("openvino"):
            return "OpenVINO runs int8 faster than ONNX Runtime: pip install openvino"
        return None
    if not has_teacher and sum(each.numel() for each in network.parameters()) >= MIN_PARAMETERS_TO_DISTILL:
        return (
            "a distilled model is several times as fast on a CPU: run `crossfade adapt` with --distill, and give "
            "models/distilled of its result as --model"
        )
    if network.memory is None and (lacking := missing_packages(*ONNX_RUNTIME)):  # a memory stays in PyTorch
        return f"ONNX Runtime is faster than PyTorch on a CPU: pip install {' '.join(lacking)}"
    return None
