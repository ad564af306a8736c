"""Decides whether the steps of a training are compiled."""

import logging
from functools import cache

import torch

from crossfade.core.errors import first_line
from crossfade.methods.base import Method
from crossfade.training.config import TrainingConfig

LONG_TRAINING = 2000
"""The forward passes from which on compiling, which takes about a minute for each phase, saves more than it costs."""

_log = logging.getLogger(__name__)


def compile_if_worthwhile(method: Method, config: TrainingConfig, device: torch.device, wanted: bool | None) -> None:
    """Compile a method if that is `wanted`, or by default for a long training on CUDA whose steps are one graph."""
    if wanted is None:
        is_long = config.steps * config.accumulate >= LONG_TRAINING
        wanted = device.type == "cuda" and method.one_graph and is_long and not config.deterministic and _works(device)
    if wanted:
        torch.compiler.reset()  # the graphs of earlier trainings would count toward torch's limit for each function
        method.compile()


@cache
def _works(device: torch.device) -> bool:
    """Try the compiler, which needs a C compiler, Python's headers and a GPU that Triton supports."""
    try:
        torch.compile(lambda values: values.sin() + 1)(torch.ones(8, device=device))
    except RuntimeError as error:
        _log.warning("training is slower without torch.compile, which fails here: %s", first_line(error))
        return False
    return True
