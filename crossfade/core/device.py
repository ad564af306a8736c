"""Choosing the torch device, and helpers for code that must not stall a GPU.

The host queues work for a GPU and runs ahead of it. It has to wait for the queue to drain whenever it reads a value of
a tensor (`bool`, `.item()`, `.cpu()`, indexing by a mask) or copies one from ordinary memory (`.to`, `torch.tensor`).
Training steps therefore draw their random numbers on the device and use `constant` and `may_be_any`.
"""

import logging
import os
import platform
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import cache
from pathlib import Path

import torch
from torch import Tensor

from crossfade.core.cores import available_cores
from crossfade.core.errors import UserError, first_line

NVIDIA_DRIVER = Path("/proc/driver/nvidia/version")
"""A file that exists where Linux has loaded NVIDIA's driver."""
JOB_VARIABLES = ("DVC_STAGE", "SLURM_JOB_ID")
"""Environment variables that mark a pipeline stage or a cluster job, whose warnings nobody reads in time."""

_log = logging.getLogger(__name__)


def choose_device(name: str | None = None) -> torch.device:
    """Return the torch device with this name ("cpu", "cuda", "cuda:1", "mps") after checking that it works.

    Without a name, it is CROSSFADE_DEVICE, else a CUDA GPU, else Apple's GPU, else the CPU. A stage or a Slurm job that
    was assigned a GPU by CUDA_VISIBLE_DEVICES never falls back to the CPU. Any other process does, with a warning if
    the machine has a GPU that torch cannot use.

    Raises:
        UserError: torch cannot use the device or the assigned GPU. The message gives torch's reason.
    """
    _heed_cpu_quota()
    name = name or os.environ.get("CROSSFADE_DEVICE") or _default_device()
    try:
        device = torch.device(name)
        if device == torch.device("cuda") and "LOCAL_RANK" in os.environ:  # else all processes use the first
            device = torch.device("cuda", int(os.environ["LOCAL_RANK"]) % max(torch.cuda.device_count(), 1))
            torch.cuda.set_device(device)
        torch.ones(1, device=device).item()  # runs a kernel, which fails if torch was not built for this GPU
    except (RuntimeError, AssertionError, ImportError) as error:
        advice = _cuda_advice() if str(name).startswith("cuda") else "choose cpu, cuda, cuda:N or mps"
        raise UserError(f"torch finds no device '{name}' that it can use ({_reason(error)}): {advice}") from error
    if device.type == "mps" and not _is_job():  # a pipeline would repeat it in every stage
        _warn_once("crossfade has not been tested on Apple's GPU: its speed, memory and accuracy here are unmeasured")
    return device


@cache
def _heed_cpu_quota() -> None:
    """Start no more threads than a container's quota has cores. torch counts the host's, and would be throttled."""
    if "OMP_NUM_THREADS" not in os.environ and torch.get_num_threads() > (cores := available_cores()):
        torch.set_num_threads(cores)


def _is_job() -> bool:
    return any(name in os.environ for name in JOB_VARIABLES)


def _default_device() -> str:
    if torch.cuda.is_available():
        return "cuda"
    if torch.backends.mps.is_available():
        return "mps"
    visible = os.environ.get("CUDA_VISIBLE_DEVICES")
    hidden = visible is not None and visible.split(",")[0].strip() in ("", "-1", "NoDevFiles")  # the last is Slurm's
    if visible is not None and not hidden and _is_job():
        raise UserError(
            f"this job was given a GPU (CUDA_VISIBLE_DEVICES={visible}), but torch cannot use it ({_why_no_cuda()}): "
            f"{_cuda_advice()}"
        )
    if not hidden and (visible is not None or NVIDIA_DRIVER.exists()):
        _warn_once(f"running on the CPU, because torch cannot use the GPU ({_why_no_cuda()}): {_cuda_advice()}")
    return "cpu"


def _why_no_cuda() -> str:
    """Return torch's reason for finding no CUDA device, which `torch.cuda.is_available` does not tell."""
    try:
        torch.cuda.init()
    except (RuntimeError, AssertionError) as error:
        return _reason(error)
    return "it counts no CUDA devices"


