"""Options that several verbs share, and types of their values."""

import argparse
import os
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from crossfade.errors import unknown_name
from crossfade.io.files import expanded

if TYPE_CHECKING:
    from crossfade.training.config import Runtime


def at_least(least: int) -> Callable[[str], int]:
    """A type for argparse: whole numbers of at most 64 bits that are not below `least`."""

    def number(text: str) -> int:
        if not re.fullmatch(r"[0-9]{1,18}", text) or int(text) < least:
            raise argparse.ArgumentTypeError(
                f"'{text}' is not a whole number of at least {least} with at most 18 digits"
            )
        return int(text)

    return number


def a_path(text: str) -> Path:
    """A type for argparse: a path."""
    return expanded(text)


def above_zero(text: str) -> float:
    """A type for argparse: numbers above 0."""
    try:
        value = float(text)
    except ValueError:
        value = 0.0
    if not 0 < value < float("inf"):
        raise argparse.ArgumentTypeError(f"'{text}' is not a number above 0")
    return value


def one_of(*values: str) -> Callable[[str], str]:
    """A type for argparse: one of the given words; errors name the nearest one."""

    def value(text: str) -> str:
        if text not in values:
            raise unknown_name("value", text, values)
        return text

    return value


def add_device(parser: argparse.ArgumentParser) -> None:
    """Add --device."""
    default = os.environ.get("CROSSFADE_DEVICE")
    parser.add_argument("--device", default=default, help="cpu, cuda, cuda:1; default: a GPU if any")


def add_steady(parser: argparse.ArgumentParser) -> None:
    """Add --steady and --no-steady, which share a line of the help; without either, `steady` is None."""
    line = "less flicker (or --no-steady); default: as the model"
    parser.add_argument("--steady", action="store_true", default=None, help=line)
    parser.add_argument("--no-steady", dest="steady", action="store_false", default=None, help=argparse.SUPPRESS)


def add_runtime(parser: argparse.ArgumentParser) -> None:
    """Add the options of a training that do not change its result."""
    add_device(parser)
    workers = os.environ.get("CROSSFADE_WORKERS", str(len(os.sched_getaffinity(0))))  # checked like a typed value
    parser.add_argument("--workers", type=at_least(0), default=workers, help="processes that read or render data")


def runtime_of(options: argparse.Namespace) -> "Runtime":
    """The runtime of a training. On a CPU no process reads ahead, because the training itself needs all cores.

    On GPUs, the reading processes are shared out among the trainings' processes on this machine, and between source and
    target.
    """
    from crossfade.device import choose_device
    from crossfade.training.config import Runtime

    if choose_device(options.device).type == "cpu" or options.workers == 0:
        return Runtime(device=options.device)
    share = 2 * int(os.environ.get("LOCAL_WORLD_SIZE", "1"))
    return Runtime(device=options.device, workers=max(1, options.workers // share))


def columns(rows: Sequence[Sequence[str]]) -> list[str]:
    """Lines of a table with aligned columns."""
    widths = [max(len(row[k]) for row in rows) for k in range(len(rows[0]))]
    return ["  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in rows]
