"""Decides whether the steps of a training are compiled."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache

import torch

from crossfade.core.errors import first_line
from crossfade.methods.base import Method
from crossfade.training.config import TrainingConfig

LONG_TRAINING = 2000
"""The forward passes from which on compiling is assumed to save more than it costs; that is not measured."""

_log = logging.getLogger(__name__)


@contextmanager
def compiled(method: Method, config: TrainingConfig, device: torch.device, wanted: bool | None) -> Iterator[None]:
    """Compile a method's steps for a `with` block, if `wanted`; None: for a long training on CUDA that is one graph.

    What nobody has asked for must not end a training, so it takes plain steps wherever the compiler fails.
    """
    is_long = config.steps * config.accumulate >= LONG_TRAINING
    suits = device.type == "cuda" and method.one_graph and is_long and not config.deterministic
    if not (suits and _works(device) if wanted is None else wanted):
        yield
        return
    from torch._dynamo import config as dynamo  # imported here because it takes a while to load
    from torch._functorch import config as functorch

    torch.compiler.reset()  # the graphs of earlier trainings would count toward torch's limit for each function
    method.compile()
    # The backward graph is compiled with the forward one, because later its errors could not be suppressed.
    with dynamo.patch(suppress_errors=not wanted), functorch.patch(force_non_lazy_backward_lowering=True):
        yield


@cache
def _works(device: torch.device) -> bool:
    """Try the compiler, which needs a C compiler, Python's headers and a GPU that Triton supports."""
    try:
        torch.compile(lambda values: values.sin() + 1)(torch.ones(8, device=device))
    except RuntimeError as error:
        _log.warning("training is slower without torch.compile, which fails here: %s", first_line(error))
        return False
    return True