def _reason(error: Exception) -> str:
    """Return the first sentence of a torch error message, without the installation advice that follows it."""
    return first_line(error).partition(". ")[0].removesuffix(".")


def _cuda_advice() -> str:
    if torch.version.cuda is None:
        fix = f"install a CUDA build of torch in place of {torch.__version__} (https://pytorch.org)"
    else:
        fix = f"torch is built for CUDA {torch.version.cuda}; check that nvidia-smi lists the GPU and this CUDA version"
    return f"{fix}, or set CROSSFADE_DEVICE=cpu or --device cpu to run on the CPU"


@cache
def _warn_once(message: str) -> None:
    _log.warning("%s", message)


def warn_of_emulated_bf16(device: torch.device) -> None:
    """Warn that bfloat16 is slow on a CPU or a CUDA GPU; torch does not say which of Apple's GPUs emulate it."""
    if device.type in ("cpu", "cuda"):
        _warn_once(f"{device_name(device)} probably only emulates bf16, which is slower than `precision: fp32`")


def widest_float(device: torch.device) -> torch.dtype:
    """Return float64 for the CPU and float32 for GPUs, because Apple's have no float64."""
    return torch.float64 if device.type == "cpu" else torch.float32


def without_autocast(device: torch.device) -> AbstractContextManager[object]:
    """Return a context in which a device computes in the types of its tensors; the meta device has no autocast."""
    return nullcontext() if device.type == "meta" else torch.autocast(device.type, enabled=False)


def constant(values: Sequence[float], device: torch.device, dtype: torch.dtype = torch.float32) -> Tensor:
    """Return a few numbers as a vector on a device; unlike `torch.tensor`, this does not make the host wait."""
    if device.type == "cpu":
        return torch.tensor(values, dtype=dtype, device=device)
    return torch.stack([torch.full((), value, dtype=dtype, device=device) for value in values])


def moved(tensor: Tensor, device: torch.device | str) -> Tensor:
    """Return a tensor on a device; a copy to a CUDA GPU is queued, and the host does not wait for it.

    Other copies block, because the host could otherwise read or free memory while it is being copied.
    """
    return tensor.to(device, non_blocking=torch.device(device).type == "cuda")


def wait_for(device: torch.device) -> None:
    """Wait until a device has done all the work that was queued on it, so that it can be timed."""
    if device.type in ("cuda", "mps"):
        torch.accelerator.synchronize(device)


def takes_threads(device: torch.device) -> bool:
    """Return whether several threads may use a device. On Apple's GPU, two can crash or hang the process."""
    return device.type != "mps"


def may_be_any(mask: Tensor) -> bool:
    """Return `mask.any()` on the CPU, and True on a GPU or in a graph, where asking costs more than the work."""
    return mask.device.type != "cpu" or torch.compiler.is_compiling() or bool(mask.any())


@contextmanager
def deterministic_algorithms(wanted: bool) -> Iterator[None]:
    """Restrict torch to deterministic algorithms inside a `with` block, if `wanted`."""
    before = torch.are_deterministic_algorithms_enabled()
    torch.use_deterministic_algorithms(before or wanted)
    try:
        yield
    finally:
        torch.use_deterministic_algorithms(before)


def device_name(device: torch.device | str) -> str:
    """Return the product name of a device, such as "NVIDIA H200" or "Intel Xeon … (2 threads)"."""
    device = torch.device(device)
    if device.type == "cuda":
        return torch.cuda.get_device_name(device)
    threads = torch.get_num_threads()
    return f"{_cpu_name()} ({threads} thread{'s' * (threads != 1)})" if device.type == "cpu" else str(device)


def _cpu_name() -> str:
    information = Path("/proc/cpuinfo")
    lines = information.read_text(encoding="utf-8", errors="replace").splitlines() if information.is_file() else []
    names = (line.split(":", 1)[1].strip() for line in lines if line.startswith("model name"))
    return next(names, f"{platform.machine()} CPU")
