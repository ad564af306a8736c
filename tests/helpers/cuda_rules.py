"""How CUDA differs from the CPU: what it refuses, what stalls the host, and what autocast does to an operation.

Operations have their names in ATen, without the overload, and their arguments are given by name.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

Arguments = Mapping[str, Any]

INDEXING = {"index", "_index_put_impl_"}
MATRIX_PRODUCTS = {"mm", "bmm", "mv", "dot", "addmm", "addmv", "baddbmm", "convolution"}
READ_BY_THE_HOST = {
    *("_local_scalar_dense", "equal", "nonzero", "masked_select", "bincount"),
    *("_unique", "_unique2", "unique_dim", "unique_consecutive", "_linalg_eigh", "_linalg_svd"),
}
"""Operations for which the host needs a value from the device: the result, its size, or an error code."""
NONDETERMINISTIC = {
    *("grid_sampler_2d_backward", "grid_sampler_3d_backward", "avg_pool3d_backward", "histc", "put_"),
    *("_adaptive_avg_pool2d_backward", "_adaptive_avg_pool3d_backward", "adaptive_max_pool2d_backward"),
    *("reflection_pad1d_backward", "reflection_pad2d_backward", "reflection_pad3d_backward", "max_unpool2d"),
    *("upsample_linear1d_backward", "upsample_trilinear3d_backward", "upsample_bicubic2d_backward"),
    *("_upsample_bilinear2d_aa_backward", "_upsample_bicubic2d_aa_backward"),
}
"""See `torch.use_deterministic_algorithms`. In that mode, `interpolate` avoids the plain bilinear kernel by itself."""


def tensors_in(value: Any) -> Iterator[Tensor]:
    """Yield the tensors of nested lists and tuples."""
    if isinstance(value, Tensor):
        yield value
    elif isinstance(value, list | tuple):
        for each in value:
            yield from tensors_in(each)


def check(name: str, given: Arguments) -> None:
    """Raise a RuntimeError for arguments that CUDA refuses, although the CPU's kernel would take them."""
    for key, value in given.items():
        if isinstance(value, torch.Generator):
            raise RuntimeError(f"{name} got a generator of the CPU")
        if name == "copy_" or (name in INDEXING and key == "indices"):
            continue
        is_written = key == "out" or (key == "self" and name.endswith("_"))
        may_be_scalar = not is_written and isinstance(value, Tensor)
        if any(each.is_cpu and (each.ndim or not may_be_scalar) for each in tensors_in(value)):
            raise RuntimeError(f"{name} expected all tensors to be on the same device, but `{key}` is on the CPU")
    if name in MATRIX_PRODUCTS:
        first = next(iter(given.values()))
        if not (first.is_floating_point() or first.is_complex()):
            raise RuntimeError(f"{name} is not implemented for {first.dtype}")


def waits(name: str, given: Arguments) -> bool:
    """Tell whether the host has to wait for the device."""
    if name == "copy_":
        return given["self"].is_cpu
    if name == "repeat_interleave":
        return given.get("output_size") is None
    if name in INDEXING:
        indices = [*tensors_in(given["indices"])]
        is_masked_fill = "values" in given and given["values"].is_cpu and len(indices) == 1
        return not is_masked_fill and any(each.dtype == torch.bool and not each.is_cpu for each in indices)
    return name in READ_BY_THE_HOST


def uploads(name: str, given: Arguments) -> bool:
    """Tell whether a tensor is copied to the device."""
    copied = given["src"] if name == "copy_" else given["indices"] if name in INDEXING else None
    return any(each.is_cpu for each in tensors_in(copied))


def is_nondeterministic(name: str, given: Arguments) -> bool:
    """Tell whether CUDA lacks a deterministic kernel."""
    match name:
        case "cumsum" | "cumsum_":
            return given["self"].is_floating_point()
        case "bincount":
            return given.get("weights") is not None
        case "median":
            return "dim" in given
        case "nll_loss2d_forward":
            return given["reduction"] != 0
    return name in NONDETERMINISTIC


def autocast_policies() -> dict[str, str]:
    """Read the policy of each overload from torch's header, since Python has no access to these lists."""
    header = (Path(torch.__file__).parent / "include/ATen/autocast_mode.h").read_text("utf-8").replace("\\\n", "")
    policies = {}
    for policy in ("LOWER_PRECISION_FP", "FP32", "FP32_SET_OPT_DTYPE", "PROMOTE"):
        (entries,) = re.findall(rf"#define AT_FORALL_{policy}\(_\)(.*)", header)
        policies |= {entry.replace(", ", "."): policy for entry in re.findall(r"_\((.*?)\)", entries)}
    return policies | {"binary_cross_entropy": "REFUSED"}
