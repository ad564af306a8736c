"""Say in one line how a long prediction on a CPU could be faster."""

import sys

from crossfade.inference.averaging import ONCE
from crossfade.inference.export import MIN_FRAMES_TO_TRACE, ONNX_RUNTIME
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.runtimes import missing_packages, prefers_openvino
from crossfade.inference.stream import Segmenter
from crossfade.models.video_network import VideoNetwork


def advise(segmenter: Segmenter, frames: int | None) -> None:
    """Say how so many `frames`, or live video, could be segmented faster, unless the user has chosen how."""
    is_chosen = segmenter.runtime is not None or segmenter.averaging != ONCE
    if is_chosen or segmenter.device.type != "cpu" or (frames is not None and frames < MIN_FRAMES_TO_TRACE):
        return
    if advice := speed_advice(segmenter.model.network, segmenter.teacher is not None):
        print(f"note: {advice}", file=sys.stderr)


def speed_advice(network: VideoNetwork, has_teacher: bool = False) -> str | None:
    """Name the faster way to run a network that is on the CPU, if there is one; a graph cannot have a teacher."""
    lacking = missing_packages(*ONNX_RUNTIME, *(["openvino"] if prefers_openvino() else []))
    if isinstance(network.frame, OnnxFrameModel):
        if network.frame.is_int8 and "openvino" in lacking:
            return "OpenVINO runs int8 faster than ONNX Runtime: pip install openvino"
        return None
    if network.memory is not None:  # which runs in int8 already
        return None
    if has_teacher or network.past:
        lacking = missing_packages(*ONNX_RUNTIME)
        return f"ONNX Runtime is faster than PyTorch on a CPU: pip install {' '.join(lacking)}" if lacking else None
    install = f"`pip install {' '.join(lacking)}` and " if lacking else ""
    return (
        f"int8 is faster on a CPU: run {install}`crossfade export MODEL --int8 VIDEO --out int8.onnx`, "
        "and give that file as --model"
    )
