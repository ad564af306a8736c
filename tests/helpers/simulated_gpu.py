"""A torch device that runs the CPU's kernels under the rules of cuda_rules.py.

It is torch's spare backend, PrivateUse1. Its tensors are plain tensors, so views, autograd and `Module.to` work as on
a GPU. Each of their storages owns a storage of the CPU as its attribute `host`, on which the kernels compute.
"""

import os
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from traceback import walk_stack
from types import SimpleNamespace
from typing import Any

import torch
from helpers import cuda_rules
from helpers.cuda_rules import tensors_in
from torch import Tensor, UntypedStorage
from torch._C import DispatchKey, DispatchKeySet
from torch._ops import OpOverload
from torch.utils.backend_registration import _setup_privateuseone_for_python_backend

NAME = "standin"
OPERATIONS: set[str] = set()
"""The overloads that have run on the device, such as "add.Tensor"."""

Events = defaultdict[str, Counter[tuple[str, str]]]

_LIBRARY = f"{Path(__file__).parents[2] / 'crossfade'}{os.sep}"
_CPU, _AUTOCAST = DispatchKeySet(DispatchKey.CPU), DispatchKeySet(DispatchKey.AutocastPrivateUse1)
_COMPOSITES = {"copy_", "convolution", "convolution_backward"}
"""Operations that have no kernel for the CPU alone, and yet need one from every other backend."""
_observers: list[Events] = []
_registrations: list[torch.library.Library] = []  # torch drops the kernels of a library that is freed


@contextmanager
def counted() -> Iterator[Events]:
    """Count the events "wait", "upload", "float64" and "nondeterministic", each by operation and line of crossfade."""
    _observers.append(defaultdict(Counter))
    try:
        yield _observers[-1]
    finally:
        _observers.pop()


def install() -> str:
    """Register the device for the rest of the process, make accelerate choose it, and return its name."""
    _setup_privateuseone_for_python_backend(NAME, _device_module())
    os.environ["ACCELERATE_TORCH_DEVICE"] = f"{NAME}:0"
    torch.autograd.set_multithreading_enabled(False)  # events of a backward pass need their caller on the stack
    UntypedStorage.clone = _clone_storage
    aten, others = torch.library.Library("aten", "IMPL"), torch.library.Library("_", "IMPL")
    _registrations.extend([aten, others])
    for qualified in torch._C._dispatch_get_all_op_names():
        namespace, _, name = qualified.partition("::")
        has = partial(torch._C._dispatch_has_kernel_for_dispatch_key, qualified)
        if namespace == "aten" and (name in _COMPOSITES or (has("CPU") and not has("CompositeImplicitAutograd"))):
            aten.impl(name, _kernel(name), "PrivateUse1")
    for key in ("PrivateUse1", "AutogradPrivateUse1"):  # with it, `Module.to` keeps the identity of parameters
        aten.impl("_has_compatible_shallow_copy_type", lambda *_: True, key)
    others.fallback(torch.library.fallthrough_kernel, "AutocastPrivateUse1")
    for name, policy in cuda_rules.autocast_policies().items():
        aten.impl(name, partial(_autocast, _overload(name), policy), "AutocastPrivateUse1")
    return NAME


def _device_module() -> SimpleNamespace:
    """Build the counterpart of `torch.cuda`. The device shares the CPU's generator, so there is nothing to seed."""
    return SimpleNamespace(
        is_available=lambda: True,
        is_initialized=lambda: True,
        _is_in_bad_fork=lambda: False,
        device_count=lambda: 1,
        current_device=lambda: 0,
        manual_seed=lambda seed: None,
        manual_seed_all=lambda seed: None,
        get_rng_state=lambda device: torch.get_rng_state(),
        set_rng_state=lambda state, device: torch.set_rng_state(state),
        get_amp_supported_dtype=lambda: [torch.bfloat16, torch.float16],
    )


def _overload(name: str) -> OpOverload:
    packet, _, overload = name.partition(".")
    return getattr(getattr(torch.ops.aten, packet), overload or "default")


