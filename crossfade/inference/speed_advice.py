"""Say in one line how a long prediction on a CPU could be faster."""

from crossfade.inference.export import ONNX_RUNTIME
from crossfade.inference.exported import OnnxFrameModel
from crossfade.inference.runtimes import missing_packages, prefers_openvino
from crossfade.models.video_network import VideoNetwork


def speed_advice(network: VideoNetwork, has_teacher: bool = False) -> str | None:
    """Name the faster way to run a network that is on the CPU, if there is one; a graph cannot have a teacher."""
    lacking = missing_packages(*ONNX_RUNTIME, *(["openvino"] if prefers_openvino() else []))
    if isinstance(network.frame, OnnxFrameModel):
        if network.frame.is_int8 and "openvino" in lacking:
            return "OpenVINO runs int8 faster than ONNX Runtime: pip install openvino"
        return None
    if has_teacher or network.past:
        lacking = missing_packages(*ONNX_RUNTIME)
        return f"ONNX Runtime is faster than PyTorch on a CPU: pip install {' '.join(lacking)}" if lacking else None
    install = f"`pip install {' '.join(lacking)}` and " if lacking else ""
    return (
        f"int8 is faster on a CPU: run {install}`crossfade export MODEL --int8 VIDEO --out int8.onnx`, "
        "and give that file as --model"
    )
