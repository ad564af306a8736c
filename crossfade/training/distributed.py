"""The device and the processes of a training, and the averaging of gradients across those processes.

A training is one process unless it is started with `accelerate launch`.
"""

import os
from collections.abc import Callable
from typing import TYPE_CHECKING

import torch
from torch import nn

from crossfade.core.device import choose_device
from crossfade.core.errors import UserError

if TYPE_CHECKING:
    from accelerate import Accelerator


def make_accelerator(device_name: str | None = None) -> "Accelerator":
    """Return the `Accelerator` of this process on a device; every call gives the same process group.

    Raises:
        UserError: torch does not find the device, or RANK, LOCAL_RANK or WORLD_SIZE is not a number.
    """
    for name in ("RANK", "LOCAL_RANK", "WORLD_SIZE"):
        if not os.environ.get(name, "0").isdecimal():
            raise UserError(
                f"the environment variable {name} is {os.environ[name]!r}, which is not a number: unset it, or start "
                "several processes with accelerate launch"
            )
    from accelerate import Accelerator  # imported here because it takes a second, which other stages do not need
    from accelerate.state import AcceleratorState, PartialState

    device = choose_device(device_name)
    if device.type == "cuda" and device.index is not None:
        torch.cuda.set_device(device)
    if PartialState._shared_state and PartialState().num_processes == 1 and PartialState().device.type != device.type:
        AcceleratorState._reset_state(reset_partial_state=True)  # accelerate keeps one device for each process
    return Accelerator(cpu=device.type == "cpu", mixed_precision="no")


def ask_main_process(question: Callable[[], bool], device_name: str | None = None) -> bool:
    """Call a function in the first process alone; the others wait for it, and get its answer."""
    if os.environ.get("WORLD_SIZE", "1") == "1":  # which spares the import of accelerate
        return question()
    accelerator = make_accelerator(device_name)
    answer = int(accelerator.is_main_process and question())
    return bool(accelerator.gather(torch.tensor([answer], device=accelerator.device))[0])


@torch.no_grad()
def average_over_processes(network: nn.Module, accelerator: "Accelerator") -> None:
    """Replace gradients and BatchNorm statistics by their means over the processes.

    DistributedDataParallel is not used, because its hooks do not allow methods to call parts of the network separately
    (encoders with feature edits, past frames without gradient). One all-reduce after the backward pass is simple and
    exact.
    """
    if accelerator.num_processes == 1:
        return
    gradients = [parameter.grad for parameter in network.parameters() if parameter.grad is not None]
    statistics = [buffer for buffer in network.buffers() if buffer.is_floating_point()]
    for tensors in (gradients, statistics):
        if tensors:
            flat = accelerator.reduce(torch.cat([tensor.reshape(-1) for tensor in tensors]), reduction="mean")
            for tensor, mean in zip(tensors, flat.split([tensor.numel() for tensor in tensors]), strict=True):
                tensor.copy_(mean.view_as(tensor))
