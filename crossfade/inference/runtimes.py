"""Runtimes that run an ONNX graph on the CPU: ONNX Runtime and OpenVINO.

Both are imported when they are needed. `crossfade/__init__.py` turns their telemetry off.
"""

import importlib.util
import platform
import threading
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from crossfade.core.environment import only_float32
from crossfade.core.errors import UserError, first_line
from crossfade.inference.graphs import Run

if TYPE_CHECKING:
    import openvino

NAMES = {"torch": "PyTorch", "onnx": "ONNX Runtime", "openvino": "OpenVINO"}
"""The values of `--runtime`, and what they stand for."""


def missing_packages(*names: str) -> list[str]:
    """Return those of the named packages that are not installed."""
    return [name for name in names if importlib.util.find_spec(name) is None]


def require_packages(purpose: str, *names: str) -> None:
    """Raise a UserError that says how to install the packages that `purpose` lacks."""
    if lacking := missing_packages(*names):
        raise UserError(f"{purpose} needs {' and '.join(lacking)}, not installed here: pip install {' '.join(lacking)}")


def prefers_openvino() -> bool:
    """Tell whether OpenVINO is the best runtime for int8 here; on Arm, it computes most of it in floating point."""
    return platform.machine().lower() in ("x86_64", "amd64")


def int8_runtime() -> str:
    """Return the default runtime of int8 graphs: OpenVINO if it is installed and preferred, and else ONNX Runtime."""
    return "openvino" if prefers_openvino() and not missing_packages("openvino") else "onnx"


def load_onnx(file: Path, inputs: Sequence[str], runtime: str = "onnx", at_once: int = 1) -> Run:
    """Load a graph with as many threads as torch has.

    Args:
        file: the ONNX file.
        inputs: the names of the tensors that the returned function takes, in order. The graph may ignore some.
        runtime: "onnx", or "openvino", which computes in bfloat16 on CPUs that support it.
        at_once: how many threads will call the function at the same time; they share the runtime's threads.

    Raises:
        UserError: the runtime is not installed, or cannot load the file.
    """
    require_packages(NAMES[runtime], "openvino" if runtime == "openvino" else "onnxruntime")
    try:
        return (_load_into_openvino if runtime == "openvino" else _load_into_onnx_runtime)(file, inputs, at_once)
    except Exception as error:  # the errors of ONNX Runtime have no common base class
        raise UserError(
            f"{NAMES[runtime]} cannot load the graph {file.name} ({first_line(error)}): choose another runtime, or "
            "export the model again"
        ) from error


def _load_into_onnx_runtime(file: Path, inputs: Sequence[str], at_once: int) -> Run:
    import onnxruntime

    onnxruntime.disable_telemetry_events()  # it may have been imported before crossfade

    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = max(1, torch.get_num_threads() - at_once + 1)  # every caller works too
    options.add_session_config_entry("session.intra_op.allow_spinning", "0")  # leaves the processor to other threads
    session = onnxruntime.InferenceSession(str(file), options, providers=["CPUExecutionProvider"])
    used = [entry.name for entry in session.get_inputs()]

    def run(*given: Tensor) -> list[Tensor]:
        named = dict(zip(inputs, given, strict=True))
        return [torch.from_numpy(value) for value in session.run(None, {name: named[name].numpy() for name in used})]

    return run


@cache
def _openvino_core() -> "openvino.Core":
    """Return the core of OpenVINO that all graphs share, which lives as long as the process.

    On Linux, a core gives its thread a new signal stack, and frees that when it ends. If cores end in another order or
    thread than they began, the thread is left with a freed stack, and its next signal, such as Ctrl-C, crashes it.
    """
    import openvino

    return openvino.Core()


def _load_into_openvino(file: Path, inputs: Sequence[str], at_once: int) -> Run:
    options: dict[str, object] = {"INFERENCE_NUM_THREADS": torch.get_num_threads(), "NUM_STREAMS": at_once}
    options["ENABLE_CPU_PINNING"] = False
    if only_float32() or torch.backends.cpu.get_cpu_capability() == "AVX2":  # a limit to AVX2 does not reach OpenVINO
        options["INFERENCE_PRECISION_HINT"] = "f32"
    compiled = _openvino_core().compile_model(str(file), "CPU", options)
    own = threading.local()
    used = {name for entry in compiled.inputs for name in entry.get_names()}

    def run(*given: Tensor) -> list[Tensor]:
        if not hasattr(own, "request"):
            own.request = compiled.create_infer_request()
        named = {name: value.contiguous().numpy() for name, value in zip(inputs, given, strict=True) if name in used}
        return [torch.from_numpy(value) for value in own.request.infer(named, share_inputs=True).to_tuple()]

    return run