def _kernel(overload: str) -> Callable[..., Any]:
    operation, name = _overload(overload), overload.partition(".")[0]
    if operation.is_view or name == "set_":  # these touch no values
        return partial(operation.redispatch, _CPU)
    keys = [each.name for each in operation._schema.arguments]
    tensors = [each.name for each in operation._schema.arguments if isinstance(each.type, torch.TensorType)]
    written = [each.name for each in operation._schema.arguments if each.alias_info and each.alias_info.is_write]

    def run(*arguments: Any, **named: Any) -> Any:
        given = dict(zip(keys, arguments, strict=False)) | named
        OPERATIONS.add(overload)
        _apply_rules(name, given)
        host = {key: _mapped(_on_host, value) for key, value in given.items()}
        # A number that torch has wrapped in a tensor arrives unwrapped, and so belongs to another overload.
        has_number = any(isinstance(given[key], int | float | complex) for key in tensors)
        compute = operation.overloadpacket if has_number else operation
        result = compute(*(host[key] for key in keys[: len(arguments)]), **{key: host[key] for key in named})
        originals = {}
        for key in written:
            for tensor, alias in zip(tensors_in(given[key]), tensors_in(host[key]), strict=True):
                originals[id(alias)] = tensor if tensor.shape == alias.shape else _on_device(alias, tensor)
        result = _mapped(lambda each: originals[id(each)] if id(each) in originals else _on_device(each), result)
        if any(each.dtype == torch.float64 and not each.is_cpu for each in tensors_in(result)):
            _count("float64", name)
        return result

    return run


def _apply_rules(name: str, given: cuda_rules.Arguments) -> None:
    cuda_rules.check(name, given)
    if cuda_rules.waits(name, given):
        _count("wait", name)
    if cuda_rules.uploads(name, given):
        _count("upload", name)
    if cuda_rules.is_nondeterministic(name, given):
        _count("nondeterministic", name)
        if torch.are_deterministic_algorithms_enabled():
            raise RuntimeError(f"{name} does not have a deterministic implementation")


def _count(kind: str, name: str) -> None:
    places = (f"{frame.f_code.co_filename}:{line}" for frame, line in walk_stack(sys._getframe()))
    place = next((each.removeprefix(_LIBRARY) for each in places if each.startswith(_LIBRARY)), "outside of crossfade")
    for events in _observers:
        events[kind][name, place] += 1


def _mapped(convert: Callable[[Any], Any], value: Any) -> Any:
    if isinstance(value, list | tuple):
        return type(value)([_mapped(convert, each) for each in value])
    return convert(value)


def _on_host(value: Any) -> Any:
    """Return an argument for the CPU's kernel; a tensor shares its memory with the given one."""
    if isinstance(value, torch.device):
        return torch.device("cpu")
    if not isinstance(value, Tensor) or value.is_cpu:
        return value
    alias = torch.empty(0, dtype=value.dtype, device="cpu")
    alias.set_(value.untyped_storage().host, value.storage_offset(), value.shape, value.stride())
    return alias.conj() if value.is_conj() else alias


def _on_device(value: Any, resized: Tensor | None = None) -> Any:
    """Hand the memory of a kernel's result to a new tensor of the device, or to one that the kernel has resized."""
    if not isinstance(value, Tensor):
        return value
    tensor = torch._C._acc.create_empty_tensor((0,), value.dtype) if resized is None else resized
    layout = _device_storage(value.untyped_storage()), value.storage_offset(), value.shape, value.stride()
    return torch.ops.aten.set_.source_Storage_storage_offset.redispatch(_CPU, tensor, *layout)


def _device_storage(host: UntypedStorage) -> UntypedStorage:
    storage = torch._C._construct_storage_from_data_pointer(host.data_ptr(), torch.device(NAME, 0), host.nbytes())
    storage.host = host
    return storage


def _clone_storage(storage: UntypedStorage, clone: Callable[..., Any] = UntypedStorage.clone) -> UntypedStorage:
    """Copy a storage for `deepcopy`; torch would ask for an allocator, which only C++ can register."""
    return _device_storage(clone(storage.host)) if storage.device.type == NAME else clone(storage)


def _autocast(operation: OpOverload, policy: str, /, *arguments: Any, **named: Any) -> Any:
    def is_eligible(value: Any) -> bool:
        is_float = isinstance(value, Tensor) and value.is_floating_point()
        return is_float and not value.is_cpu and value.dtype != torch.float64

    def cast(value: Any) -> Any:
        return value.to(dtype) if is_eligible(value) else value

    if policy == "REFUSED":
        raise RuntimeError(f"{operation} is unsafe to autocast")
    has_float32 = any(is_eligible(each) and each.dtype == torch.float32 for each in tensors_in(arguments))
    is_narrow = policy == "LOWER_PRECISION_FP" or (policy == "PROMOTE" and not has_float32)
    dtype = torch.get_autocast_dtype(NAME) if is_narrow else torch.float32
    with torch._C._ExcludeDispatchKeyGuard(_AUTOCAST):
        return operation(*_mapped(cast, arguments), **named)
